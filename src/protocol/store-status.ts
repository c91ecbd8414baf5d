/** The response of `GET /v1/status`, which the Worker, the CLI and the dashboard share. */
import type { MemberStatus } from "./management.ts";

/** The reasons why a namespace needs attention, with a label for each. The worst reason is first. */
export const attentionReasons = {
  no_majority: "no majority",
  no_leader: "no leader",
  damaged_replica: "damaged storage",
  diverged: "a replica has diverged",
  not_found: "listed without data",
  unknown: "could not be checked",
  no_tolerance: "survives no further failure",
  missing_copy: "a copy is missing",
  degraded_replica: "a replica is degraded",
  nearly_full: "nearly full",
  high_load: "near its load limit",
  old_backup: "old backup",
} as const;

export type AttentionReason = keyof typeof attentionReasons;

export const reasonsWorstFirst = Object.keys(attentionReasons) as readonly AttentionReason[];

export interface Attention {
  readonly reason: AttentionReason;
  readonly detail: string;
}

/** A number is null if it is unknown. */
export interface NamespaceStatus {
  readonly name: string;
  /** Unix time in seconds. */
  readonly created: number | null;
  /** Counted only with `count=true`, up to 100,000. Includes expired keys that are not removed yet. */
  readonly keys: number | null;
  /** False if `keys` is null, or if the count has stopped at its limit. */
  readonly keys_complete: boolean;
  /** The storage of the largest replica. */
  readonly bytes: number | null;
  /** The size above which the namespace rejects writes that add data. */
  readonly max_bytes: number | null;
  /** The rate at the busiest replica. */
  readonly requests_per_second: number | null;
  /** True if the namespace is idle, and its replicas have stopped their heartbeats. */
  readonly asleep: boolean;
  /** Empty if no replica has named the members. */
  readonly replicas: readonly (MemberStatus & {
    readonly reachable: boolean;
    /** Present if the replica responds, but has no current copy or is degraded. */
    readonly lagging?: true;
    /** Present if the replica may be in another region than `region`. */
    readonly region_uncertain?: true;
  })[];
  /** The reasons why the namespace needs attention, the worst first. Empty if it is healthy. */
  readonly attention: readonly Attention[];
  /** Only with `deleted=true`: true if the replicas report that the namespace is deleted. */
  readonly deleted?: boolean;
  /** Only with `deleted=true`: the removed replicas that may still have data. */
  readonly removed?: readonly RemovedReplica[];
}

export const isFull = ({ bytes, max_bytes }: NamespaceStatus): boolean =>
  (bytes ?? 0) >= (max_bytes ?? Infinity);

export const doWritesFail = (status: NamespaceStatus): boolean =>
  isFull(status) ||
  status.attention.some(({ reason }) => reason === "no_majority" || reason === "no_leader");

/** A removed replica that has not deleted its data, or has not confirmed that. */
export interface RemovedReplica {
  readonly id: string;
  /** Null if the replica does not respond. */
  readonly region: string | null;
}

export interface StatusPage {
  /** In the order of their names. */
  readonly namespaces: readonly NamespaceStatus[];
  /** The registry of namespaces. Only the first page has it, and only for a client that may monitor it. */
  readonly registry: NamespaceStatus | null;
  /** False if the registry had no leader, so that the newest namespaces may be missing from the page. */
  readonly list_confirmed: boolean;
  /** True on the last page. */
  readonly list_complete: boolean;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  readonly cursor: string | null;
}
