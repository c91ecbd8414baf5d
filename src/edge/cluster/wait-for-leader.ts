import type { ReplicaStatus } from "../../protocol/management.ts";
import type { Deadline } from "../../base/deadline.ts";
import {
  hasAnyResponse,
  type MemberWithStatus,
  newestLeader,
  noLeaderAmong,
} from "../../base/statuses.ts";
import type { Group } from "../../routing/group.ts";

/** The longest pause between two polls, in ms. */
const maxBackoffMs = 100;

/**
 * Fetches the status of all members until one of them leads. The calls wake a quiescent group, which may have
 * to elect its leader first.
 *
 * @throws Problem if there is no leader by the deadline, or no replica responds.
 */
export async function waitForLeader(
  group: Group,
  statusMs: number,
  deadline: Deadline,
): Promise<{ readonly leader: ReplicaStatus; readonly members: readonly MemberWithStatus[] }> {
  let members: readonly MemberWithStatus[] = [];
  for await (const n of deadline.attempts(maxBackoffMs)) {
    // A leader check makes the followers replace a dead leader before their election timeout.
    const isLeaderMissing = n > 0 && members.some(({ status }) => status === null);
    const ask = isLeaderMissing ? "checkLeader" : "wake";
    members = await group.members(statusMs, { ask, needed: "leader", mustExist: true });
    const leader = newestLeader(members);
    if (leader !== null) return { leader, members };
    if (!hasAnyResponse(members) || !group.canRun) break;
  }
  throw noLeaderAmong(members);
}

/**
 * Polls a replica until it leads in a term after `term`. Returns null if it does not by the
 * deadline.
 */
export async function waitForLeadership(
  group: Group,
  id: string,
  term: number,
  deadline: Deadline,
): Promise<ReplicaStatus | null> {
  for await (const _ of deadline.attempts(maxBackoffMs)) {
    // A leader check makes the replica act on its deadlines even if its alarm is late.
    const status = await group.checkLeader(id, deadline).catch(() => null);
    const isLeader = status?.type === "status" && status.role === "leader";
    if (isLeader && status.term > term) return status;
    if (!group.canRun) break;
  }
  return null;
}
