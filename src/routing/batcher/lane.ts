import { costs, smallCostOf } from "../../protocol/cost.ts";
import { Deadline } from "../../base/deadline.ts";
import { withoutResponse } from "../attempt.ts";
import { isLarge, maxBatch } from "../calls/batchable.ts";
import type { HeldRequest } from "./held-request.ts";
import { Pace } from "./pace.ts";

/** The limits of the requests that wait in a lane, as they do during an election. */
const maxWaitingBytes = 8 * 1024 * 1024;
const maxWaitingRequests = 2048;

const maxBatchesInFlight = 2;

/**
 * A request that costs more than a batch pauses the expensive ones for this multiple of its excess, while the replica has a
 * queue. So the batchers of six regions leave time to an object that is four times slower than the costs assume.
 */
const pauseFactor = 30;

/** A longer pause, in ms, would outlast the hold time of the next request. */
const maxPauseMs = 1200;

/** An overload is lasting once its first and its last refusal are this far apart, in ms. */
const lastingMs = 700;

/** An overload ends after this time without a refusal, in ms. */
const reliefMs = 1000;

export interface Batch {
  readonly requests: readonly HeldRequest[];
  readonly sentAtMs: number;
}

/** The requests of one kind that wait in a batcher. Under overload, cheap requests overtake expensive ones. */
export class Lane {
  readonly pace: Pace;
  /** The batches that have left, oldest first. The batcher removes each one when its calls have ended. */
  readonly inFlight = new Set<Batch>();
  readonly #minCheapRequests: number;
  /** The requests that are in no batch yet. One that has ended stays until it is the first, or the next batch leaves. */
  #waiting: HeldRequest[] = [];
  /** The size of `#waiting`, and of its cheap requests. */
  #all = emptySize();
  #cheap = emptySize();
  /** The time until which expensive requests wait, because one has exceeded the limit of its batch. */
  #pause = new Deadline(0);
  /** The first and the last refusal of the latest overload. */
  #refusals = { firstMs: 0, lastMs: 0 };
  /** The time at which the last batch has left. The interval to the next batch counts from it. */
  #lastSentAtMs = Number.NEGATIVE_INFINITY;

  /** @param minCheapRequests the cheap requests that a batch takes even if its limit is lower. */
  constructor(minBatchRequests: number, maxBatchRequests?: number, minCheapRequests = 0) {
    this.#minCheapRequests = minCheapRequests;
    this.pace = new Pace(minBatchRequests, maxBatchRequests);
  }

  /** True if the overload is more than a short burst, so that an early retry would only prolong it. */
  get isOverloadLasting(): boolean {
    const { firstMs, lastMs } = this.#refusals;
    const hasEnded = Date.now() - lastMs >= reliefMs;
    return !hasEnded && !this.pace.isRecovering && lastMs - firstMs >= lastingMs;
  }

  /** The time at which the next batch is due; null if none can leave before another event. */
  get dueMs(): number | null {
    this.#dropEnded();
    const [first] = this.#waiting;
    if (first === undefined || this.inFlight.size > maxBatchesInFlight) return null;
    const nowMs = Date.now();
    // A clock that was set back must not stop the lane.
    if (this.#lastSentAtMs > nowMs) this.#lastSentAtMs = nowMs;
    // Both calls may be lost. A third one that overtakes them shows that, as TCP's tail loss probe does.
    if (this.inFlight.size === maxBatchesInFlight)
      return this.pace.isReplicaLoaded ? null : this.#lastSentAtMs + 1.5 * this.pace.callMs;
    const [oldest] = this.inFlight;
    const intervalMs = this.pace.intervalMs(nowMs - (oldest?.sentAtMs ?? nowMs));
    return Math.max(Math.min(first.arrivedMs, nowMs), this.#lastSentAtMs + intervalMs);
  }

  /** Adds a request, or ends it if the lane is full. Expensive requests take no room from cheap ones. */
  add(held: HeldRequest): void {
    this.#dropEnded();
    const { isCongested, hasLongQueue, waitingLimit } = this.pace;
    const ahead = held.isExpensive ? this.#all : this.#cheap;
    const hasRoom = ahead.requests < maxWaitingRequests && ahead.bytes < maxWaitingBytes;
    if (hasRoom && (!isCongested || ahead.weight < this.#limitFor(held, waitingLimit)))
      return this.#push(held);
    if (!hasLongQueue && isLarge(held.request)) return held.turnAway(this.pace);
    const nowMs = Date.now();
    const { firstMs, lastMs } = this.#refusals;
    this.#refusals = { firstMs: nowMs - lastMs < reliefMs ? firstMs : nowMs, lastMs: nowMs };
    held.refuse();
  }

  /**
   * Removes the requests of the next batch, which no request joins later: the cheap ones first, and then expensive ones
   * up to the limit. Returns null if no request can leave now.
   */
  takeBatch(): Batch | null {
    this.#endLateRequests();
    if (this.#waiting.length === 0) return null;
    const { batchLimit, hasQueue, hasLongQueue } = this.pace;
    const size = emptySize();
    const requests: HeldRequest[] = [];
    const rest: HeldRequest[] = [];
    for (const held of this.#waiting.toSorted((a, b) => +a.isExpensive - +b.isExpensive)) {
      const fits =
        (!held.isExpensive || this.#pause.isOver) &&
        size.weight < this.#limitFor(held, batchLimit) &&
        size.requests < maxBatch.requests &&
        (size.requests === 0 || size.bytes + held.bytes <= maxBatch.bytes);
      if (fits) addTo(size, held);
      else if (!hasLongQueue && isLarge(held.request)) held.turnAway(this.pace);
      (fits ? requests : rest).push(held);
    }
    this.#keep(rest);
    this.#lastSentAtMs = Date.now();
    if (requests.length === 0) return null;
    const excessMs = ((size.weight - batchLimit) * smallCostOf(requests[0]!.request)) / costs.call;
    if (hasQueue && excessMs > 0 && requests.at(-1)!.isExpensive)
      this.#pause = new Deadline(Math.min(pauseFactor * excessMs, maxPauseMs));
    const batch = { requests, sentAtMs: this.#lastSentAtMs };
    this.inFlight.add(batch);
    return batch;
  }

  /** Ends the requests that have waited until their response would be too late, which would leave their outcome unknown. */
  #endLateRequests(): void {
    const { callMs, isCongested, hasQueue, batchLimit } = this.pace;
    const nowMs = Date.now();
    for (const held of this.#waiting) {
      if (held.endMs - nowMs >= Math.min(callMs, nowMs - held.arrivedMs)) continue;
      const ahead = held.isExpensive ? this.#all : this.#cheap;
      // The edge sends a request again that was only not sent.
      const isOverloaded = isCongested || (hasQueue && held.isExpensive);
      if (isOverloaded && ahead.requests > 1 && ahead.weight > this.#limitFor(held, batchLimit))
        held.refuse();
      else held.end(withoutResponse("notSent"));
    }
    // Hold times differ. Ended requests in a batch would keep it small, and so its limit too.
    this.#keep(this.#waiting);
  }

  #limitFor({ isExpensive }: HeldRequest, limit: number): number {
    return isExpensive ? limit : Math.max(limit, this.#minCheapRequests);
  }

  #dropEnded(): void {
    if (this.#waiting[0]?.hasEnded === true) this.#keep(this.#waiting);
  }

  /** Replaces the waiting requests by those of a list that have not ended. */
  #keep(requests: readonly HeldRequest[]): void {
    [this.#waiting, this.#all, this.#cheap] = [[], emptySize(), emptySize()];
    for (const held of requests) if (!held.hasEnded) this.#push(held);
  }

  #push(held: HeldRequest): void {
    this.#waiting.push(held);
    addTo(this.#all, held);
    if (!held.isExpensive) addTo(this.#cheap, held);
  }
}

interface Size {
  requests: number;
  bytes: number;
  weight: number;
}

const emptySize = (): Size => ({ requests: 0, bytes: 0, weight: 0 });

function addTo(size: Size, { bytes, weight }: HeldRequest): void {
  size.requests++;
  size.bytes += bytes;
  size.weight += weight;
}
