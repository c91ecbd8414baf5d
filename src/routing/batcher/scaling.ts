/**
 * Tells isolates how many batchers their region needs. No object coordinates that: each isolate chooses a batcher at random
 * and names the number among which it has chosen, so each batcher can estimate the calls of its whole region.
 *
 * The speed of an object is unknown. A batcher assumes a usual one until its calls wait in the platform's queue: the rate at
 * which it then handles them is its true speed.
 */
import { RateMeter } from "../../protocol/rate-meter.ts";
import type { BatcherAddress } from "../known/batcher-address.ts";

/** The range of the calls a second that a batcher is assumed to take. Cloudflare names 200 to 1,000. */
const capacities = { min: 200, max: 1000 };

/** Batchers are added above the first share of their capacity, and removed if the others stay below the second. */
const maxUtilization = 0.7;
const minUtilization = 0.55;

/** A saturated batcher sees only the calls that it can handle, and so asks for more batchers by this factor. */
const saturatedGrowth = 1.25;

/** A measured capacity counts for this long, in ms, because a pause of the machine looks like a slow object. */
const capacityMs = 600_000;

/** The times over which the short and the longer rate of calls are averaged, in ms. */
const riseMs = 500;
const averageMs = 2000;

export class Scaling {
  /** The start of this batcher. Its rates are too low for the first `averageMs`, so it then removes no batchers. */
  readonly #startMs = Date.now();
  readonly #queue = new QueueDelay();
  /** The calls of the whole region, as a short average. Batchers are added by this rate. */
  readonly #recentCalls = new RateMeter(riseMs);
  /** The calls of the whole region, as a longer average. Batchers are removed only if both rates allow it. */
  readonly #averageCalls = new RateMeter(averageMs);
  /** The calls a second that this batcher handled when it was last saturated, within `capacities`. */
  #capacity = capacities.max;
  /** The time until which `#capacity` counts; 0 before the first saturation. */
  #capacityUntilMs = 0;

  /** True if calls wait before this batcher sees them. */
  get isSaturated(): boolean {
    return this.#queue.isSaturated;
  }

  /** The calls a second to all batchers of this region. */
  get regionCalls(): number {
    return this.#recentCalls.perSecond;
  }

  noteCall({ count }: BatcherAddress, sentMs: number): void {
    this.#recentCalls.add(count);
    this.#averageCalls.add(count);
    const saturatedRate = this.#queue.add(Date.now() - sentMs);
    if (saturatedRate === null) return;
    this.#capacity = Math.min(Math.max(saturatedRate, capacities.min), capacities.max);
    this.#capacityUntilMs = Date.now() + capacityMs;
  }

  /** Returns the number of batchers that a caller should use from now on. */
  countFor({ index, count }: BatcherAddress): number {
    const isMeasured = Date.now() < this.#capacityUntilMs;
    const capacity = isMeasured ? this.#capacity : capacities.max;
    const recent = this.#recentCalls.perSecond;
    const needed = Math.ceil(recent / (maxUtilization * capacity));
    if (this.isSaturated) return Math.max(count, Math.ceil(saturatedGrowth * needed));
    if (needed >= count) return needed;
    if (Date.now() - this.#startMs < averageMs) return count;
    const rate = Math.max(recent, this.#averageCalls.perSecond);
    if (index === 0) return Math.min(count, Math.ceil(rate / (minUtilization * capacity)));
    // Another batcher gets calls only from some isolates, and may never have met its capacity. So it removes few.
    const enough = Math.ceil(rate / (minUtilization * (isMeasured ? capacity : capacities.min)));
    return Math.min(count, Math.max(enough, Math.floor(0.75 * count)));
  }
}

/** The calls of a window show the queueing delay. It has at least this length in ms, and this many calls. */
const windowMs = 200;
const minWindowCalls = 20;

/** An object is saturated if the calls of two windows in a row have waited for this long, in ms. */
const saturatedMs = 40;

/** More batchers end a saturation within a few seconds. A delay that lasts for more windows is a step of the clock. */
const maxSaturatedWindows = 25;

/**
 * Estimates the time that calls spend in the platform's queue, from the clocks of their senders. The median of a window
 * ignores single wrong clocks, and the lowest median so far stands for the network and the offset of the own clock.
 */
class QueueDelay {
  /** The number of consecutive windows, up to the last one, whose calls have waited. */
  #slowWindows = 0;
  /** The age of a call that has not waited; infinite before the first window with enough calls. */
  #baseMs = Infinity;
  /** The start of the current window. */
  #windowStartMs = Date.now();
  /** The ages of the calls in the current window. */
  #agesMs: number[] = [];

  get isSaturated(): boolean {
    return this.#slowWindows >= 2;
  }

  /** Records the age of a call. Returns the calls a second if it ends a window in which the object was saturated. */
  add(ageMs: number): number | null {
    const nowMs = Date.now();
    const elapsedMs = nowMs - this.#windowStartMs;
    const calls = this.#agesMs.push(ageMs);
    if (Math.abs(elapsedMs) < windowMs) return null;
    const medianMs = this.#agesMs.toSorted((a, b) => a - b)[Math.floor(calls / 2)]!;
    this.#windowStartMs = nowMs;
    this.#agesMs = [];
    if (this.#slowWindows >= maxSaturatedWindows) this.#baseMs = Infinity;
    // The base rises by 5 ms a second, so that it follows a drifting clock.
    if (calls >= minWindowCalls) this.#baseMs = Math.min(medianMs, this.#baseMs + 1);
    const isSlow = calls >= minWindowCalls && medianMs - this.#baseMs >= saturatedMs;
    this.#slowWindows = isSlow ? this.#slowWindows + 1 : 0;
    return this.isSaturated ? (1000 * calls) / elapsedMs : null;
  }
}
