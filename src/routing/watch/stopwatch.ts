import { pause } from "../../base/deadline.ts";

/** A timer that ends this far from its time, in ms, is late, or the clock has jumped. */
const toleranceMs = 20;

/**
 * Measures the time since its creation, and never overstates it (docs/internals/edge-rules.md, K11). A Worker has no monotonic
 * clock, so the stopwatch compares the wall clock with its own timers. It advances only in `tick`, so its owner must wait in no other way.
 */
export class Stopwatch {
  #elapsedMs = 0;
  #lostMs = 0;
  #seenMs = Date.now();
  #dueMs = this.#seenMs;

  get elapsedMs(): number {
    return this.#elapsedMs;
  }

  /** The time that has not counted. It has passed, unless the clock has jumped. */
  get lostMs(): number {
    return this.#lostMs;
  }

  /** The wall time at which the last tick was to end. */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** Waits for `ms`, or until `signal` aborts, which stops the stopwatch. */
  async tick(ms: number, signal?: AbortSignal): Promise<void> {
    await pause(ms, signal);
    if (signal?.aborted === true) return;
    this.#dueMs = this.#seenMs + ms;
    this.#seenMs = Date.now();
    const skewMs = this.#seenMs - this.#dueMs;
    this.#elapsedMs += Math.abs(skewMs) <= toleranceMs ? ms + skewMs : ms;
    if (skewMs > toleranceMs) this.#lostMs += skewMs;
  }
}
