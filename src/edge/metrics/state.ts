import type { Member } from "../../raft/types.ts";
import type { ReplicaStatus } from "../../protocol/management.ts";
import type { ReplicaMetrics } from "../../protocol/metrics.ts";
import type { UnfinishedCopies } from "../cluster/missing-copies.ts";

/** The state of a namespace, as a scrape finds it. */
export interface NamespaceState {
  readonly namespace: string;
  /** Null if no replica has responded. */
  readonly exists: boolean | null;
  /** True if most replicas that respond take no part in the group, so that there need not be a leader. */
  readonly isAsleep: boolean;
  readonly leader: ReplicaStatus | null;
  /** Null unless the namespace exists. */
  readonly unfinishedCopies: UnfinishedCopies | null;
  /** Null if the store makes no backups, or the newest one is unknown. */
  readonly lastBackup: LastBackup | null;
  /** Empty if the namespace does not exist. */
  readonly replicas: readonly ReplicaState[];
}

export interface ReplicaState {
  readonly member: Member;
  /** Null if the replica did not respond, or is no member yet. */
  readonly status: ReplicaStatus | null;
  /** Null if the replica did not respond. */
  readonly metrics: ReplicaMetrics | null;
  readonly isReachable: boolean;
  /** The cause, if the replica has found its storage damaged. */
  readonly damage?: string | undefined;
}

/** Both are 0 before the first backup. */
export interface LastBackup {
  readonly createdMs: number;
  readonly revision: number;
}
