import type { UsageCounts } from "./management.ts";

/**
 * The upper bounds of the buckets of a histogram, in ms. The last bucket, for all longer times, has
 * none.
 */
export const bucketBoundsMs = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000] as const;

/**
 * Durations: their sum in ms, and then the number in each bucket. Plain numbers, because they are
 * sent and added often.
 */
export type Histogram = readonly number[];
export type MutableHistogram = number[];

export const histogramLength = 1 + bucketBoundsMs.length + 1;

export const createHistogram = (): MutableHistogram => new Array<number>(histogramLength).fill(0);

export function recordDuration(histogram: MutableHistogram, ms: number): void {
  let bucket = 0;
  while (bucket < bucketBoundsMs.length && ms > bucketBoundsMs[bucket]!) bucket++;
  histogram[0]! += ms;
  histogram[1 + bucket]! += 1;
}

export function addHistogram(sum: MutableHistogram, added: Histogram): void {
  for (let i = 0; i < histogramLength; i++) sum[i]! += added[i]!;
}

/**
 * Client requests by kind. The kind consists of the method, the route, the status and the outcome,
 * separated by spaces.
 */
export type RequestCounts = readonly (readonly [kind: string, durations: Histogram])[];

/** Replaces POST in the kind of a read-only transaction. */
export const txnReadMethod = "QUERY";

/** Successful requests of the clients in a region. */
export type ClientCounts = readonly [
  writes: number,
  /** Linearizable reads. */
  reads: number,
  /** Reads at other consistency levels, which the nearest replica serves. */
  nearReads: number,
];

/** Successful requests by the region of the client, without clients whose region is unknown. */
export type CountsByRegion = readonly (readonly [region: string, counts: ClientCounts])[];
export type MutableCountsByRegion = Map<string, [number, number, number]>;

/** @param weight the factor by which the added requests count. */
export function addClients(
  sums: MutableCountsByRegion,
  added: Iterable<readonly [region: string, counts: ClientCounts]>,
  weight = 1,
): void {
  for (const [region, [writes, reads, nearReads]] of added) {
    const sum = sums.get(region) ?? [0, 0, 0];
    sums.set(region, [
      sum[0] + weight * writes,
      sum[1] + weight * reads,
      sum[2] + weight * nearReads,
    ]);
  }
}

/**
 * The requests that an edge has served since its last report. It attaches the report to a batch
 * that it sends anyway.
 */
export interface EdgeMetrics {
  /**
   * The unique id of the report. A report whose response was lost is sent again, and a replica
   * counts it only once.
   */
  readonly id: string;
  readonly requests: RequestCounts;
  /** The successful requests by region. Left out if there are none. */
  readonly clients?: CountsByRegion;
  /** Left out if there were no bounded reads. */
  readonly cache?: CacheCounts;
}

/** The bounded reads that edges have served from their memory, and those for which they have asked a replica. */
export type CacheCounts = readonly [hits: number, misses: number];

export interface ReplicaDamage {
  readonly id: string;
  readonly cause: string;
}

/**
 * The measurements of a replica besides its status. Counters begin at 0 when the object moves to
 * another isolate.
 */
export interface ReplicaMetrics {
  /** True if the replica takes no part in its group until a write or another event wakes it. */
  readonly isAsleep: boolean;
  /** True if the replica sets its alarms later than needed, since there were too many. */
  readonly isThrottled: boolean;
  /** Open watches by type. */
  readonly watches: Readonly<Record<"stream" | "poll" | "socket", number>>;
  /** Writes, reads and membership changes that wait for the group. */
  readonly pendingRequests: number;
  readonly leaderChanges: number;
  readonly divergences: number;
  /** The peers that have reported damaged storage within the last hour. Left out if there are none. */
  readonly damagedPeers?: readonly ReplicaDamage[];
  /** The times from the proposal of a log entry until the leader has applied it. */
  readonly commits: Histogram;
  readonly usage: UsageCounts;
  /** The sums of all reports of edges to this replica. */
  readonly requests: RequestCounts;
  /** The sums of all reports of edges to this replica. */
  readonly cache?: CacheCounts;
  /** The successful requests of the last days by region. Later days weigh more. */
  readonly clients?: CountsByRegion;
  /**
   * When the replica was added to its group, as Unix time in ms. Left out by the members with which the group was
   * bootstrapped.
   */
  readonly joinedMs?: number;
}
