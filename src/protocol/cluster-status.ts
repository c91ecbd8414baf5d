/**
 * The response of `GET /v1/ns/{ns}/cluster`, which the Worker, the CLI, the dashboard and the local cluster share.
 * docs/reference/administration.md describes its main fields.
 */
import type { ReplicaLoad } from "./load.ts";
import type { MemberStatus, UsageCounts } from "./management.ts";

export interface ClusterStatus {
  readonly namespace: string;
  /** The release of quorumkv in the Worker that has responded, like `1.2.3`. */
  readonly release: string;
  /** While the namespace sleeps, the replica that leads again when it wakes. */
  readonly leader: string | null;
  readonly term: number | null;
  readonly asleep: boolean;
  readonly replicas: readonly ClusterReplica[];
  /** The number of batchers in use, by region; null if no replica reports its load. */
  readonly batchers: Readonly<Record<string, number>> | null;
  readonly warnings: readonly ClusterWarning[];
}

/** A member of the group. The fields from `term` to `load` are null if it does not respond. */
export interface ClusterReplica {
  readonly id: string;
  readonly region: string;
  readonly regionUncertain?: true;
  readonly reachable: boolean;
  /** The release of quorumkv that the replica runs. Left out if `role` is null or `none`. */
  readonly release?: string;
  /** Null if no replica responds. */
  readonly membership: MemberStatus["role"] | null;
  /** Null if the replica does not respond; `none` if it has no data of the namespace. */
  readonly role: string | null;
  readonly term: number | null;
  readonly leader: string | null;
  readonly commitIndex: number | null;
  readonly lastApplied: number | null;
  readonly firstLogIndex: number | null;
  readonly lastLogIndex: number | null;
  readonly logBytes: number | null;
  readonly storageBytes: number | null;
  /** The estimated part of `storageBytes` that is history. Left out without a history. */
  readonly historyBytes?: number;
  readonly maxStorageBytes: number | null;
  readonly revision: number | null;
  readonly stateHash: string | null;
  readonly diverged: boolean | null;
  /** Present if the replica has found its storage damaged: the cause. Its `role` is then `none`. */
  readonly damage?: string;
  /** The operations of the replica since its last start. */
  readonly counts: UsageCounts | null;
  readonly load: ReplicaLoad | null;
  /** The members that the replica has timed as a leader since its last start. Left out if it does not respond. */
  readonly roundTrips?: readonly RoundTrip[];
  /** Present if a call to the replica has failed in the last minute. `time` is Unix time. */
  readonly lastError?: { readonly message: string; readonly time: number };
}

export interface RoundTrip {
  readonly to: string;
  readonly shortestMs: number;
  /** The usual time between the regions of both replicas; null if one has no location hint. */
  readonly expectedMs: number | null;
}

export interface ClusterWarning {
  readonly code:
    | "damaged_replica"
    | "different_states"
    | "missing_copy"
    | "removal_pending"
    | "degraded_replica"
    | "overlapping_regions"
    | "many_direct_calls"
    | "near_capacity"
    | "nearly_full"
    | `short_${"retry" | "watch" | "idempotency"}_window`;
  /** The ids of the replicas that it is about. */
  readonly replicas: readonly string[];
  readonly detail: string;
}
