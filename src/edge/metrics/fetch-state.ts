import type { Deadline } from "../../base/deadline.ts";
import { damageIn } from "../cluster/damaged-replicas.ts";
import { isGroupMissing } from "../cluster/deleted-group.ts";
import { describeMembers } from "../cluster/describe-members.ts";
import { findUnfinishedCopies } from "../cluster/missing-copies.ts";
import { newestLeader } from "../../base/statuses.ts";
import type { NamespaceState } from "./state.ts";
import type { Group } from "../../routing/group.ts";

/**
 * Asks all replicas of a namespace for their metrics, without waking them.
 *
 * @param mayBeDeleted true if the group of a deleted namespace counts as existing.
 */
export async function fetchNamespaceState(
  group: Group,
  deadline: Deadline,
  mayBeDeleted = false,
): Promise<Omit<NamespaceState, "lastBackup">> {
  const members = await describeMembers(group, deadline);
  const isReachable = members.some(({ status }) => status !== null);
  const exists = isReachable ? !isGroupMissing(group, members, mayBeDeleted) : null;
  const replicas = members.map(({ member, status, metrics }) => ({
    member,
    status: status?.type === "status" ? status : null,
    metrics,
    isReachable: status !== null,
    damage: damageIn(status),
  }));
  const responding = replicas.filter(({ status }) => status !== null);
  const asleep = responding.filter((each) => each.metrics?.isAsleep === true);
  // One that is cut off from the others may campaign, and cannot wake them.
  const isAsleep = asleep.length > responding.length / 2;
  return {
    namespace: group.namespace,
    exists,
    isAsleep,
    unfinishedCopies: exists === true ? findUnfinishedCopies(members, isAsleep) : null,
    leader: newestLeader(members),
    replicas: exists === false ? [] : replicas,
  };
}
