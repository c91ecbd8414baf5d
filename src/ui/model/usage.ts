import {
  dollarsOf,
  gigabyteMonthDollars,
  maxTimeDollars,
  workerDollars,
} from "../../protocol/prices.ts";
import type { Sample } from "./metrics.ts";

/** The counters of a namespace at two times give its usage in between. */
export interface Interval {
  readonly startMs: number;
  readonly endMs: number;
  /** The increase of each counter. */
  readonly counters: readonly Sample[];
}

interface Reading {
  readonly counters: readonly Sample[];
  /** The requests of this page for metrics so far. Each replica counts them too. */
  readonly ownRequests: number;
}

/** The readings of `/metrics` that this page has made. The store itself keeps no time series. */
export interface UsageLog {
  readonly readMs: number;
  /** The last counters of each replica by its id, also if the replica no longer responds. */
  readonly replicas: ReadonlyMap<string, Reading>;
  readonly intervals: readonly Interval[];
}

/** The age at which an interval is dropped, in ms. */
const maxAgeMs = 3_600_000;

const received = "replica_received_requests_total";

const idOf = ({ name, labels }: Sample): string => name + JSON.stringify(labels);

export function addReading(
  log: UsageLog | null,
  samples: readonly Sample[],
  nowMs: number,
  ownRequests: number,
): UsageLog {
  const counters = samples.filter(({ name }) =>
    /_total$|^(request|txn_read)_duration.*_bucket$/.test(name),
  );
  const responding = [...Map.groupBy(counters, ({ labels }) => labels["replica"]!)].map(
    ([id, own]) => [id, { counters: own, ownRequests }] as const,
  );
  const replicas = new Map([...(log?.replicas ?? []), ...responding]);
  if (log === null) return { readMs: nowMs, replicas, intervals: [] };
  const increases = responding.flatMap(([id, after]) => {
    const before = log.replicas.get(id);
    // The first reading of a replica says nothing about this interval.
    return before === undefined ? [] : increaseOf(before, after);
  });
  const interval = { startMs: log.readMs, endMs: nowMs, counters: increases };
  const intervals = [...log.intervals, interval].filter(({ endMs }) => endMs > nowMs - maxAgeMs);
  return { readMs: nowMs, replicas, intervals };
}

/** Subtracts two readings of one replica, and the requests of this page between them. */
function increaseOf(first: Reading, second: Reading): Sample[] {
  const [before, after] = [first.counters, second.counters];
  const own = second.ownRequests - first.ownRequests;
  const present = new Map(after.map((sample) => [idOf(sample), sample.value]));
  const hasRestarted = before.some((sample) => (present.get(idOf(sample)) ?? 0) < sample.value);
  const old = new Map(hasRestarted ? [] : before.map((sample) => [idOf(sample), sample.value]));
  return after.flatMap((sample) => {
    const value =
      sample.value - (old.get(idOf(sample)) ?? 0) - (sample.name === received ? own : 0);
    return value > 0 ? [{ ...sample, value }] : [];
  });
}

export const operations = ["Reads", "Lists", "Writes", "Lock acquisitions", "Other"] as const;

export type Operation = (typeof operations)[number];

/** The operations whose duration is latency. An acquisition or a long poll waits as long as its client asks. */
export const timedOperations: readonly Operation[] = ["Reads", "Lists", "Writes"];

export const writeOperations: readonly Operation[] = ["Writes", "Lock acquisitions"];

/** Returns null for administration, which includes the status requests of this page. */
function operationOf({ labels: { method, route = "" } }: Sample): Operation | null {
  if (/^\/($|cluster|backups|compact|history)/.test(route)) return null;
  if (method === "POST" && route.startsWith("/locks")) return "Lock acquisitions";
  if (/^\/(watch|export|import)/.test(route)) return "Other";
  if (route.endsWith("/get")) return "Reads";
  if (method !== "GET" && method !== "HEAD") return method === "OPTIONS" ? "Other" : "Writes";
  return route.endsWith("/keys") ? "Lists" : "Reads";
}

/** A missing key, a held lock and a failed condition are results, not errors. */
const resultStatuses: ReadonlySet<number> = new Set([404, 409, 412]);

export interface Traffic {
  readonly requests: number;
  /** Responses with a status of 500 or more. */
  readonly failed: number;
  /** Responses with a status from 400 to 499 that is not a result. */
  readonly rejected: number;
  /** Responses with the status 412: the condition of a write has failed. */
  readonly conflicts: number;
  /** The number of requests that took at most each time, in ascending order. The last time is infinite. */
  readonly buckets: readonly (readonly [ms: number, count: number])[];
}

const sum = (samples: readonly Sample[]): number =>
  samples.reduce((total, { value }) => total + value, 0);

export function trafficOf(
  counters: readonly Sample[],
  wanted: readonly Operation[] = operations,
): Traffic {
  // The metrics of all requests show each transaction as a write, so the read-only ones move to the reads.
  const txnReadSign = Number(wanted.includes("Reads")) - Number(wanted.includes("Writes"));
  const named = (name: string, txnReadName: string): Sample[] =>
    counters.flatMap((each) => {
      if (each.name === txnReadName) return { ...each, value: txnReadSign * each.value };
      return each.name === name && wanted.includes(operationOf(each)!) ? each : [];
    });
  const requests = named("requests_total", "txn_reads_total");
  const durations = named("request_duration_seconds_bucket", "txn_read_duration_seconds_bucket");
  const withStatus = (isWanted: (status: number) => boolean): number =>
    sum(requests.filter(({ labels }) => isWanted(Number(labels["status"]))));
  const buckets = Map.groupBy(durations, ({ labels: { le } }) =>
    le === "+Inf" ? Infinity : Number(le) * 1000,
  );
  return {
    requests: sum(requests),
    failed: withStatus((status) => status >= 500),
    rejected: withStatus((status) => status >= 400 && status < 500 && !resultStatuses.has(status)),
    conflicts: withStatus((status) => status === 412),
    buckets: [...buckets].map(([ms, all]) => [ms, sum(all)] as const).sort(([a], [b]) => a - b),
  };
}

/** Returns the bucket bound within which this share of the requests had a response; null without requests. */
export function quantileMs({ buckets }: Traffic, share: number): number | null {
  const all = buckets.at(-1)?.[1] ?? 0;
  return all === 0 ? null : buckets.find(([, count]) => count >= share * all)![0];
}

/** `cache` if the namespace would gain from cached reads, and `misses` if it gains little from them. */
export type CacheAdvice = "cache" | "misses";

export interface CacheUsage {
  readonly cachedReads: number;
  readonly hits: number;
  readonly advice: CacheAdvice | null;
}

/** Fewer reads justify no advice: they cost little, and the first ones of an isolate always miss. */
const minReads = 1000;

/** A namespace is read mostly if it has this many uncached reads for each write. */
const readsPerWrite = 10;

export function cacheUsageOf(counters: readonly Sample[]): CacheUsage {
  const cached = counters.filter(({ name }) => name === "cache_reads_total");
  const cachedReads = sum(cached);
  const hits = sum(cached.filter(({ labels }) => labels["result"] === "hit"));
  const uncached = trafficOf(counters, ["Reads", "Lists"]).requests - cachedReads;
  const writes = trafficOf(counters, writeOperations).requests;
  const needsCache = uncached >= Math.max(minReads, cachedReads, readsPerWrite * writes);
  const hasFewHits = cachedReads >= minReads && hits < cachedReads / 2;
  return { cachedReads, hits, advice: needsCache ? "cache" : hasFewHits ? "misses" : null };
}

/** Dollars for 30 days. */
export interface Bill {
  /** An upper bound: the metrics do not show which requests came through a binding. */
  readonly worker: number;
  readonly operations: number;
  readonly storage: number;
}

const monthMs = 30 * 86_400_000;

/**
 * Extrapolates intervals to a month.
 *
 * @param bytes the size of each replica.
 */
export function estimateMonth(intervals: readonly Interval[], bytes: readonly number[]): Bill {
  const counters = intervals.flatMap((interval) => interval.counters);
  const periodMs = intervals.at(-1)!.endMs - intervals[0]!.startMs;
  /** Turns a count into millions a month, since prices are for a million. */
  const scale = monthMs / periodMs / 1e6;
  const count = (name: string): number =>
    sum(counters.filter((each) => each.name === `replica_${name}_total`));
  const { requests, rows, time } = dollarsOf({
    requests: count("received_requests"),
    peerRequests: count("sent_requests"),
    messages: count("received_messages"),
    rowsWritten: count("rows_written"),
    rowsRead: count("rows_read"),
    alarmsSet: count("alarms_set"),
    alarmsRung: count("alarms_fired"),
    alarmsTakenBack: 0,
    bytes: 0,
  });
  const activeTime = Math.min(time, maxTimeDollars((bytes.length * periodMs) / 1000));
  return {
    worker: scale * trafficOf(counters).requests * workerDollars,
    operations: scale * (requests + rows + activeTime),
    storage: (bytes.reduce((a, b) => a + b, 0) / 1e9) * gigabyteMonthDollars,
  };
}

/** Joins neighbours, so that a chart has at most `max` points. */
export function coarsen(intervals: readonly Interval[], max: number): Interval[] {
  const size = Math.ceil(intervals.length / max);
  return [...Map.groupBy(intervals, (_, i) => Math.floor(i / size)).values()].map((group) => ({
    startMs: group[0]!.startMs,
    endMs: group.at(-1)!.endMs,
    counters: group.flatMap(({ counters }) => counters),
  }));
}

/** Returns the end of an axis: a round number, of at least `value`, whose half is round too. */
export function axisEnd(value: number): number {
  const unit = 10 ** Math.floor(Math.log10(Math.max(1, value)));
  return unit * [1, 2, 4, 6, 8, 10].find((factor) => factor * unit >= value)!;
}
