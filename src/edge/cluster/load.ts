/** Sums up the load that the replicas of a namespace report, and warns before it reaches a limit. */
import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import { dedupWindowSize } from "../../kv/dedup/dedup-window.ts";
import { fixedLimits, idempotencyTtlMs } from "../../kv/dedup/idempotency.ts";
import type { ReplicaLoad } from "../../protocol/load.ts";
import type { ReplicaStatus } from "../../protocol/management.ts";

type Statuses = readonly Pick<ReplicaStatus, "id" | "load">[];
type Rate = Exclude<keyof ReplicaLoad, "batchers" | "idempotencyWindowSeconds">;

/**
 * The rates from which the status warns, as docs/monitoring/alerts.yml does. Each is 80 % of a limit: a slow object takes 200
 * calls a second, and a namespace about 10,000 requests or 3,000 writes. The calls of batchers need no warning, because
 * batchers slow down by themselves.
 */
const highRates = { directCalls: 160, requests: 8000, writes: 2400 } as const;

/** A memory for a fixed number of writes, which lasts the shorter the more writes arrive. */
interface WriteWindow {
  readonly name: "retry" | "watch" | "idempotency";
  /** The number of writes that it holds unless the replica reports its time, and the rate of those writes. */
  readonly size: number;
  readonly rate: Rate;
  /** The time that applications rely on. docs/monitoring/alerts.yml has the same times. */
  readonly neededSeconds: number;
  /** Describes the consequence and the remedy, given the time that the window lasts. */
  readonly explain: (time: string) => string;
}

const spreadKeys = "spread the keys over several namespaces";

const writeWindows: readonly WriteWindow[] = [
  {
    name: "retry",
    size: dedupWindowSize,
    rate: "writesPerSecond",
    neededSeconds: 10,
    explain: (time) =>
      `a retry is recognised for only ${time}, but the client retries for 10 s, and then gets outcome_unknown; ${spreadKeys}`,
  },
  {
    name: "watch",
    size: dedupWindowSize,
    rate: "writesPerSecond",
    // The client notices a silent connection after 25 s, and pauses for up to 5 s before it reconnects.
    neededSeconds: 30,
    explain: (time) =>
      `a watch can resume for only ${time}, but the client can need 30 s to reconnect; list the keys again after the error compacted, or ${spreadKeys}`,
  },
  {
    name: "idempotency",
    size: fixedLimits.count,
    rate: "idempotentWritesPerSecond",
    neededSeconds: idempotencyTtlMs / 1000,
    explain: (time) =>
      `the result of an idempotency key is kept for only ${time} instead of 24 hours, and a later retry fails with result_forgotten; send idempotency keys only with writes that need them, or ${spreadKeys}`,
  },
];

/** Counts the batchers that call any replica, by region. Returns null if no replica reports its load. */
export function countBatchers(statuses: Statuses): Readonly<Record<string, number>> | null {
  if (statuses.every(({ load }) => load === undefined)) return null;
  const ids = new Set(statuses.flatMap(({ load }) => load?.batchers ?? []));
  const byRegion = Map.groupBy([...ids].toSorted(), (id) => id.replace(/^batcher-|-\d+$/g, ""));
  return Object.fromEntries(Array.from(byRegion, ([region, { length }]) => [region, length]));
}

interface MeasuredWindow extends WriteWindow {
  readonly seconds: number;
  /** The replica that gets the most writes, and their rate. */
  readonly replica: string;
  readonly perSecond: number;
}

/** Returns how long each window lasts at the present rate of writes. Leaves out a window that gets no writes. */
export const measureWindows = (statuses: Statuses): readonly MeasuredWindow[] =>
  writeWindows.flatMap((window) => {
    const { replica, perSecond } = findHighest(statuses, window.rate);
    if (perSecond === 0) return [];
    const { load } = statuses.find(({ id }) => id === replica)!;
    const reported = window.name === "idempotency" ? load?.idempotencyWindowSeconds : undefined;
    const seconds = reported ?? Math.floor(window.size / perSecond);
    return [{ ...window, replica, perSecond, seconds }];
  });

export const warnAboutLoad = (statuses: Statuses): readonly ClusterWarning[] => [
  ...warnAboutDirectCalls(statuses),
  ...warnAboutCapacity(statuses),
  ...warnAboutWindows(statuses),
];

const warnAboutDirectCalls = (statuses: Statuses): readonly ClusterWarning[] =>
  statuses.flatMap(({ id, load }) => {
    const calls = load?.directCallsPerSecond ?? 0;
    if (calls < highRates.directCalls) return [];
    const detail =
      `replica ${id} gets ${calls} calls a second that bypass the batchers, and an object takes 200 to 1,000; ` +
      `set BATCHERS to on, send fewer lists and lock requests, or ${spreadKeys}`;
    return [{ code: "many_direct_calls", replicas: [id], detail }];
  });

function warnAboutCapacity(statuses: Statuses): readonly ClusterWarning[] {
  const requests = findHighest(statuses, "requestsPerSecond");
  const writes = findHighest(statuses, "writesPerSecond");
  const warn = (replica: string, text: string): readonly ClusterWarning[] => [
    { code: "near_capacity", replicas: [replica], detail: `replica ${replica} gets ${text}` },
  ];
  if (writes.perSecond >= highRates.writes) {
    return warn(
      writes.replica,
      `${writes.perSecond} writes a second, and a namespace takes about 3,000; ${spreadKeys}`,
    );
  }
  if (requests.perSecond < highRates.requests) return [];
  return warn(
    requests.replica,
    `${requests.perSecond} requests a second, and a namespace takes about 10,000; cache reads with consistency=bounded, or ${spreadKeys}`,
  );
}

const warnAboutWindows = (statuses: Statuses): readonly ClusterWarning[] =>
  measureWindows(statuses)
    .filter(({ seconds, neededSeconds }) => seconds < neededSeconds)
    .map(({ name, rate, replica, perSecond, seconds, explain }) => {
      const writes = rate === "writesPerSecond" ? "writes" : "writes with an idempotency key";
      return {
        code: `short_${name}_window`,
        replicas: [replica],
        detail: `at ${perSecond} ${writes} a second, ${explain(formatSeconds(seconds))}`,
      };
    });

/** Rates are not added up, because a write that a follower redirects counts at the leader too. */
function findHighest(
  statuses: Statuses,
  rate: Rate,
): Pick<MeasuredWindow, "replica" | "perSecond"> {
  let highest = { replica: "", perSecond: 0 };
  for (const { id, load } of statuses) {
    const perSecond = load?.[rate] ?? 0;
    if (perSecond > highest.perSecond) highest = { replica: id, perSecond };
  }
  return highest;
}

function formatSeconds(seconds: number): string {
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} minutes`;
  return `${Math.floor(seconds / 3600)} hours`;
}
