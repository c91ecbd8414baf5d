import type { ReplicaStatus, StatusResult } from "../../protocol/management.ts";
import { type MemberWithStatus, newestLeader } from "../../base/statuses.ts";
import type { Group } from "../../routing/group.ts";
import type { Deadline } from "../../base/deadline.ts";

export interface GroupStatus {
  readonly members: readonly MemberWithStatus[];
  readonly leader: ReplicaStatus | null;
  /** True if no replica takes part in the group. `leader` is then the one that leads again when it wakes. */
  readonly isAsleep: boolean;
}

/**
 * Fetches the status of a group. One that sleeps is woken only if it has something to do, such as to replace a
 * lost leader or to bring a replica up to date.
 */
export async function fetchGroupStatus(group: Group, timeoutMs: number): Promise<GroupStatus> {
  const asleep = new Set<string>();
  const describe = async (id: string, deadline: Deadline): Promise<StatusResult> => {
    const { status, metrics } = await group.status(id, deadline);
    if (status.type === "status" && metrics.isAsleep) asleep.add(id);
    return status;
  };
  const options = { needed: "leader", mustExist: true } as const;
  const members = await group.members(timeoutMs, { ...options, ask: describe });
  if (asleep.size === 0) return awakeStatus(members);
  const areAllAsleep = statusesOf(members).every(({ id }) => asleep.has(id));
  const leader = areAllAsleep ? findRestingLeader(members) : null;
  if (leader === null) return awakeStatus(await group.members(timeoutMs, options));
  return { members: members.map((each) => restAround(leader.id, each)), leader, isAsleep: true };
}

/** A replica that was replaced as the leader, and has not noticed yet, counts as a follower. */
function awakeStatus(found: readonly MemberWithStatus[]): GroupStatus {
  const leader = newestLeader(found);
  const members = found.map(({ member, status }): MemberWithStatus => {
    if (status?.type !== "status" || status.role !== "leader" || status === leader)
      return { member, status };
    return { member, status: { ...status, role: "follower", leader: leader?.id ?? null } };
  });
  return { members, leader, isAsleep: false };
}

/**
 * Finds the replica that leads a sleeping group again when it wakes: the one that has won the last election, and so
 * campaigns first. Returns null if it does not respond, or if the group has something to do.
 */
export function findRestingLeader(members: readonly MemberWithStatus[]): ReplicaStatus | null {
  const statuses = statusesOf(members);
  const [first] = statuses;
  const newestTerm = Math.max(...statuses.map(({ term }) => term));
  const elected = statuses.filter(({ id, term, vote }) => vote === id && term === newestTerm);
  const leader = elected.find(({ role }) => role === "leader") ?? elected[0];
  const isAtRest = statuses.every(
    (each) =>
      !each.diverged &&
      each.lastLogIndex === first!.lastLogIndex &&
      each.lastLogTerm === first!.lastLogTerm &&
      each.lastApplied === each.lastLogIndex &&
      each.stateHash === first!.stateHash &&
      each.members.every(({ role }) => role === "voter"),
  );
  const hasQuorum = statuses.length > members.length / 2;
  const isClear = elected.length === 1 || leader?.role === "leader";
  return isAtRest && hasQuorum && isClear ? leader! : null;
}

/** A replica that was evicted from memory does not know its role until it wakes. */
function restAround(leader: string, { member, status }: MemberWithStatus): MemberWithStatus {
  if (status?.type !== "status") return { member, status };
  return {
    member,
    status: { ...status, role: member.id === leader ? "leader" : "follower", leader },
  };
}

/** The statuses of the members that have responded with one. */
export const statusesOf = (members: readonly MemberWithStatus[]): readonly ReplicaStatus[] =>
  members.flatMap(({ status }) => (status?.type === "status" ? [status] : []));
