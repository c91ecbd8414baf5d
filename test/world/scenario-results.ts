import type { Region } from "../../src/base/regions.ts";

/** One operation of a client, with the client's own retries. */
export interface ScenarioCall {
  readonly from: Region;
  readonly namespace: string;
  readonly isWrite: boolean;
  /** "early" lasts from the start of the faults until the store must have adapted. */
  readonly phase: "warm-up" | "early" | "late";
  /** The time since the start of the faults. */
  readonly atMs: number;
  /** Its latency. Infinity if it has not ended. */
  readonly ms: number;
  /** "ok", "unfinished", or the code of its error. */
  readonly code: string;
}

/** In ms. NaN without a sample. */
export type Quantiles = Readonly<Record<"p50" | "p99" | "p999", number>>;

export interface CallSummary {
  readonly count: number;
  /** Describes each failed call. */
  readonly failures: readonly string[];
  /** From 0 to 1. */
  readonly failedShare: number;
  /** The latencies include the failed calls. */
  readonly getMs: Quantiles;
  readonly writeMs: Quantiles;
}

export function quantilesOf(timesMs: readonly number[]): Quantiles {
  const sorted = timesMs.toSorted((a, b) => a - b);
  const at = (share: number): number => sorted[Math.floor(share * sorted.length)] ?? NaN;
  return { p50: at(0.5), p99: at(0.99), p999: at(0.999) };
}

export const kindOf = ({ isWrite }: ScenarioCall): string => (isWrite ? "write" : "get");

const describe = (call: ScenarioCall): string =>
  `${call.atMs} ms: ${kindOf(call)} in ${call.namespace} from ${call.from}, ${call.code} after ${call.ms} ms`;

export function summarize(calls: readonly ScenarioCall[], phase: "early" | "late"): CallSummary {
  const counted = calls.filter((call) => call.phase === phase);
  const failures = counted.filter(({ code }) => code !== "ok").map(describe);
  const latenciesOf = (isWrite: boolean): Quantiles =>
    quantilesOf(counted.filter((call) => call.isWrite === isWrite).map(({ ms }) => ms));
  return {
    count: counted.length,
    failures,
    failedShare: failures.length / Math.max(1, counted.length),
    getMs: latenciesOf(false),
    writeMs: latenciesOf(true),
  };
}
