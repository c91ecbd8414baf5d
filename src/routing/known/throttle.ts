/** Lets an isolate _throttle_ requests, that is, fail them without a call, after an object had no room for one. Each call would cost that object time. */
import type { DemandMeter } from "../../protocol/load.ts";
import type { RequestKind } from "./request-kind.ts";

/** The range of the time in which the isolate throttles requests, in ms. Random, so that isolates do not resume in step. */
const throttleMs = { min: 100, max: 400 };

/** During a lasting overload, the isolate throttles about so many requests each time, for at most this time in ms. */
const lastingThrottle = { requests: 3, maxMs: 1500 };

/** An overload counts as lasting for this long after a batcher has said so, in ms. */
const lastingMs = 3000;

/** The requests that are throttled together: those of one kind at a batcher, only the expensive ones, or all direct ones. */
type Way = RequestKind | `expensive ${RequestKind}` | "direct";

export class Throttle {
  /** The calls of this isolate. Their rate turns a number of requests into a time. */
  readonly #ownDemand: DemandMeter;
  /** The time until which the isolate throttles the requests of each way. A further failure does not extend it. */
  readonly #untilMs = new Map<Way, number>();
  /** The time until which the overload counts as lasting, on all ways. */
  #lastingUntilMs = 0;

  constructor(ownDemand: DemandMeter) {
    this.#ownDemand = ownDemand;
  }

  /** True if a throttled client should not retry soon. Each client sees too few failures to find that out itself. */
  get isOverloadLasting(): boolean {
    return Date.now() <= this.#lastingUntilMs;
  }

  holdsBack(way: Way): boolean {
    const leftMs = (this.#untilMs.get(way) ?? 0) - Date.now();
    // A clock that was set back must not prolong the throttling.
    return leftMs > 0 && leftMs <= lastingThrottle.maxMs;
  }

  /** Records that a batcher had no room for a request, or the platform has shed it. */
  note(way: Way): void {
    if (this.holdsBack(way)) return;
    const ms = throttleMs.min + Math.random() * (throttleMs.max - throttleMs.min);
    // The batchers that would only turn these requests away would each cost the leader calls too.
    const gapMs = this.isOverloadLasting ? 1000 / this.#ownDemand.perSecond : 0;
    const { requests, maxMs } = lastingThrottle;
    const longerMs = Math.min(2 * Math.random() * requests * gapMs, maxMs);
    this.#untilMs.set(way, Date.now() + Math.max(ms, longerMs));
  }

  noteLastingOverload(): void {
    this.#lastingUntilMs = Date.now() + lastingMs;
  }
}
