/** Sends a request to the replica that the client has named, and to no other. */
import { type ConsistencyLevel, isWithoutGroup, type ServedBy } from "../../protocol/client.ts";
import type { Deadline } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import { ifCompleted } from "../attempt.ts";
import { isLate } from "../calls/lateness.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import type { Completed } from "../../base/result.ts";
import type { NamespaceCreation } from "./namespace-creation.ts";
import type { Execution } from "../attempts/execution.ts";
import { fetchMemberStatuses } from "../discovery/members.ts";
import { newestLeader, statusTimeoutMs } from "../../base/statuses.ts";
import { peekStatus } from "../calls/status.ts";

interface NamedReplica {
  readonly replica: string;
  /** Left out for a write or a linearizable read, which only the leader serves. */
  readonly level: ConsistencyLevel | undefined;
  readonly creation: NamespaceCreation;
}

/**
 * Returns the result, which is `redirected` if the replica cannot serve the request and the leader is known.
 *
 * @throws Problem if there is no result.
 */
export async function sendToNamedReplica(
  group: ReplicaGroupClient,
  execution: Execution,
  { replica, level, creation }: NamedReplica,
): Promise<Completed> {
  const { progress } = execution;
  const target = { kind: "named", replica, level, isMissing: null } as const;
  let isMissing: Promise<boolean> | null = null;
  const last = await execution.run(async (failed) => {
    if (failed === null) return target;
    if (failed.result.type === "missing")
      return (await creation.createAfter(failed)) ? target : null;
    // Replica 1 serves a missing namespace. The others refer to it.
    const { servedBy } = failed;
    const isEmpty = servedBy.replica === group.bootstrapReplicaId && isWithoutGroup(servedBy);
    if (!isEmpty || servedBy.members !== undefined || isMissing !== null) return null;
    isMissing = creation.confirmMissing();
    return { ...target, isMissing };
  });
  const completed = ifCompleted(last);
  if (completed !== null) return completed;
  progress.throwIfFatal(last);
  if (last === null || last.result.type === "lost") throw progress.problem("unavailable");
  const { result, servedBy } = last;
  if (result.type === "dropped") throw progress.problem("overloaded");
  if (result.type === "unknown") throw progress.problem("no_leader");
  const named = result.type === "notLeader" ? result.leader : group.known.leader.server;
  // A search can take several timeouts in turn: at the voters, and then at the signposts.
  const finding = Promise.resolve(named ?? findLeaderOf(group, servedBy, level, progress.deadline));
  const leader = (await isLate(finding, progress.deadline.leftMs)) ? null : await finding;
  if (leader === null || leader === replica) throw progress.problem("no_leader");
  return { ...last, result: { type: "redirected", leader } };
}

/** Finds the leader of a replica that names none, such as a follower that has just started. Wakes no replica. */
async function findLeaderOf(
  group: ReplicaGroupClient,
  { replica, term }: ServedBy,
  level: ConsistencyLevel | undefined,
  deadline: Deadline,
): Promise<string | null> {
  // The response may have shown that the replica was removed.
  if (term === 0) await checkIsMember(group, replica, deadline.within(statusTimeoutMs));
  if (term === 0 || level !== undefined) return null;
  const members = await fetchMemberStatuses(
    group,
    Math.min(statusTimeoutMs, deadline.leftMs),
    peekStatus,
  );
  const leader = newestLeader(members);
  return leader?.term === term ? leader.id : null;
}

/** Refuses a replica that is no member, since a call to it would create a Durable Object. */
export async function checkIsMember(
  group: ReplicaGroupClient,
  replica: string,
  deadline: Deadline,
): Promise<void> {
  const isReplica = ({ id }: { readonly id: string }): boolean => id === replica;
  if (group.voters.some(isReplica)) return;
  const members = (await fetchMemberStatuses(group, deadline.leftMs, peekStatus)).map(
    ({ member }) => member,
  );
  if (members.some(isReplica)) return;
  const ids = members.map(({ id }) => id).join(", ");
  throw new Problem(
    "replica_not_found",
    `${group.namespace} has no replica "${replica}"; it has ${ids}`,
  );
}
