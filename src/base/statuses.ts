/** Tells from the statuses of the members of a group who leads, and who votes. */
import type { Member } from "../raft/types.ts";
import { maxColdStartMs } from "../protocol/cold-starts.ts";
import type { MemberStatus, ReplicaStatus, StatusResult } from "../protocol/management.ts";
import { Problem } from "./problem.ts";
import { membersUnavailable } from "./result.ts";

/** A replica that does not return its status within this time, in ms, counts as unreachable. It may have to start. */
export const statusTimeoutMs = maxColdStartMs + 500;

/** A member of a group with its status; null if it did not respond in time. */
export interface MemberWithStatus {
  readonly member: Member;
  readonly status: StatusResult | null;
}

/**
 * The statuses that a caller needs. A majority that knows no group is enough only for a creation (docs/internals/edge-rules.md, B1).
 * `creation` is like `majority`, but asks no signpost about a missing namespace, because the registry gets asked next.
 * `leader` is like `all`, but also asks through relays while no leader has responded (F2).
 */
export type Needed = "all" | "leader" | "majority" | "creation";

/** The revision of the last deletion that a replica has applied; 0 without one. */
export const deletedAtOf = ({ status }: MemberWithStatus): number =>
  status?.type === "status" ? (status.deletedAt ?? 0) : 0;

/**
 * Returns the leader of the newest term, or null. A leader of an older term is deposed and has not
 * noticed yet, unless a majority still follows it.
 */
export function newestLeader(members: readonly MemberWithStatus[]): ReplicaStatus | null {
  const statuses = members.flatMap(({ status }) => (status?.type === "status" ? [status] : []));
  const newestTerm = Math.max(...statuses.map(({ term }) => term));
  const leaders = statuses.filter(({ role, diverged }) => role === "leader" && !diverged);
  const newest = leaders.find(({ term }) => term === newestTerm);
  return newest ?? leaders.find((each) => isFollowed(each, statuses)) ?? null;
}

/** True if a majority names a leader. A replica that this leader cannot reach may keep a newer term, and never win. */
export function isFollowed(
  { id, term, epoch, members, outgoing = [] }: ReplicaStatus,
  statuses: readonly ReplicaStatus[],
): boolean {
  const showsSuccessor = (each: ReplicaStatus): boolean =>
    each.epoch > epoch || (each.term > term && each.leader !== null);
  if (outgoing.length > 0 || statuses.some(showsSuccessor)) return false;
  const voters = members.filter(({ role }) => role === "voter").map((voter) => voter.id);
  const following = statuses.filter(
    (each) => voters.includes(each.id) && each.leader === id && each.term === term,
  );
  return following.length > voters.length / 2;
}

/** Like `newestLeader`, but throws a Problem if there is none. */
export function newestLeaderOrThrow(members: readonly MemberWithStatus[]): ReplicaStatus {
  const leader = newestLeader(members);
  if (leader !== null) return leader;
  throw noLeaderAmong(members);
}

export const hasAnyResponse = (members: readonly MemberWithStatus[]): boolean =>
  members.some(({ status }) => status !== null);

export const noLeaderAmong = (members: readonly MemberWithStatus[]): Problem =>
  hasAnyResponse(members)
    ? new Problem("no_leader", "the group has no leader at the moment; nothing was changed")
    : unreachableInTime();

export const unreachableInTime = (): Problem =>
  new Problem("unavailable", "no replica could be reached in time; nothing was changed");

/** Returns the voters of the newest known configuration. Throws a Problem if none has responded. */
export function votersOrThrow(members: readonly MemberWithStatus[]): readonly MemberStatus[] {
  const known = newestMembers(members.map(({ status }) => status));
  if (known !== null) return known.filter(({ role }) => role === "voter");
  if (members.some(({ status }) => status?.type === "uninitialised")) {
    throw new Problem(membersUnavailable.code, membersUnavailable.detail);
  }
  throw unreachableInTime();
}

/** Returns the members in the newest known configuration; null if no member has responded. */
export const newestMembers = (
  statuses: readonly (StatusResult | null)[],
): readonly MemberStatus[] | null => newestStatus(statuses)?.members ?? null;

export function newestStatus(statuses: readonly (StatusResult | null)[]): ReplicaStatus | null {
  const known = statuses.flatMap((status) => (status?.type === "status" ? [status] : []));
  return known.sort((a, b) => b.epoch - a.epoch || b.membersIndex - a.membersIndex)[0] ?? null;
}
