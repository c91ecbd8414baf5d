/**
 * Says by when a leader must have responded to a call. After that, the call is _late_, and next-attempt.ts decides what follows.
 * This file has no I/O and no clock. All times are in ms, and count from the moment at which the call was sent.
 */

/** Cold starts vary, so a write may take this much longer than the cold start of a follower suggests. */
const startMarginMs = 100;

/** An edge that does not know its region allows this time for its round trip to the leader. */
const unknownTripMs = 250;

/**
 * Shares of `contactTimeoutMs`, which is 500 ms by default. A leader in memory gets at least `usual`, or `first` for the first write
 * after a pause, which finds its caches empty. A leader that may be evicted gets `cold` beyond its round trip.
 */
export const lateShares = { usual: 0.5, first: 0.8, cold: 0.7, max: 1.5 } as const;

export interface CallFacts {
  readonly contactTimeoutMs: number;
  /** True if earlier calls have found the leader unreachable. */
  readonly isUnreachable: boolean;
  /** The round trip from the edge to the leader; null if the edge does not know its region. */
  readonly tripMs: number | null;
  /** That trip, and the leader's round trip to a majority. */
  readonly writeMs: number;
  /** The time that the isolate's recent writes suggest; null after a pause. */
  readonly learnedMs: number | null;
  /** 0, or the earlier time of a read or question to which the leader has not responded, and which has begun its cold start. */
  readonly calledMs: number;
  /** Null while the leader may be evicted. */
  readonly leader: Start | null;
  /** The followers that are known to be in memory. */
  readonly followers: readonly Start[];
}

/** The last cold start of a replica. A call that leaves after `readyMs` does not wait for it. */
export interface Start {
  readonly readyMs: number;
  readonly tookMs: number;
}

export interface ResponseTime {
  /** The time that the leader gets in any case. */
  readonly minWaitMs: number;
  /** The time from which the call is late. It is infinite until a follower has responded, since all replicas may start slowly. */
  readonly lateMs: number;
  /** The duration of the fastest cold start of a follower; infinite until one has responded. */
  readonly fastestStartMs: number;
}

export function timeResponse(facts: CallFacts): ResponseTime {
  const { contactTimeoutMs, tripMs, writeMs, learnedMs, calledMs, leader, followers } = facts;
  const minWaitMs = facts.isUnreachable
    ? 0
    : leader === null
      ? (tripMs ?? 0) + lateShares.cold * contactTimeoutMs
      : Math.max(1.5 * writeMs, learnedMs ?? lateShares.first * contactTimeoutMs);
  // A write needs the leader and a follower. A leader that has not responded should start as fast as that follower did.
  const readyMs = Math.min(
    ...followers.map((each) => Math.max(each.readyMs, leader?.readyMs ?? calledMs + each.tookMs)),
  );
  const marginMs = startMarginMs + (tripMs === null ? unknownTripMs : 0);
  const lateMs = Math.max(minWaitMs, readyMs + writeMs + marginMs);
  return { minWaitMs, lateMs, fastestStartMs: Math.min(...followers.map(({ tookMs }) => tookMs)) };
}
