import { table } from "../markdown.ts";
import { median } from "../median.ts";
import type { Scenario } from "./scenarios.ts";
import type { Call, Measurement } from "./traffic.ts";

export interface Result extends Measurement {
  readonly scenario: Scenario;
}

/** A store should have recovered from a fault after this time. */
const recoveryMs = 15_000;
const noCalls = "–";

/** Returns a table for each set of client regions, or "" if no scenario of latencies has run. */
export function describeLatencies(results: readonly Result[]): string {
  const latencies = results.filter(({ scenario }) => scenario.write === "put");
  if (latencies.length === 0) return "";
  const byRegions = Map.groupBy(latencies, ({ scenario }) => scenario.clientRegions.join());
  return ["**Latency**, p50/p99 in ms:\n", ...[...byRegions.values()].map(latencyTable)].join("\n");
}

/** Returns a table, or "" if no scenario of faults has run. */
export function describeFaults(results: readonly Result[]): string {
  const faults = results.filter(({ scenario }) => scenario.write === "increment");
  return faults.length === 0 ? "" : faultTable(faults);
}

/** Counts the failed calls by region, method and error. */
export function describeFailures({ calls }: Result): string {
  const failed = measured(calls).filter(({ failure }) => failure !== null);
  const groups = Map.groupBy(
    failed,
    ({ region, method, failure }) => `${region} ${method} ${failure!.code}`,
  );
  const details = [...groups].map(([name, { length }]) => `${name}: ${length}`).toSorted();
  return [`${failed.length} of ${measured(calls).length} calls failed`, ...details].join("; ");
}

function latencyTable(results: readonly Result[]): string {
  const columns = results[0]!.scenario.clientRegions.flatMap((region) =>
    ["get", "put"].map((method) => ({ region, method })),
  );
  const rowOf = ({ scenario, store, calls }: Result): string[] => [
    scenario.title,
    store,
    ...columns.map(({ region, method }) => {
      const times = latenciesOf(
        calls.filter((call) => call.region === region && call.method === method),
      );
      if (times.length === 0) return noCalls;
      return `${median(times).toFixed(0)}/${times[Math.ceil(0.99 * times.length) - 1]!.toFixed(0)}`;
    }),
    failedShare(measured(calls)),
  ];
  const head = columns.map(({ region, method }) => `${region} ${method}`);
  return table(["scenario", "store", ...head, "failed"], results.map(rowOf));
}

function faultTable(results: readonly Result[]): string {
  const rowOf = ({ scenario, store, calls, newTerms }: Result): string[] => {
    const times = latenciesOf(calls);
    return [
      scenario.title,
      store,
      `${(longestGapMs(calls, scenario.seconds * 1000) / 1000).toFixed(1)} s`,
      failedShare(measured(calls).filter(({ startMs }) => startMs < recoveryMs)),
      failedShare(calls.filter(({ startMs }) => startMs >= recoveryMs)),
      times.length === 0 ? noCalls : `${median(times).toFixed(0)} ms`,
      String(newTerms),
    ];
  };
  return table(
    [
      "scenario",
      "store",
      "longest gap between writes",
      "failed, first 15 s",
      "failed, from 15 s on",
      "p50",
      "new terms",
    ],
    results.map(rowOf),
  );
}

/** Leaves out the warm-up. */
const measured = (calls: readonly Call[]): Call[] => calls.filter(({ startMs }) => startMs >= 0);

/** The sorted latencies of the successful calls. */
const latenciesOf = (calls: readonly Call[]): number[] =>
  measured(calls)
    .filter(({ failure }) => failure === null)
    .map(({ startMs, endMs }) => endMs - startMs)
    .toSorted((a, b) => a - b);

function failedShare(calls: readonly Call[]): string {
  if (calls.length === 0) return noCalls;
  const failed = calls.filter(({ failure }) => failure !== null);
  return `${((100 * failed.length) / calls.length).toFixed(1)} %`;
}

/** The longest time of the measurement in which no client had a write acknowledged. */
function longestGapMs(calls: readonly Call[], durationMs: number): number {
  const acknowledged = calls
    .filter(({ method, failure, endMs }) => method !== "get" && failure === null && endMs > 0)
    .map(({ endMs }) => endMs);
  const times = [0, ...acknowledged, Math.max(durationMs, ...acknowledged)].toSorted(
    (a, b) => a - b,
  );
  return Math.max(...times.slice(1).map((ms, i) => ms - times[i]!));
}
