/**
 * Lets a request find out that another one, which makes a call for it, was cancelled.
 *
 * The runtime can end a request at any `await`, for example at its CPU limit, and tells nobody. From outside, such a
 * request looks like one that waits for a slow replica, and a slow replica must not get further calls. So the request
 * that makes a shared call has a _pulse_: its own timer records the time, until the call ends. Each request that depends on
 * the call checks the pulse with a timer of its own.
 *
 * Each timer event costs CPU time, so a request checks only when the pulse could be late. A late pulse proves nothing
 * yet, because a busy isolate delays the beats too, and can run several checks before a beat that is overdue.
 */
import type { Deadline } from "../../base/deadline.ts";

/** The time between two beats, in ms. */
const beatMs = 100;

/** A pulse is late this long after its last beat, in ms. */
const lateMs = 200;

/** The request of a late pulse counts as cancelled after these further checks without a beat, so within 300 ms. */
const rechecks = { count: 4, ms: 25 } as const;

/** The time between two checks of a standby monitor, in ms. */
const standbyMs = 500;

export class Pulse {
  #lastBeatMs = Date.now();

  /** Beats in the current request until `work` has ended. */
  constructor(work: Promise<unknown>) {
    const beat = (): void => {
      this.#lastBeatMs = Date.now();
      timer = setTimeout(beat, beatMs);
    };
    let timer = setTimeout(beat, beatMs);
    const stop = (): void => clearTimeout(timer);
    work.then(stop, stop);
  }

  get lastBeatMs(): number {
    return this.#lastBeatMs;
  }
}

interface MonitorOptions {
  /** Ends the checks. */
  readonly deadline: Deadline;
  readonly onTimeout: () => void;
  /** Runs at each check. Returns the pulse on which the request depends now, if there is one. */
  readonly check: () => Pulse | null;
  /** Runs after a check if the request of its pulse was cancelled. */
  readonly onCancelled: () => void;
  /** True if other requests monitor the same pulse. This one then checks rarely, in case they end too. */
  readonly isStandby?: boolean;
}

/** Checks a pulse in the current request, until a deadline. One timer serves both, since each timer costs CPU time. */
export class PulseMonitor {
  readonly #options: MonitorOptions;
  #timer: ReturnType<typeof setTimeout>;
  /** The time that is left at the next check by the timers alone, since the clock can stand still or be set back. */
  #maxLeftMs = Infinity;
  /** The last beat of a late pulse, and the number of checks that have found it so. */
  #late: { readonly beatMs: number; checks: number } | null = null;

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.#timer = this.#checkAfter(this.#delayMs(0));
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  /** Returns the time until the next check of a pulse whose last beat is `ageMs` old. */
  #delayMs(ageMs: number): number {
    if (ageMs >= lateMs) return rechecks.ms;
    return this.#options.isStandby === true ? standbyMs : lateMs - Math.max(ageMs, 0);
  }

  #checkAfter(ms: number): ReturnType<typeof setTimeout> {
    const { deadline, onTimeout } = this.#options;
    const leftMs = Math.min(deadline.leftMs, this.#maxLeftMs);
    this.#maxLeftMs = leftMs - ms;
    return ms < leftMs ? setTimeout(() => this.#check(), ms) : setTimeout(onTimeout, leftMs);
  }

  #check(): void {
    const lastBeatMs = this.#options.check()?.lastBeatMs ?? Date.now();
    const ageMs = Date.now() - lastBeatMs;
    this.#timer = this.#checkAfter(this.#delayMs(ageMs));
    if (ageMs < lateMs) return;
    if (this.#late?.beatMs !== lastBeatMs) this.#late = { beatMs: lastBeatMs, checks: 0 };
    if (++this.#late.checks > rechecks.count) this.#options.onCancelled();
  }
}
