/**
 * The congestion control of a lane. The speed of a replica is unknown, so each batcher infers its load from the
 * _queueing delay_: the time by which a call takes longer than the fastest one. A replica with little work has no queue, so
 * its delays do not count: they come from a slow network or disk, and smaller batches would not shorten them.
 *
 * A short delay means that the replica gets too many calls: batches then leave less often, and grow. A long delay means that
 * it gets too many requests: batches then shrink, and the lane refuses what they cannot carry. So a slow replica gets
 * fewer calls, and its queue stays short enough for the messages of its peers. Each request counts with its _weight_: its
 * cost (src/protocol/cost.ts) as a number of small requests.
 *
 * Three states decide about refusals. They can overlap, and each ends by time:
 *
 * - _congested_, after two long delays in a row or a refusal of the platform: the lane holds few requests, and refuses the rest.
 * - _settling_, shortly after a failover or the lane's start: long delays neither shrink the batches nor cause a congestion.
 * - _recovering_, for longer after a failover or the lane's start: an overload does not count as lasting, so clients still retry.
 */
import { TravelTime } from "../../raft/leader/travel-time.ts";
import { costs } from "../../protocol/cost.ts";
import { loadedWork } from "../../protocol/load.ts";
import { maxBaseLatencyMs, maxBatch } from "../calls/batchable.ts";

/** The range of the time between two batches, in ms. */
const minIntervalMs = 25;
const maxIntervalMs = 1000;

/** A settling lane cannot shorten the queue by waiting, since the calls of others have filled it. */
const maxSettlingIntervalMs = 400;

/** The time by which a queueing delay lengthens the interval. A short delay is often noise, and so counts less. */
const slowdownMs = (delayMs: number): number => delayMs * (2 + delayMs / 50);

/** This share of the fastest call's duration is the jitter of the network, and no queueing delay. */
const jitterShare = 0.25;

/** The CPU time of a call at the slowest objects, in ms. */
const maxCallMs = 1000 / loadedWork;

/** Batches grow below this delay, and shrink above it, in ms. */
const targetDelayMs = 150;

/**
 * A leader has few entries in flight, so a write can wait for a whole earlier commit. That is no queue, but from this
 * duration of a commit, in ms, it would pass for one.
 */
const longCommitMs = 100;

/** A lane counts as congested for this long after a call with the target delay, in ms. */
const congestedMs = 2000;

/** The first calls after a failover, a deployment or a jump are slow for reasons that pass within this time, in ms. */
const settlingMs = 3000;

/** The backlog of a failover or a deployment can cause a congestion for this long, in ms. */
const recoveryMs = 8000;

/** A congested lane holds as many requests as it sends in this time, in ms, and at least one batch. */
const maxWaitMs = 400;

/** The share of a delay that counts as a queue. It rises gradually, so that the pace does not oscillate around one value. */
const queueShareAt = (work: number): number =>
  Math.min(Math.max((2 * work) / loadedWork - 1, 0), 1);

export interface ServedCall {
  readonly replica: string;
  /** The duration of the call. */
  readonly ms: number;
  /** The longest duration that the distances explain; infinite if the replica is not busy, and so has no queue. */
  readonly expectedMs: number;
  /** The weight of its batch. */
  readonly requests: number;
  /** The cost of its large requests, as a number of calls. Their own time is no queue. */
  readonly extraCalls?: number;
  /** The time for which its reads have waited in the replica, such as for the removal of an expired key. That is no queue. */
  readonly waitedMs?: number | undefined;
  /** Only for writes: the round trips from the batcher to the leader, and from there to the farthest voter. */
  readonly trips?: { readonly leaderMs: number; readonly farthestMs: number } | undefined;
  /** See ClientBatchResult. */
  readonly work?: number | undefined;
}

export class Pace {
  readonly travelTime = new TravelTime({ minMs: 0, maxMs: Infinity });
  /** The average cost of the last lists and counts. Null before the first one. */
  #scanCost: number | null = null;
  /** The range of `#batchLimit`. */
  readonly #minBatchRequests: number;
  readonly #maxBatchRequests: number;
  /** The weight of the next batch, in small requests. Not rounded, so that small steps add up. */
  #batchLimit: number;
  /** By replica, since each has its own distance. */
  readonly #fastest = new Map<string, FastestCall>();
  /** The duration of a call without a queueing delay, at the replica of the last call. A guess before the first call. */
  #baseMs = 4 * minIntervalMs;
  /** See ServedCall. The value of the last call. */
  #waitedMs = 0;
  /** The time at which the last served call began. */
  #servedStartMs = -Infinity;
  /** The share of a delay that the work of that replica explains. */
  #queueShare = 1;
  /** The smaller queueing delay of the last two calls, which sets the interval. Never above `#lastDelayMs`. */
  #delayMs = 0;
  /** The queueing delay of the last call, which predicts the duration of the next one. */
  #lastDelayMs = 0;
  /** The time at which the last call has ended. */
  #adaptedMs = 0;
  /** The end of the state _congested_. Each call that leaves `#delayMs` at or above the target moves it. */
  #congestedUntilMs = 0;
  /** The end of the state _settling_. Never after `#recoversUntilMs`. */
  #settlesUntilMs = Date.now() + settlingMs;
  /** The end of the state _recovering_. A new lane is in that state, because a deployment restarts all batchers. */
  #recoversUntilMs = Date.now() + recoveryMs;

  constructor(minBatchRequests: number, maxBatchRequests: number = maxBatch.requests) {
    this.#maxBatchRequests = maxBatchRequests;
    this.#minBatchRequests = minBatchRequests;
    this.#batchLimit = 2 * minBatchRequests;
  }

  get batchLimit(): number {
    return Math.round(this.#batchLimit);
  }

  /** The probable cost of a list or count. The first guess is that of the longest list. */
  get scanCost(): number {
    return this.#scanCost ?? 1000 * costs.listedKey;
  }

  /** True if the work of the replica explains any delay. */
  get isReplicaLoaded(): boolean {
    return this.#queueShare === 1;
  }

  /** True if calls wait at the replica, even if the lane is not congested yet. */
  get hasQueue(): boolean {
    return this.#delayMs >= targetDelayMs / 3 && Date.now() < this.#adaptedMs + congestedMs;
  }

  /** True if the delay has reached the target, also while the lane is settling. */
  get hasLongQueue(): boolean {
    return this.hasQueue && this.#delayMs >= targetDelayMs;
  }

  get isCongested(): boolean {
    return Date.now() < this.#congestedUntilMs && !this.#isSettling;
  }

  /** True if a congestion is probably the backlog of a failover or a deployment, which ends by itself. */
  get isRecovering(): boolean {
    return Date.now() < this.#recoversUntilMs;
  }

  /** The time that the next call probably takes, in ms. */
  get callMs(): number {
    return this.#usualMs + this.#waitedMs + this.#lastDelayMs;
  }

  /** The weight of the requests that may wait in a congested lane. */
  get waitingLimit(): number {
    return this.#batchLimit * Math.max(1, maxWaitMs / this.intervalMs(0));
  }

  /**
   * Returns the time from one batch to the next, in ms. Two batches are in flight without a queueing delay.
   *
   * @param pendingMs the age of the batch in flight, which shows a delay before its response does.
   */
  intervalMs(pendingMs: number): number {
    const lateMs = pendingMs - this.#usualMs - this.#waitedMs;
    const delayMs = Math.max(this.#delayMs, this.#queueShare * lateMs);
    const maxMs = this.#isSettling ? maxSettlingIntervalMs : maxIntervalMs;
    return Math.min(Math.max(minIntervalMs, this.#baseMs / 2) + slowdownMs(delayMs), maxMs);
  }

  hasServedCallAfter(startMs: number): boolean {
    return this.#servedStartMs > startMs;
  }

  noteCall(call: ServedCall): void {
    const {
      replica,
      ms,
      expectedMs,
      requests,
      extraCalls = 0,
      waitedMs = 0,
      trips,
      work = loadedWork,
    } = call;
    // A clock was set back or forward.
    if (ms < 0 || waitedMs < 0) return;
    this.#servedStartMs = Date.now() - ms;
    const fastest = this.#fastest.getOrInsertComputed(replica, () => new FastestCall());
    const fastestMs = fastest.add(ms, expectedMs);
    const commitMs = trips ? Math.min(fastestMs - trips.leaderMs, trips.farthestMs) : 0;
    this.#waitedMs = waitedMs + (commitMs > longCommitMs ? commitMs : 0);
    this.#queueShare = queueShareAt(work);
    this.#baseMs =
      fastestMs + (1 - this.#queueShare) * Math.max(0, ms / (1 + jitterShare) - fastestMs);
    const ownMs = this.#waitedMs + extraCalls * maxCallMs;
    this.#adapt(Math.max(0, ms - this.#usualMs - ownMs), requests);
  }

  noteScan(cost: number): void {
    this.#scanCost = 0.75 * (this.#scanCost ?? cost) + 0.25 * cost;
  }

  /** Records that a batch has had to search for the leader. */
  noteFailover(): void {
    this.#settlesUntilMs = Date.now() + settlingMs;
    this.#recoversUntilMs = Date.now() + recoveryMs;
  }

  /** Records a call that the platform has refused. */
  noteOverload(requests: number): void {
    this.#queueShare = 1;
    this.#lastDelayMs = maxIntervalMs;
    this.#adapt(maxIntervalMs, requests);
  }

  get #isSettling(): boolean {
    return Date.now() < this.#settlesUntilMs;
  }

  /** The longest duration of a call that shows no queueing delay. */
  get #usualMs(): number {
    return (1 + jitterShare) * this.#baseMs;
  }

  #adapt(delayMs: number, requests: number): void {
    this.#adaptedMs = Date.now();
    // One slow call can be a lost packet or a cold start.
    this.#delayMs = Math.min(delayMs, this.#lastDelayMs);
    this.#lastDelayMs = delayMs;
    if (this.#isSettling && delayMs >= targetDelayMs) return;
    if (this.#delayMs >= targetDelayMs) this.#congestedUntilMs = Date.now() + congestedMs;
    // Only expensive requests fill a larger batch. If all batchers doubled those at once, the queue would overflow.
    const growth = this.#batchLimit < maxBatch.requests ? 2 : 1.2;
    const factor = delayMs === 0 ? growth : Math.max(0.6, 1 + (1 - delayMs / targetDelayMs) / 3);
    // A limit far above the batches so far would let all batchers flood the replica at the start of a burst.
    const limit = factor * Math.min(this.#batchLimit, 1.5 * requests);
    const minLimit = (this.#isSettling ? 2 : 1) * this.#minBatchRequests;
    this.#batchLimit = Math.min(Math.max(limit, minLimit), this.#maxBatchRequests);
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
