import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import type { ReplicaStatus } from "../../protocol/management.ts";

/** Names the members that the leader finds degraded. A member that does not respond is a missing copy instead. */
export function warnAboutDegraded(
  leader: ReplicaStatus | null,
  statuses: readonly ReplicaStatus[],
): ClusterWarning[] {
  return statuses
    .filter(({ id }) => leader?.degraded?.includes(id))
    .map(({ id, region }) => ({
      code: "degraded_replica",
      replicas: [id],
      detail: `replica ${id} in ${region} is degraded: recent calls to it were late or failed; replace it if that lasts`,
    }));
}
