import { withoutResponse } from "../edge/group/attempt.ts";
import { maxBatch } from "../edge/group/load/limits.ts";
import type { HeldRequest } from "./held-request.ts";
import { Pace } from "./pace.ts";

/** The limits of the requests that wait in a lane, as they do during an election. */
const maxWaitingBytes = 8 * 1024 * 1024;
const maxWaitingRequests = 2048;

const maxBatchesInFlight = 2;

/** An overload is lasting once its first and its last refusal are this far apart, in ms. */
const lastingMs = 700;

/** An overload ends after this time without a refusal, in ms. */
const reliefMs = 1000;

export interface Batch {
  readonly requests: readonly HeldRequest[];
  readonly sentAtMs: number;
}

/** The requests of one kind that wait in a batcher, in the order of their arrival. */
export class Lane {
  readonly pace: Pace;
  /** The batches that have left, oldest first. The batcher removes each one when its calls have ended. */
  readonly inFlight = new Set<Batch>();
  /** The requests that are in no batch yet. One that has ended stays until it is the first, or a batch takes it. */
  readonly #waiting: HeldRequest[] = [];
  /** The sum of the bytes of `#waiting`. */
  #waitingBytes = 0;
  /** The first and the last refusal of the latest overload. */
  #refusals = { firstMs: 0, lastMs: 0 };
  /** The time at which the last batch has left. The interval to the next batch counts from it. */
  #lastSentAtMs = Number.NEGATIVE_INFINITY;

  constructor(minBatchRequests: number) {
    this.pace = new Pace(minBatchRequests);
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
    if (first === undefined || this.inFlight.size >= maxBatchesInFlight) return null;
    const nowMs = Date.now();
    // A clock that was set back must not stop the lane.
    if (this.#lastSentAtMs > nowMs) this.#lastSentAtMs = nowMs;
    const [oldest] = this.inFlight;
    const intervalMs = this.pace.intervalMs(nowMs - (oldest?.sentAtMs ?? nowMs));
    return Math.max(Math.min(first.arrivedMs, nowMs), this.#lastSentAtMs + intervalMs);
  }

  /** Adds a request, or ends it if the lane is full. */
  add(held: HeldRequest): void {
    this.#dropEnded();
    const limit = this.pace.isCongested ? this.pace.waitingLimit : maxWaitingRequests;
    if (this.#waiting.length < limit && this.#waitingBytes < maxWaitingBytes) {
      this.#waiting.push(held);
      this.#waitingBytes += held.bytes;
      return;
    }
    const nowMs = Date.now();
    const { firstMs, lastMs } = this.#refusals;
    this.#refusals = { firstMs: nowMs - lastMs < reliefMs ? firstMs : nowMs, lastMs: nowMs };
    held.end(withoutResponse("overloaded"));
  }

  /** Removes the requests of the next batch, which no request joins later. Returns null if all have waited for too long. */
  takeBatch(): Batch | null {
    this.#endLateRequests();
    if (this.#waiting.length === 0) return null;
    const { batchLimit } = this.pace;
    let bytes = 0;
    const end = this.#waiting.findIndex(
      (held, i) => (bytes += held.bytes) > maxBatch.bytes || i >= batchLimit,
    );
    this.#lastSentAtMs = Date.now();
    const requests = this.#take(end === -1 ? this.#waiting.length : Math.max(end, 1));
    const batch = { requests, sentAtMs: this.#lastSentAtMs };
    this.inFlight.add(batch);
    return batch;
  }

  /** Ends the requests that have waited until their response would be too late, which would leave their outcome unknown. */
  #endLateRequests(): void {
    const { callMs, isCongested, batchLimit } = this.pace;
    // The edge sends a request again that was only not sent.
    const isOverloaded = isCongested && this.#waiting.length > batchLimit;
    const nowMs = Date.now();
    for (const held of this.#waiting) {
      const leftMs = held.endMs - nowMs;
      if (leftMs < Math.min(callMs, nowMs - held.arrivedMs))
        held.end(withoutResponse(isOverloaded ? "overloaded" : "notSent"));
    }
    this.#dropEnded();
  }

  #dropEnded(): void {
    if (this.#waiting[0]?.hasEnded !== true) return;
    const end = this.#waiting.findIndex(({ hasEnded }) => !hasEnded);
    this.#take(end === -1 ? this.#waiting.length : end);
  }

  #take(count: number): HeldRequest[] {
    const taken = this.#waiting.splice(0, count);
    for (const { bytes } of taken) this.#waitingBytes -= bytes;
    return taken;
  }
}
