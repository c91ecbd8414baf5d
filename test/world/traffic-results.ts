/** Turns the records of a run of traffic.ts into figures. */
import type { QuorumKVError } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { workerDollars } from "../../src/protocol/prices.ts";
import { dollarsOf } from "./bill.ts";
import type { ThreadCounts } from "./capacity.ts";
import { difference, type ObjectCounts } from "./counts.ts";

/** One method call of a client, with all its retries. Times count from the start of the first phase. */
export interface ClientCall {
  readonly region: Region;
  readonly isLinearizable: boolean;
  readonly isGet: boolean;
  readonly startMs: number;
  readonly endMs: number;
  /** The `countedCode` of the error, or "ok". */
  readonly code: string;
}

/** A `timeout` counts as its cause if the call has ended because of that error's `Retry-After`. */
export const countedCode = ({ code, retryAfterMs, cause }: QuorumKVError): string =>
  code === "timeout" && retryAfterMs > 0 ? (cause as QuorumKVError).code : code;

/** The totals at one moment. */
export interface Sample {
  readonly atMs: number;
  /** The objects of the first namespace, by their id. */
  readonly replicas: ReadonlyMap<string, ThreadCounts>;
  readonly batchers: ReadonlyMap<string, ThreadCounts>;
  /** The replicas and batchers of the registry. */
  readonly registry: ReadonlyMap<string, ThreadCounts>;
  /** The operations of all objects. */
  readonly billed: ObjectCounts;
  /** The HTTP responses by their code. */
  readonly responses: Readonly<Record<string, number>>;
}

export interface ObjectLoad {
  /** The calls that have arrived, including the refused ones. */
  readonly callsPerSecond: number;
  readonly callsPerSecondByPath: Readonly<Record<string, number>>;
  readonly refused: number;
  /** The CPU time of the accepted calls, as a share of the interval. Above 1 while the queue grows. */
  readonly cpuShare: number;
}

/** The figures of an interval. Unless noted, they describe the client calls that have begun in it. */
export interface IntervalResult {
  readonly startMs: number;
  readonly calls: number;
  /** The client calls by their final code. */
  readonly codes: Readonly<Record<string, number>>;
  /** The HTTP responses in the interval by their code. Each retry has its own. */
  readonly responses: Readonly<Record<string, number>>;
  readonly failedShare: number;
  /** The share of the calls that have succeeded within 1 s. */
  readonly timelyShare: number;
  /** The same two shares for the gets of small values alone. */
  readonly gets: { readonly failedShare: number; readonly timelyShare: number };
  /** The calls a second that have succeeded in the interval, whenever they began. */
  readonly goodput: number;
  /** The latency of the successful calls; null without any. */
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  /** The longest time within the interval in which no linearizable call has succeeded. */
  readonly gapMs: number;
  readonly gapMsByRegion: Readonly<Partial<Record<Region, number>>>;
  readonly replicas: Readonly<Record<string, ObjectLoad>>;
  /** The batchers that were called in the interval. */
  readonly batchers: Readonly<Record<string, ObjectLoad>>;
  /** The replicas and batchers of the registry that were called in the interval. */
  readonly registry: Readonly<Record<string, ObjectLoad>>;
  /** The price of a million calls, with the Worker and all objects. */
  readonly dollars: number;
  /** The price of all objects for 30 days like the interval. */
  readonly objectDollarsAMonth: number;
}

const monthMs = 30 * 86_400_000;

export const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

/** @param all is in the order of `endMs`. */
export function resultBetween(
  all: readonly ClientCall[],
  from: Sample,
  to: Sample,
): IntervalResult {
  const isWithin = (atMs: number): boolean => atMs >= from.atMs && atMs < to.atMs;
  const begun = all.filter(({ startMs }) => isWithin(startMs));
  const succeeded = all.filter(({ endMs, code }) => code === "ok" && isWithin(endMs));
  const codes: Record<string, number> = {};
  for (const { code } of begun) codes[code] = (codes[code] ?? 0) + 1;
  const times = begun
    .filter(({ code }) => code === "ok")
    .map(({ startMs, endMs }) => endMs - startMs)
    .toSorted((a, b) => a - b);
  const gapMs = (region?: Region): number => {
    const ends = succeeded
      .filter((call) => call.isLinearizable && (region ?? call.region) === call.region)
      .map(({ endMs }) => endMs);
    return [...ends, to.atMs].reduce(
      (longest, atMs, i) => Math.max(longest, atMs - (ends[i - 1] ?? from.atMs)),
      0,
    );
  };
  const gets = begun.filter(({ isGet }) => isGet);
  const shareOfGets = (counts: (call: ClientCall) => boolean): number =>
    gets.filter(counts).length / Math.max(1, gets.length);
  const regions = [...new Set(begun.map(({ region }) => region))].toSorted();
  const divisor = Math.max(1, begun.length);
  const billed = difference(to.billed, from.billed);
  for (const name of Object.keys(billed) as (keyof ObjectCounts)[]) billed[name] /= divisor;
  const ms = to.atMs - from.atMs;
  return {
    startMs: from.atMs,
    calls: begun.length,
    codes,
    responses: increases(from.responses, to.responses),
    failedShare: (begun.length - times.length) / divisor,
    timelyShare: times.filter((each) => each <= 1000).length / divisor,
    gets: {
      failedShare: shareOfGets(({ code }) => code !== "ok"),
      timelyShare: shareOfGets(
        ({ code, startMs, endMs }) => code === "ok" && endMs - startMs <= 1000,
      ),
    },
    goodput: (1000 * succeeded.length) / ms,
    p50Ms: times[Math.floor(0.5 * times.length)] ?? null,
    p99Ms: times[Math.floor(0.99 * times.length)] ?? null,
    gapMs: gapMs(),
    gapMsByRegion: Object.fromEntries(regions.map((region) => [region, gapMs(region)])),
    replicas: loadsBetween(from.replicas, to.replicas, ms),
    batchers: loadsBetween(from.batchers, to.batchers, ms),
    registry: loadsBetween(from.registry, to.registry, ms),
    dollars: dollarsOf(billed),
    objectDollarsAMonth: ((dollarsOf(billed) - workerDollars) * divisor * monthMs) / ms / 1e6,
  };
}

/** Returns the counts that have risen, with their increase times `factor`. */
const increases = (
  before: Sample["responses"],
  after: Sample["responses"],
  factor = 1,
): Record<string, number> =>
  Object.fromEntries(
    Object.entries(after)
      .map(([name, count]) => [name, factor * (count - (before[name] ?? 0))] as const)
      .filter(([, increase]) => increase > 0),
  );

/** Leaves out the objects without calls. */
function loadsBetween(
  before: Sample["replicas"],
  after: Sample["replicas"],
  ms: number,
): Record<string, ObjectLoad> {
  const loads: Record<string, ObjectLoad> = {};
  for (const [id, { offered, refused, cpuMs }] of after) {
    const earlier = before.get(id) ?? { offered: {}, refused: 0, cpuMs: 0 };
    const callsPerSecondByPath = increases(earlier.offered, offered, 1000 / ms);
    const callsPerSecond = sum(Object.values(callsPerSecondByPath));
    if (callsPerSecond === 0) continue;
    loads[id] = {
      callsPerSecond,
      callsPerSecondByPath,
      refused: refused - earlier.refused,
      cpuShare: (cpuMs - earlier.cpuMs) / ms,
    };
  }
  return loads;
}
