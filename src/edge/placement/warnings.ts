import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import type { Member } from "../../raft/types.ts";
import { type MemberWithStatus, votersOrThrow } from "../../base/statuses.ts";
import { findOverlaps } from "./overlap.ts";
import { findOffReason } from "./summary.ts";
import type { Group } from "../../routing/group.ts";

/** Warns about each voter that can be in the same region as voters with other location hints. */
export function warnAboutOverlaps(
  group: Group,
  members: readonly MemberWithStatus[],
): readonly ClusterWarning[] {
  // Only a replica knows the actual regions.
  if (!members.some(({ status }) => status?.type === "status")) return [];
  const voters = votersOrThrow(members);
  const canOptimize = findOffReason(group, members) === null;
  return findOverlaps(voters).map(({ member, others }) => {
    const remedy = canOptimize
      ? `optimize -n ${group.namespace}`
      : `add -n ${group.namespace} --replaces ${member.id} --region REGION`;
    return {
      code: "overlapping_regions",
      replicas: [member, ...others].map(({ id }) => id),
      detail:
        `${nameReplica(member)} and ${others.map(nameReplica).join(" or ")} can be in the same region ` +
        `and fail together; run \`quorumkv cluster ${remedy}\``,
    };
  });
}

const nameReplica = ({ id, region }: Member): string => `replica ${id} (${region})`;
