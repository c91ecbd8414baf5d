/** The response of `GET /v1/ns/{ns}/cluster`, which the Worker, the CLI, the dashboard and the local cluster share. */
import type { ReplicaLoad } from "./load.ts";
import type { MemberStatus, UsageCounts } from "./management.ts";

export interface ClusterStatus {
  readonly namespace: string;
  /** The release of quorumkv in the Worker that has responded, like `1.2.3`. */
  readonly release: string;
  /** The id of the leader; null without one. While the namespace sleeps, the replica that leads again when it wakes. */
  readonly leader: string | null;
  /** The leader's Raft term, which rises with each election; null without a leader. */
  readonly term: number | null;
  /** True if the namespace is idle, and its replicas have stopped their heartbeats. */
  readonly asleep: boolean;
  readonly replicas: readonly ClusterReplica[];
  /** The number of batchers in use, by region; null if no replica reports its load. */
  readonly batchers: Readonly<Record<string, number>> | null;
  /** The risks that the store has found. Usually empty. */
  readonly warnings: readonly ClusterWarning[];
}

/** A member of the group. The fields from `term` to `load` are null if it does not respond. */
export interface ClusterReplica {
  readonly id: string;
  readonly region: string;
  /** Present if the replica may be in another region than `region`. */
  readonly regionUncertain?: true;
  /** False if the replica does not respond within 1.5 s. */
  readonly reachable: boolean;
  /** The release of quorumkv that the replica runs. Left out if `role` is null or `none`. */
  readonly release?: string;
  /** The membership of the replica: a voter, a learner that still catches up, or a member that is being removed. Null if no replica responds. */
  readonly membership: MemberStatus["role"] | null;
  /** `leader`, `follower`, `preCandidate` or `candidate`; `none` if the replica has no data of the namespace; null if it does not respond. */
  readonly role: string | null;
  /** The replica's Raft term. */
  readonly term: number | null;
  /** The id of the leader that the replica knows of. */
  readonly leader: string | null;
  /** The last committed log entry that the replica knows of. */
  readonly commitIndex: number | null;
  /** The last log entry that the replica has applied. */
  readonly lastApplied: number | null;
  /** The oldest entry in the log; `lastLogIndex` + 1 if the log is empty. */
  readonly firstLogIndex: number | null;
  readonly lastLogIndex: number | null;
  /** The approximate size of the log in storage. */
  readonly logBytes: number | null;
  readonly storageBytes: number | null;
  /** The estimated part of `storageBytes` that is history. Left out without a history. */
  readonly historyBytes?: number;
  /** The size above which the replica rejects writes that add data. */
  readonly maxStorageBytes: number | null;
  readonly revision: number | null;
  /** Equal on all replicas with the same `lastApplied`, unless one has diverged. */
  readonly stateHash: string | null;
  /** True if the replica's state has diverged from that of the others. */
  readonly diverged: boolean | null;
  /** Present if the replica has found its storage damaged: the cause. Its `role` is then `none`. */
  readonly damage?: string;
  /** The operations of the replica since its last start. */
  readonly counts: UsageCounts | null;
  /** The replica's rates, as averages over about five seconds. */
  readonly load: ReplicaLoad | null;
  /** The members that the replica has timed as a leader since its last start. Left out if it does not respond. */
  readonly roundTrips?: readonly RoundTrip[];
  /** Present if a call to the replica has failed in the last minute. `time` is Unix time. */
  readonly lastError?: { readonly message: string; readonly time: number };
}

export interface RoundTrip {
  /** The id of the other member. */
  readonly to: string;
  /** The shortest round trip of a heartbeat. A few ms mean that both replicas are in the same location. */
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
  /** Explains the risk, for people. */
  readonly detail: string;
}
