/**
 * The congestion control of a lane. The speed of a replica is unknown, so each batcher infers its load from the
 * _queueing delay_: the time by which a call takes longer than the fastest one.
 *
 * A short delay means that the replica gets too many calls: batches then leave less often, and grow. A long delay means that
 * it gets too many requests: batches then shrink, and the lane refuses what they cannot carry. So a slow replica gets
 * fewer calls, and its queue stays short enough for the messages of its peers.
 *
 * Three states decide about refusals. They can overlap, and each ends by time:
 *
 * - _congested_, after two long delays in a row or a refusal of the platform: the lane holds few requests, and refuses the rest.
 * - _settling_, shortly after a failover: a congestion is ignored.
 * - _recovering_, for longer after a failover or the lane's start: an overload does not count as lasting, so clients still retry.
 */
import { maxBaseLatencyMs, maxBatch } from "../edge/group/load/limits.ts";

/** The range of the time between two batches, in ms. */
const minIntervalMs = 25;
const maxIntervalMs = 1000;

/** The time by which a queueing delay lengthens the interval. A short delay is often noise, and so counts less. */
const slowdownMs = (delayMs: number): number => delayMs * (2 + delayMs / 50);

/** This share of the fastest call's duration is the jitter of the network, and no queueing delay. */
const jitterShare = 0.25;

/** Batches grow below this delay, and shrink above it, in ms. */
const targetDelayMs = 150;

/** A lane counts as congested for this long after a call with the target delay, in ms. */
const congestedMs = 2000;

/** The first calls after a failover are slow without a queue. For this long, in ms, they are no reason to refuse requests. */
const settlingMs = 3000;

/** The backlog of a failover or a deployment can cause a congestion for this long, in ms. */
const recoveryMs = 8000;

/** A congested lane holds as many requests as it sends in this time, in ms, and at least one batch. */
const maxWaitMs = 400;

export interface ServedCall {
  readonly replica: string;
  /** The duration of the call. */
  readonly ms: number;
  /** The longest duration that the distances explain; infinite if the replica is not busy, and so has no queue. */
  readonly expectedMs: number;
  /** The number of requests in its batch. */
  readonly requests: number;
}

export class Pace {
  /** Batches never shrink below this size. */
  readonly #minBatchRequests: number;
  /** The most requests in the next batch, up to `maxBatch.requests`. Not rounded, so that small steps add up. */
  #batchLimit: number;
  /** By replica, since each has its own distance. */
  readonly #fastest = new Map<string, FastestCall>();
  /** The duration of a call without a queueing delay, at the replica of the last call. A guess before the first call. */
  #baseMs = 4 * minIntervalMs;
  /** The smaller queueing delay of the last two calls, which sets the interval. Never above `#lastDelayMs`. */
  #delayMs = 0;
  /** The queueing delay of the last call, which predicts the duration of the next one. */
  #lastDelayMs = 0;
  /** The end of the state _congested_. Each call that leaves `#delayMs` at or above the target moves it. */
  #congestedUntilMs = 0;
  /** The end of the state _settling_. Never after `#recoversUntilMs`. */
  #settlesUntilMs = 0;
  /** The end of the state _recovering_. A new lane is in that state, because a deployment restarts all batchers. */
  #recoversUntilMs = Date.now() + recoveryMs;

  constructor(minBatchRequests: number) {
    this.#minBatchRequests = minBatchRequests;
    this.#batchLimit = 2 * minBatchRequests;
  }

  get batchLimit(): number {
    return Math.round(this.#batchLimit);
  }

  get isCongested(): boolean {
    return Date.now() < this.#congestedUntilMs && Date.now() >= this.#settlesUntilMs;
  }

  /** True if a congestion is probably the backlog of a failover or a deployment, which ends by itself. */
  get isRecovering(): boolean {
    return Date.now() < this.#recoversUntilMs;
  }

  /** The time that the next call probably takes, in ms. */
  get callMs(): number {
    return this.#usualMs + this.#lastDelayMs;
  }

  /** The most requests that may wait in a congested lane. */
  get waitingLimit(): number {
    return this.#batchLimit * Math.max(1, maxWaitMs / this.intervalMs(0));
  }

  /**
   * Returns the time from one batch to the next, in ms. Two batches are in flight without a queueing delay.
   *
   * @param pendingMs the age of the batch in flight, which shows a delay before its response does.
   */
  intervalMs(pendingMs: number): number {
    const delayMs = Math.max(this.#delayMs, pendingMs - this.#usualMs);
    return Math.min(Math.max(minIntervalMs, this.#baseMs / 2) + slowdownMs(delayMs), maxIntervalMs);
  }

  noteCall({ replica, ms, expectedMs, requests }: ServedCall): void {
    // The clock was set back.
    if (ms < 0) return;
    const fastest = this.#fastest.get(replica) ?? new FastestCall();
    this.#fastest.set(replica, fastest);
    this.#baseMs = fastest.add(ms, expectedMs);
    this.#adapt(Math.max(0, ms - this.#usualMs), requests);
  }

  /** Records that a batch has had to search for the leader. */
  noteFailover(): void {
    this.#settlesUntilMs = Date.now() + settlingMs;
    this.#recoversUntilMs = Date.now() + recoveryMs;
  }

  /** Records a call that the platform has refused. */
  noteOverload(requests: number): void {
    this.#lastDelayMs = maxIntervalMs;
    this.#adapt(maxIntervalMs, requests);
  }

  /** The longest duration of a call that shows no queueing delay. */
  get #usualMs(): number {
    return (1 + jitterShare) * this.#baseMs;
  }

  #adapt(delayMs: number, requests: number): void {
    // One slow call can be a lost packet or a cold start.
    this.#delayMs = Math.min(delayMs, this.#lastDelayMs);
    this.#lastDelayMs = delayMs;
    if (this.#delayMs >= targetDelayMs) this.#congestedUntilMs = Date.now() + congestedMs;
    const factor = delayMs === 0 ? 2 : Math.max(0.6, 1 + (1 - delayMs / targetDelayMs) / 3);
    // A limit far above the batches so far would let all batchers flood the replica at the start of a burst.
    const limit = factor * Math.min(this.#batchLimit, 1.5 * requests);
    this.#batchLimit = Math.min(Math.max(limit, this.#minBatchRequests), maxBatch.requests);
  }
}

/** A call counts for one to two periods, in ms, since a route can become slower. */
const periodMs = 15_000;

/** A batcher that starts during an overload sees no fast call. For so many calls it relies on the distances too. */
const firstCalls = 5;

/** The duration of a call to one replica without a queueing delay. */
class FastestCall {
  /** The number of calls so far, in all periods. */
  #calls = 0;
  /** The time of the first call of the current period. */
  #periodStartMs = Date.now();
  /** The shortest call of the current period. */
  #currentMs = maxBaseLatencyMs;
  /** The shortest call of the period before it. */
  #previousMs = maxBaseLatencyMs;

  /** Records the duration of a call, and returns the shortest one. */
  add(ms: number, expectedMs: number): number {
    if (Math.abs(Date.now() - this.#periodStartMs) >= periodMs) {
      this.#periodStartMs = Date.now();
      this.#previousMs = this.#currentMs;
      this.#currentMs = maxBaseLatencyMs;
    }
    this.#currentMs = Math.min(this.#currentMs, ms);
    const boundMs = ++this.#calls <= firstCalls ? expectedMs : ms;
    return Math.min(this.#currentMs, this.#previousMs, boundMs);
  }
}
