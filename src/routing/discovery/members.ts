/**
 * Finds the members of a group and their statuses, and tells from them whether the namespace exists and who
 * leads.
 *
 * The group may have other members than the isolate knows or the settings name. So the search begins with
 * both sets, and continues with each replica that a status names, and with the signposts if no majority responds.
 * The newest configuration found decides who the members are; if there is none, a referral or the settings do.
 * A namespace counts as existing when in doubt, because replicas that do not respond may have its data.
 */
import { idAbove } from "../../protocol/member-ids.ts";
import type { Member } from "../../raft/types.ts";
import type { ReplicaStatus, StatusResult } from "../../protocol/management.ts";
import { isReplicaId } from "../../protocol/replica-call.ts";
import { byNewestLog } from "../../protocol/salvage.ts";
import { anyRegion } from "../../protocol/settings.ts";
import { isWithoutGroup } from "../../protocol/signposts.ts";
import { Deadline } from "../../base/deadline.ts";
import { waitUnlessDelayed } from "../calls/hedged-call.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { findRelay } from "../calls/find-relay.ts";
import { reaches, waitOrLeaveOut } from "../calls/lateness.ts";
import { fetchStatus, type StatusCall } from "../calls/status.ts";
import { manage } from "../calls/management.ts";
import { askSignposts } from "./signposts.ts";
import { Survey } from "./survey.ts";
import {
  type MemberWithStatus,
  type Needed,
  newestLeader,
  newestMembers,
  newestStatus,
  statusTimeoutMs,
} from "../../base/statuses.ts";

/**
 * Fetches the status of all members of a group in parallel.
 *
 * @param timeoutMs the time for each call, because a replica that another one names needs a cold start of its own.
 * A time below `statusTimeoutMs` is all that the request has left, so all calls share it.
 */
export async function fetchMemberStatuses(
  group: ReplicaGroupClient,
  timeoutMs: number,
  fetchOne: StatusCall = fetchStatus,
  needed: Needed = "all",
): Promise<MemberWithStatus[]> {
  const { deletedAt } = group.known.leader;
  // Each change of a namespace or its members begins here, once the body has arrived. The token may
  // have expired by then.
  await group.request.checkClient();
  const startMs = Date.now();
  const complete = new AbortController();
  const shared = timeoutMs < statusTimeoutMs ? new Deadline(timeoutMs, complete.signal) : null;
  const nextDeadline = (): Deadline => shared ?? new Deadline(timeoutMs, complete.signal);
  const statuses = new Map<string, StatusResult | null>();
  const calls = new Map<string, Promise<unknown>>();
  const deadlines = new Map<string, Deadline>();
  const visit = async ({ id }: Member): Promise<void> => {
    if (statuses.has(id) || complete.signal.aborted) return;
    statuses.set(id, null);
    const deadline = nextDeadline();
    // Any error means that the replica is unreachable.
    const call = fetchOne(group, id, deadline).catch(() => null);
    calls.set(id, call);
    deadlines.set(id, deadline);
    await record(id, await call);
    // A member of a new group may be joining just now. The majority would otherwise wait for a replica that hangs.
    const isJoining =
      statuses.get(id)?.type === "uninitialised" && group.known.regionOf(id) !== null;
    const isNeeded =
      needed === "majority" && group.voters.some((each) => group.health.isAvoided(each.id));
    if (isJoining && isNeeded && !deadline.isOver)
      await record(id, await fetchOne(group, id, deadline).catch(() => null));
  };
  const record = async (id: string, response: StatusResult | null): Promise<void> => {
    const status = response ?? statuses.get(id) ?? null;
    statuses.set(id, status);
    // Do not wait for other replicas, which may have left the group long ago.
    if (haveAllMembersResponded(statuses)) complete.abort();
    // The signposts need not wait for a replica that hangs.
    else if (needed !== "creation" && isMissing()) consulting ??= consult("main");
    const visits = membersIn(status).map(visit);
    if (needed === "leader" && status?.type === "status") relaying ??= relayUnlessLed();
    await Promise.all([
      ...visits,
      (needed === "majority" || needed === "creation") && skipDelayed(id),
    ]);
  };
  const relayUnlessLed = async (): Promise<void> => {
    await Promise.all([...calls].map(([id, call]) => reaches("delayed", group, id, call)));
    if (complete.signal.aborted || newestLeader(shown()) !== null) return;
    const absent = shown().filter(({ member, status }) => status === null && calls.has(member.id));
    await Promise.all(absent.map(({ member }) => relayTo(member.id, deadlines.get(member.id)!)));
  };
  const relayTo = async (id: string, deadline: Deadline): Promise<void> => {
    // The search for the relay may have used up the time of the direct call.
    if (await findRelay(group, id, deadline))
      await record(id, await fetchOne(group, id, nextDeadline()).catch(() => null));
  };
  const skipDelayed = async (last: string): Promise<void> => {
    // The registry decides whether a creation may begin.
    const isNew = (): boolean => needed === "creation" && isMissing();
    if (complete.signal.aborted || !(isNew() || showNewestState(statuses))) return;
    const other = { id: last, atMs: Date.now(), tookMs: Date.now() - startMs };
    await Promise.all(
      [...calls].map(([id, call]) =>
        isNew() ? waitOrLeaveOut(group, id, call, other) : waitUnlessDelayed(group, id, call),
      ),
    );
    // A further status may have named newer members.
    if (isNew() || showNewestState(statuses)) complete.abort();
  };
  const shown = (): MemberWithStatus[] =>
    (newestMembers([...statuses.values()]) ?? assumedMembers(group, statuses)).map((member) => ({
      member,
      status: statuses.get(member.id) ?? null,
    }));
  const isMissing = (): boolean => existenceOf(group, shown()) === "missing";
  const referred: Promise<void>[] = [];
  const consult = (asked: "all" | "main"): Promise<boolean> =>
    askSignposts(group, asked, nextDeadline(), (id, status) => {
      if (!isReplicaId(id)) statuses.set(id, status);
      referred.push(...membersIn(status).map(visit));
    });
  let consulting: Promise<boolean> | undefined;
  let relaying: Promise<void> | undefined;
  // The entry replicas of a group that was just created have nothing to add.
  const entries =
    group.known.leader.presence === "new" && needed === "majority" ? [] : group.members;
  await Promise.all([...group.voters, ...entries].map(visit));
  await relaying;
  // A minority may have been removed without knowing it.
  if (majorityIn(statuses) === null && !(isMissing() && needed === "creation")) {
    const isConclusive = await (consulting ??= consult("main"));
    await Promise.all(referred);
    // A group that has a member and no referral needs no signposts. Otherwise the main ones may be outdated.
    const isPlain =
      isConclusive && referred.length === 0 && newestStatus([...statuses.values()]) !== null;
    const isLost = majorityIn(statuses) === null && !isMissing() && !isPlain;
    if (isLost && group.settings.remoteReplicas === null) await consult("all");
  }
  await Promise.all(referred);
  await relaying;
  repairReferrals(group, statuses);
  // The namespace may belong to the next owner of the name.
  if (group.known.leader.deletedAt > deletedAt) await group.request.checkClient();
  return withUnlistedDamaged(shown(), [...statuses.values()]);
}

/** Adds the damaged replicas that have a newer log than all members, since the list of members is then outdated. */
function withUnlistedDamaged(
  members: readonly MemberWithStatus[],
  statuses: readonly (StatusResult | null)[],
): MemberWithStatus[] {
  const logs = members.flatMap(({ status }) =>
    status?.type === "status" ? status : (status?.type === "left" && status.position) || [],
  );
  const unlisted = statuses.flatMap((status) => {
    if (status?.type !== "left") return [];
    const { id, position } = status;
    if (!position || logs.some((log) => byNewestLog(log, position) <= 0)) return [];
    const member = statuses.flatMap(membersIn).find((each) => each.id === id);
    return [{ member: member ?? { id, region: anyRegion }, status }];
  });
  return [...members, ...unlisted];
}

/** The members of a group of which none has responded. A removed replica must stay in the list, since it proves the group. */
function assumedMembers(
  group: ReplicaGroupClient,
  statuses: ReadonlyMap<string, StatusResult | null>,
): readonly Member[] {
  const referring = [...statuses.values()].filter((status) => status?.type === "left");
  if (referring.length === 0) return group.members;
  // Damaged replicas are members, so the one with the newest log knows the others.
  const [damaged] = referring
    .flatMap(({ position, members }) => (position ? [{ ...position, members }] : []))
    .sort(byNewestLog);
  if (damaged !== undefined) return damaged.members;
  const removed = referring.filter((status) => !isWithoutGroup(status));
  const isListed = removed.some(({ id }) => group.members.some((member) => member.id === id));
  if (isListed) return group.members;
  return [...group.voters, ...removed.map(({ id }) => ({ id, region: anyRegion }))];
}

/** Gives the entry replicas that have lost their referral a new one. The group itself sends each referral only once. */
function repairReferrals(
  group: ReplicaGroupClient,
  statuses: ReadonlyMap<string, StatusResult | null>,
): void {
  const newest = newestStatus([...statuses.values()]);
  if (newest === null || newest.membersIndex > newest.commitIndex) return;
  const { members, epoch, commitIndex: index } = newest;
  const voters = members
    .filter(({ role }) => role === "voter")
    .map(({ id, region }) => ({ id, region }));
  // The status may name a higher `nextId` than the configuration, with which this referral would outlast newer ones.
  const referral = { voters, epoch, nextId: idAbove(members), index };
  for (const { id } of group.members) {
    if (statuses.get(id)?.type !== "uninitialised" || members.some((each) => each.id === id))
      continue;
    const request = { epoch, members: voters, referral };
    group.request.waitUntil(
      manage(group, id, "retire", request, new Deadline(statusTimeoutMs)).catch(() => null),
    );
  }
}

export function surveyOf(group: ReplicaGroupClient, members: readonly MemberWithStatus[]): Survey {
  const survey = new Survey(group);
  for (const { member, status } of members) survey.add(member.id, status);
  return survey;
}

/** Returns the state of a namespace. Before a `missing` one is created, the registry must agree. */
export function existenceOf(
  group: ReplicaGroupClient,
  members: readonly MemberWithStatus[],
): "exists" | "missing" | "deleted" {
  const ids = members.map(({ member }) => member);
  if (surveyOf(group, members).isProbablyMissing(ids)) return "missing";
  const [newest] = members
    .flatMap(({ status }) => (status?.type === "status" ? [status] : []))
    .sort((a, b) => b.lastApplied - a.lastApplied);
  return newest?.deleted === true ? "deleted" : "exists";
}

/** True if a request that only shows a namespace, and does not ask the registry, reports it as not found. */
export function isNotFound(
  group: ReplicaGroupClient,
  members: readonly MemberWithStatus[],
): boolean {
  const existence = existenceOf(group, members);
  if (existence !== "missing") return existence === "deleted";
  // A group with fewer members than the settings name had replica 1 at first.
  return surveyOf(group, members).isEmpty(members[0]!.member.id);
}

/** The statuses of the newest known voters; null if those that have responded are no majority. */
function majorityIn(
  statuses: ReadonlyMap<string, StatusResult | null>,
): readonly ReplicaStatus[] | null {
  const voters =
    newestMembers([...statuses.values()])?.filter(({ role }) => role === "voter") ?? [];
  const shown = voters.map(({ id }) => statuses.get(id)).filter((each) => each?.type === "status");
  return shown.length > voters.length / 2 ? shown : null;
}

/** True if all members of the newest known configuration have returned their status. */
const haveAllMembersResponded = (statuses: ReadonlyMap<string, StatusResult | null>): boolean =>
  newestMembers([...statuses.values()])?.every(({ id }) => statuses.get(id)?.type === "status") ??
  false;

/**
 * True if a majority of the voters has responded, with any leader that one of the newest term names. If they name none, one must
 * have applied all their entries, since a deletion may be among them.
 */
function showNewestState(statuses: ReadonlyMap<string, StatusResult | null>): boolean {
  const shown = majorityIn(statuses);
  if (shown === null) return false;
  const newestTerm = Math.max(...shown.map(({ term }) => term));
  const leaders = shown.flatMap(({ leader, term }) => (term === newestTerm ? (leader ?? []) : []));
  if (leaders.length > 0) return leaders.every((id) => statuses.get(id)?.type === "status");
  return shown.some(({ lastApplied }) =>
    shown.every(({ lastLogIndex }) => lastLogIndex <= lastApplied),
  );
}

/** The replicas that a status names, and that may be called. */
export function membersIn(status: StatusResult | null): readonly Member[] {
  if (status === null || status.type === "uninitialised") return [];
  if (status.type === "left" || status.membersIndex <= status.commitIndex) return status.members;
  // A call would place the object of an added member, whose id another leader can still assign to another region (M3).
  const newest = status.members.findLast(({ role }) => role === "learner");
  return status.members.filter((member) => member !== newest);
}
