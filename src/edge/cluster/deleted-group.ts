/** A deleted namespace keeps its group, whose members an operator may have to change. */
import type { ReplicaStatus } from "../../protocol/management.ts";
import type { Deadline } from "../../base/deadline.ts";
import { waitForLeader } from "./wait-for-leader.ts";
import {
  type MemberWithStatus,
  type Needed,
  newestLeader,
  newestLeaderOrThrow,
} from "../../base/statuses.ts";
import { namespaceNotFound } from "../../base/result.ts";
import type { Group } from "../../routing/group.ts";

/** The longest pause between two polls, in ms. */
const maxBackoffMs = 100;

/** Like `Group.isNotFoundIn`, but false for a deleted namespace if `mayBeDeleted` is true. */
export const isGroupMissing = (
  group: Group,
  members: readonly MemberWithStatus[],
  mayBeDeleted: boolean,
): boolean =>
  group.isNotFoundIn(members) && !(mayBeDeleted && group.existenceIn(members) === "deleted");

/** Fetches the status of all members. Throws a Problem if the group is missing. */
export async function fetchGroupMembers(
  group: Group,
  timeoutMs: number,
  mayBeDeleted: boolean,
  needed: Needed = "all",
): Promise<readonly MemberWithStatus[]> {
  const members = await group.members(timeoutMs, { needed });
  if (isGroupMissing(group, members, mayBeDeleted)) throw namespaceNotFound(group.namespace);
  return members;
}

/** Returns the status of the leader. Throws a Problem if the group is missing, or has no leader by the deadline. */
export async function waitForGroupLeader(
  group: Group,
  statusMs: number,
  deadline: Deadline,
  mayBeDeleted: boolean,
): Promise<ReplicaStatus> {
  if (!mayBeDeleted) return (await waitForLeader(group, statusMs, deadline)).leader;
  let members: readonly MemberWithStatus[] = [];
  for await (const _ of deadline.attempts(maxBackoffMs)) {
    members = await fetchGroupMembers(group, statusMs, true, "leader");
    if (newestLeader(members) !== null || !group.canRun) break;
  }
  return newestLeaderOrThrow(members);
}
