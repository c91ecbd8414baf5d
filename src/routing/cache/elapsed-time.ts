import { maxStalenessMs } from "../../protocol/limits.ts";

/**
 * Each request of a Worker sees the time of its own last I/O, so one can lag behind another. A reading that is
 * further behind, in ms, shows that the clock was set back.
 */
const maxLagMs = 20;

/**
 * A time that never goes back. If the wall clock is set back, all earlier times become older than any staleness bound.
 *
 * On Cloudflare, the clock of a request never passes its earliest pending timer. In a busy isolate, which runs timers
 * late, a request with a timer can so lag behind the others by any time. Only a request that has just arrived can be
 * compared with the others.
 */
export class ElapsedTime {
  #latestWallMs = Number.NEGATIVE_INFINITY;
  #offsetMs = 0;

  /**
   * The latest time that any request has seen.
   *
   * @param timerDueMs for a reading that follows a timer: `Date.now()` at the request's previous reading, plus the
   * delay of the timer. The clock is then compared with this time, and not with the readings of other requests.
   */
  nowMs(timerDueMs?: number): number {
    const wallMs = Date.now();
    if (wallMs < (timerDueMs ?? this.#latestWallMs) - maxLagMs) {
      this.#offsetMs += Math.max(0, this.#latestWallMs - wallMs) + maxStalenessMs;
      this.#latestWallMs = wallMs;
    }
    return this.latestMs();
  }

  /** Like `nowMs`, for a request that has compared its clock on arrival, and may lag by now. */
  latestMs(): number {
    this.#latestWallMs = Math.max(this.#latestWallMs, Date.now());
    return this.#latestWallMs + this.#offsetMs;
  }

  /**
   * The time that this request sees, which is not after `nowMs`. It is too early if the request lags or the clock was
   * set back, so it suits the time at which data was current.
   */
  earliestMs(): number {
    const wallMs = Date.now();
    this.#latestWallMs = Math.max(this.#latestWallMs, wallMs);
    return wallMs + this.#offsetMs;
  }
}
