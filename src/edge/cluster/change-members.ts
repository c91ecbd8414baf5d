import { logErrorOf } from "../../protocol/error-log.ts";
import { jurisdictionOf } from "../../protocol/limits.ts";
import type {
  MembershipChangeRequest,
  MembershipChangeResult,
  MemberStatus,
  ReplicaStatus,
} from "../../protocol/management.ts";
import { anyRegion } from "../../protocol/settings.ts";
import type { Deadline } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import { newestLeaderOrThrow, statusTimeoutMs } from "../../base/statuses.ts";
import { fetchGroupMembers, waitForGroupLeader } from "./deleted-group.ts";
import type { Group } from "../../routing/group.ts";

/** A requested change of the members of a group. */
export type RequestedMemberChange = { readonly mayBeDeleted?: boolean } &
  /** `replaces` is the voter that the new replica replaces; null adds one. */
  (
    | {
        readonly type: "add";
        readonly region: string | null;
        readonly replaces: string | null;
        readonly confirmsRegions?: boolean;
      }
    | { readonly type: "remove"; readonly id: string }
  );

/** A member as it was when a change was chosen. */
export type KnownMember = Pick<MemberStatus, "id" | "role">;

/** A change that has begun and cannot be cancelled. */
export interface MemberChangeProgress {
  /** The added or removed member. */
  readonly id: string;
  /** True if the change has completed; otherwise it continues without further requests. */
  readonly isComplete: boolean;
  readonly status: ReplicaStatus;
}

/** The maximum time between two status requests, in ms. */
const maxBackoffMs = 100;

/** Fetches the status of the leader, with its members. Throws a Problem if there is no leader. */
const fetchLeaderStatus = async (
  group: Group,
  statusMs: number,
  { mayBeDeleted = false }: RequestedMemberChange,
): Promise<ReplicaStatus> =>
  newestLeaderOrThrow(await fetchGroupMembers(group, statusMs, mayBeDeleted, "leader"));

/**
 * Changes the members of a group, and waits until the change completes or the time limit is
 * reached.
 *
 * @param chosenFor the members for which the change was chosen: it does not begin if the group has others, or if one
 * has got or lost its vote. Null if the change suits any.
 * @throws Problem if the change is rejected, or if it is unknown whether it has begun.
 */
export async function changeMembers(
  group: Group,
  requested: RequestedMemberChange,
  deadline: Deadline,
  chosenFor: readonly KnownMember[] | null = null,
): Promise<MemberChangeProgress> {
  const statusMs = Math.min(statusTimeoutMs, deadline.leftMs / 3);
  let leaderId = "";
  for await (const _ of deadline.attempts(maxBackoffMs)) {
    // A leader that is to be removed first transfers its leadership.
    const leader = await waitForGroupLeader(
      group,
      statusMs,
      deadline,
      requested.mayBeDeleted ?? false,
    );
    if (chosenFor !== null && !areSame(chosenFor, leader.members)) throw haveMembersChanged(group);
    const change = {
      change: toMemberChange(requested, leader, group),
      // Replicas that have received a snapshot know another index, so it is always that of the leader.
      ...(chosenFor === null ? {} : { ifMembersIndex: leader.membersIndex }),
    };
    const result = await group.manage(leader.id, "members", change, deadline).catch(() => null);
    if (result?.type === "begun") {
      const begun = { id: result.id, isComplete: false, status: leader };
      return waitForMembers(group, requested, begun, deadline, statusMs);
    }
    throwIfRejected(result, requested, leader, group);
    leaderId = leader.id;
    if (!group.canRun) break;
  }
  throw new Problem(
    "not_ready",
    `replica ${leaderId} has another change in progress, or cannot reach a quorum of the new members; check the cluster, and try again`,
  );
}

/**
 * Completes a request: a new replica takes the region of the replaced one unless another is given.
 */
function toMemberChange(
  requested: RequestedMemberChange,
  { members, nextId }: ReplicaStatus,
  { settings, namespace }: Group,
): MembershipChangeRequest["change"] {
  if (requested.type === "remove") return { type: "remove", id: requested.id };
  const { replaces, region, confirmsRegions = false } = requested;
  if (region !== null && region !== anyRegion && jurisdictionOf(namespace) !== null) {
    const detail = `Cloudflare chooses the places within a jurisdiction: send "${anyRegion}" as the region, or only replaces`;
    throw new Problem("bad_body", detail);
  }
  const old = members.find(({ id }) => id === replaces);
  if (replaces !== null && old === undefined) throw noSuchMember(namespace, replaces, members);
  if (settings.remoteReplicas !== null && !settings.remoteReplicas.urls.has(nextId)) {
    throw new Problem(
      "membership_conflict",
      `the new replica will be ${nextId}, which is missing in REPLICA_URLS: first add its Worker there, and deploy all Workers`,
    );
  }
  return {
    type: "add",
    region: region ?? old!.region,
    replaces,
    ...(confirmsRegions && { confirmsRegions }),
  };
}

/** Throws a Problem unless the change has begun or can be tried again. */
function throwIfRejected(
  result: MembershipChangeResult | null,
  requested: RequestedMemberChange,
  leader: ReplicaStatus,
  group: Group,
): void {
  if (result === null || result.type === "unknown") {
    throw new Problem(
      "outcome_unknown",
      `it is unknown whether replica ${leader.id} has begun to change the members; GET them to find out`,
      { outcome: "unknown" },
    );
  }
  if (result.type !== "refused") return;
  switch (result.reason) {
    case "members_changed":
      throw haveMembersChanged(group);
    case "no_such_member":
      throw noSuchMember(
        "the group",
        (requested.type === "remove" ? requested.id : requested.replaces) ?? "",
        leader.members,
      );
    case "last_voter":
      throw new Problem(
        "membership_conflict",
        "the last voter cannot be removed; add another one first",
      );
    case "too_many":
      throw new Problem(
        "membership_conflict",
        "the limit is 7 voters, and 3 members that wait for their vote; remove one first",
      );
    case "already_replaced":
      throw new Problem(
        "membership_conflict",
        "another replica is already replacing it; wait for that, or remove the new replica",
      );
  }
}

/** Waits until a change that has begun completes or is cancelled, or the time limit is reached. */
export async function waitForMembers(
  group: Group,
  requested: RequestedMemberChange,
  { id, status: first }: MemberChangeProgress,
  deadline: Deadline,
  statusMs = statusTimeoutMs,
): Promise<MemberChangeProgress> {
  let status = first;
  for await (const _ of deadline.attempts(maxBackoffMs)) {
    if (deadline.isOver) break;
    // The change itself can move the leadership, so there may be no leader for a moment.
    const newest = await fetchLeaderStatus(group, statusMs, requested).catch(
      logErrorOf("a change of the members"),
    );
    status = newest ?? status;
    const { members, membersIndex, commitIndex } = status;
    const isComplete = membersIndex <= commitIndex && isChangeComplete(members, requested, id);
    // The first status can be from before the change.
    const isCancelled =
      newest !== null && requested.type === "add" && members.every((member) => member.id !== id);
    if (isComplete || isCancelled) return { id, isComplete, status };
    if (!group.canRun) break;
  }
  return { id, isComplete: false, status };
}

/**
 * True if the new member votes or the removed one is gone, and no other member is still leaving.
 */
function isChangeComplete(
  members: readonly MemberStatus[],
  { type }: RequestedMemberChange,
  id: string,
): boolean {
  if (members.some(({ role }) => role === "leaving")) return false;
  const member = members.find((each) => each.id === id);
  return type === "add" ? member?.role === "voter" : member === undefined;
}

const areSame = (a: readonly KnownMember[], b: readonly KnownMember[]): boolean => {
  const describe = ({ id, role }: KnownMember): string => `${id} ${role}`;
  return a.map(describe).toSorted().join() === b.map(describe).toSorted().join();
};

const haveMembersChanged = ({ namespace }: Group): Problem =>
  new Problem(
    "membership_conflict",
    `the members of ${namespace} have changed since this change was chosen; nothing was changed`,
  );

const noSuchMember = (namespace: string, id: string, members: readonly MemberStatus[]): Problem => {
  const ids = members.map((member) => member.id).join(", ");
  return new Problem("replica_not_found", `${namespace} has no replica "${id}"; it has ${ids}`);
};
