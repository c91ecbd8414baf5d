/** Decides which calls wait for a connection, and which give theirs up (connections.ts). */
import { maxColdStartMs } from "../../protocol/cold-starts.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import type { ReplicaGroupClient } from "./client.ts";
import type { OpenCall, Priority } from "./connections.ts";
import { callTimeoutMs, dueMs } from "./lateness.ts";

export interface CallKind {
  readonly id: string;
  readonly path: string;
  /** True if a working replica responds at once. Only such a call can show that its replica is unreachable. */
  readonly isPrompt?: boolean;
  /** True if the call only asks a follower for the results of writes that the leader has got. */
  readonly isEarlyResult?: boolean;
  /** The voter that gets the call, and relays it unless it is the replica itself. The default is the known path. */
  readonly via?: string | undefined;
  /** True if the call asks for the status of the replica. */
  readonly isDescription?: boolean | undefined;
  /** True if the call only starts its replica, and asks it for the leader. */
  readonly onlyAsksForLeader?: boolean;
  /** True if the call has requests of clients, unlike a confirmation or another empty batch. */
  readonly hasRequests?: boolean;
}

/** The calls that serve the requests of clients, or find the leader for them. */
const paths: ReadonlySet<string> = new Set([
  replicaPaths.client,
  replicaPaths.relay,
  replicaPaths.checkLeader,
]);

export function priorityOf(group: ReplicaGroupClient, call: CallKind): Priority {
  const { request } = group;
  if (request.isPreemptible !== undefined)
    return { rank: "unlimited", isPreemptible: request.isPreemptible };
  // Each other call is made once, and its timeout would pass while it waits.
  if (!paths.has(call.path) || call.isDescription === true) return { rank: "unlimited" };
  const rank = rankOf(group, call);
  return { rank, isPreemptible: (open, next) => isPreemptible(group, call, open, next) };
}

/** True if a replica has owed a response for longer than the start or creation of an object takes. */
const isHanging = ({ health }: ReplicaGroupClient, id: string): boolean =>
  health.waitingMs(id) >= callTimeoutMs;

function rankOf(group: ReplicaGroupClient, call: CallKind): Priority["rank"] {
  if (call.path === replicaPaths.checkLeader && isHanging(group, call.id)) return "low";
  // The request may have to create the group, which needs all connections.
  if (group.known.leader.presence !== "group") return "unlimited";
  const isAttempt =
    call.hasRequests === true && call.isEarlyResult !== true && call.via === undefined;
  return isAttempt ? "urgent" : "usual";
}

function isPreemptible(
  group: ReplicaGroupClient,
  { id, path, isPrompt, isEarlyResult, onlyAsksForLeader, hasRequests }: CallKind,
  { startMs, overtakenMs, isOrphaned }: OpenCall,
  next: Priority,
): boolean {
  const { health, known, voters } = group;
  if (isPrompt !== true && isEarlyResult !== true)
    return isOrphaned === true && Date.now() - startMs >= dueMs(group, id, "silent");
  const delayedMs = Date.now() - startMs - dueMs(group, id, "delayed");
  // A search repeats its leader checks.
  if (path === replicaPaths.checkLeader)
    return (
      next.rank === "urgent" || (isHanging(group, id) && (next.rank !== "low" || delayedMs >= 0))
    );
  // The leader has the results too. A quiescent one may need a cold start and a slow flush before it even sends the entry.
  const mayBeQuiescent = group.settings.quiesceAfterMs > 0 && !health.isActive;
  if (isEarlyResult === true) return delayedMs >= (mayBeQuiescent ? maxColdStartMs : 0);
  if (delayedMs < 0) return false;
  // The edge cannot tell whether another request shares the connections, so a call that may still be needed stays open.
  if (isOrphaned === true || next.isOfOtherRequest === true) return isOrphaned === true;
  const isSilent = health.isUnreachable(id);
  if (overtakenMs !== null && known.leader.presence === "group") {
    if (onlyAsksForLeader === true) return true;
    // A read may need this voter, so it gets as much extra time as the first response has needed.
    const isDelayed = Date.now() - overtakenMs >= dueMs(group, id, "delayed");
    return isDelayed && (hasRequests !== true || (isSilent && known.leader.id !== id));
  }
  // All replicas may be far, so the calls to a majority, and to at least three voters, stay open.
  return isSilent && voters.findIndex((voter) => voter.id === id) > Math.max(2, voters.length / 2);
}
