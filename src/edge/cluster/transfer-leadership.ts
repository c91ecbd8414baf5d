import type { Member } from "../../raft/types.ts";
import type { LeadershipTransferRequest, ReplicaStatus } from "../../protocol/management.ts";
import type { Deadline } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import { waitForLeader, waitForLeadership } from "./wait-for-leader.ts";
import { type MemberWithStatus, statusTimeoutMs } from "../../base/statuses.ts";
import type { Group } from "../../routing/group.ts";

/** The requested leader: one replica, or any replica of a region. */
export type LeadershipTarget = { readonly replica: string } | { readonly region: string };

type TransferOptions = Pick<LeadershipTransferRequest, "ifHealthy">;

/**
 * Transfers the leadership of a group, and waits until the new leader leads. Does nothing if the
 * leader already matches the target.
 *
 * @param ifHealthy true to refuse a degraded replica.
 * @returns the status of the new leader.
 * @throws Problem if there is no leader or no candidate, or if the transfer does not complete in
 * time. It may still complete later.
 */
export async function transferLeadership(
  group: Group,
  target: LeadershipTarget,
  deadline: Deadline,
  { ifHealthy = false }: TransferOptions = {},
): Promise<ReplicaStatus> {
  // At most half the time: an unreachable replica must leave time for the transfer.
  const statusMs = Math.min(statusTimeoutMs, deadline.leftMs / 2);
  const { leader, members } = await waitForLeader(group, statusMs, deadline);
  const candidates = findCandidates(members, target, group.namespace);
  if (candidates.some(({ member }) => member.id === leader.id)) return leader;
  const successor = await transferToBestCandidate(group, leader, candidates, deadline, ifHealthy);
  const status = await waitForLeadership(group, successor, leader.term, deadline);
  if (status !== null) return status;
  throw new Problem(
    "outcome_unknown",
    `the transfer to replica ${successor} has begun but not completed; GET the cluster for the current leader`,
    { outcome: "unknown" },
  );
}

function findCandidates(
  members: readonly MemberWithStatus[],
  target: LeadershipTarget,
  namespace: string,
): MemberWithStatus[] {
  const isCandidate = ({ id, region }: Member): boolean =>
    "replica" in target ? id === target.replica : region === target.region;
  const candidates = members.filter(({ member }) => isCandidate(member));
  if (candidates.length > 0) return candidates;
  const known = members.map(({ member: { id, region } }) => `${id} in ${region}`).join(", ");
  const missing = "replica" in target ? `replica "${target.replica}"` : `region "${target.region}"`;
  throw new Problem("replica_not_found", `${namespace} has no ${missing}; it has ${known}`);
}

/** Begins the transfer to the most advanced candidate that the leader accepts. Returns its id. */
async function transferToBestCandidate(
  group: Group,
  leader: ReplicaStatus,
  candidates: readonly MemberWithStatus[],
  deadline: Deadline,
  ifHealthy: boolean,
): Promise<string> {
  const reachable = mostAdvancedFirst(candidates);
  // A leader that has just woken from its storage has yet to hear from its followers.
  const { heartbeatMs } = group.settings;
  const isComplete = reachable.some(({ lastLogIndex }) => lastLogIndex === leader.lastLogIndex);
  const retries = deadline.within(isComplete ? 2 * heartbeatMs : 0);
  for await (const _ of retries.attempts(heartbeatMs / 4)) {
    for (const { id } of reachable) {
      if (deadline.isOver) {
        const detail = "the request timed out before the transfer began; nothing was changed";
        throw new Problem("unavailable", detail);
      }
      const request = { to: id, ...(ifHealthy && { ifHealthy }) };
      if (await requestTransfer(group, leader.id, request, deadline)) return id;
    }
  }
  const ids = candidates.map(({ member }) => member.id).join(", ");
  const reason =
    reachable.length === 0
      ? "does not respond"
      : `is ${ifHealthy ? "degraded, " : ""}behind or out of the leader's reach`;
  throw new Problem(
    "not_ready",
    `replica ${ids} ${reason}, so it cannot lead; nothing was changed`,
  );
}

/** The reachable candidates, in descending order of their last log index. */
const mostAdvancedFirst = (candidates: readonly MemberWithStatus[]): ReplicaStatus[] =>
  candidates
    .flatMap(({ status }) => (status?.type === "status" ? [status] : []))
    .sort((a, b) => b.lastLogIndex - a.lastLogIndex);

/**
 * Asks the leader to transfer its leadership. Returns false if that replica is behind or
 * unreachable.
 */
async function requestTransfer(
  group: Group,
  leader: string,
  request: Omit<LeadershipTransferRequest, "version">,
  deadline: Deadline,
): Promise<boolean> {
  const result = await group.manage(leader, "transfer", request, deadline).catch(() => null);
  switch (result?.type) {
    case "started":
      return true;
    case "notReady":
      return false;
    case "notLeader":
      throw new Problem(
        "no_leader",
        `replica ${leader} has just lost the leadership; nothing was changed, so try again`,
      );
    case undefined:
      throw new Problem(
        "outcome_unknown",
        `replica ${leader} did not respond to the transfer request; GET the cluster for the current leader`,
        { outcome: "unknown" },
      );
  }
}
