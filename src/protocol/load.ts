/** The load of a replica, as it reports it to edges and operators. */
import { RateMeter } from "./rate-meter.ts";

/**
 * A replica is busy from this demand on, in calls a second, until its demand falls below `calmDemand`. Cloudflare names 200 to
 * 1,000 calls a second for an object. A random load of 100 a second reaches neither value.
 */
export const busyDemand = 140;
export const calmDemand = 120;

/** From this work on, expressed in small calls a second, the slowest objects have a queue. */
export const loadedWork = 200;

/** The same for the batches of batchers, whose work is underestimated: they saturate the slowest objects below `loadedWork`. */
export const loadedBatchWork = 150;

/** The time over which rates are averaged, in ms. */
export const averageMs = 5000;

/** A rate that rises within a second, and falls only with the longer average. */
export class DemandMeter {
  readonly #average = new RateMeter(averageMs);
  readonly #recent = new RateMeter(1000);

  add(calls: number): void {
    this.#average.add(calls);
    this.#recent.add(calls);
  }

  get perSecond(): number {
    return Math.max(this.#recent.perSecond, this.#average.perSecond);
  }
}

/** Averages over about five seconds. */
export interface ReplicaLoad {
  /** The calls of edges, batchers and other replicas. */
  readonly callsPerSecond: number;
  /** The calls that edges would make without batchers. */
  readonly requestsPerSecond: number;
  /** The calls of edges that bypass the batchers. */
  readonly directCallsPerSecond: number;
  readonly writesPerSecond: number;
  /** The writes with an Idempotency-Key, as an average over about a minute, to one decimal place. */
  readonly idempotentWritesPerSecond: number;
  /**
   * The time for which the result of an idempotency key lasts at that rate, or less after results were dropped. Left out without
   * such writes.
   */
  readonly idempotencyWindowSeconds?: number;
  /** The ids of the batchers that have called this replica, like `batcher-weur-0`. */
  readonly batchers: readonly string[];
}
