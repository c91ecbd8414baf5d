import { firstOfEachIsolate } from "./isolates.ts";
import type { Timing } from "./recording.ts";
import { levels } from "./request.ts";

/** The distribution of response times. */
export interface Latency {
  /** In ms; null without samples, and so is `p99`. */
  readonly median: number | null;
  readonly p99: number | null;
  readonly samples: number;
}

export function summarise(times: readonly number[]): Latency {
  const sorted = times.toSorted((a, b) => a - b);
  const at = (part: number): number | null => {
    // The smallest time that this part of all requests did not exceed.
    const time = sorted[Math.max(0, Math.ceil(part * sorted.length) - 1)];
    return time === undefined ? null : Math.round(time * 10) / 10;
  };
  return { median: at(0.5), p99: at(0.99), samples: sorted.length };
}

/**
 * Returns the latencies of successful puts and reads, by kind. If the store names its isolates, their first requests
 * of any kind count only in the entry `first_of_isolate`.
 */
export function latenciesOf(timings: readonly Timing[]): ReadonlyMap<string, Latency> {
  const first = firstOfEachIsolate(timings);
  const later = timings.filter((timing) => !first.has(timing) && !timing.isFirstOfClient);
  const latencyOf = (some: readonly Timing[]): Latency =>
    summarise(some.flatMap(({ ms }) => ms ?? []));
  const latencies = new Map<string, Latency>();
  for (const kind of ["put", ...levels])
    latencies.set(kind, latencyOf(later.filter((timing) => timing.kind === kind)));
  if (first.size > 0) latencies.set("first_of_isolate", latencyOf([...first]));
  return latencies;
}
