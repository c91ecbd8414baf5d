/** Decides which calls wait for a connection, and which give theirs up (connections.ts). */
import { maxColdStartMs } from "../../../protocol/cold-starts.ts";
import { replicaPaths } from "../../../protocol/replica-call.ts";
import type { ReplicaGroupClient } from "./client.ts";
import type { Priority } from "./connections.ts";
import { dueMs, maxDelayMs } from "./lateness.ts";

export interface CallKind {
  readonly id: string;
  readonly path: string;
  /** True if a working replica responds at once. Only such a call can show that its replica is unreachable. */
  readonly isPrompt?: boolean;
  /** True if the call only asks a follower for the results of writes that the leader has got. */
  readonly isReport?: boolean;
  /** The voter that gets the call, and relays it unless it is the replica itself. The default is the known path. */
  readonly via?: string | undefined;
  /** True if the call asks for the status of the replica. */
  readonly isDescription?: boolean | undefined;
  /** True if the call has requests of clients, unlike a probe or a confirmation. */
  readonly hasRequests?: boolean;
}

/** The calls that serve the requests of clients, or find the leader for them. */
const paths: readonly string[] = [
  replicaPaths.client,
  replicaPaths.relay,
  replicaPaths.checkLeader,
];

export function priorityOf(group: ReplicaGroupClient, call: CallKind): Priority {
  const { id, path, isPrompt, isReport, isDescription, hasRequests, via } = call;
  const { health, known } = group;
  // Each of these calls is made once, and its timeout would pass while it waits.
  if (!paths.includes(path) || isDescription === true) return { isLimited: false };
  // Before a group is found, the request may have to create one, which needs all connections.
  const isLimited = known.leader.presence === "group";
  const isUrgent = hasRequests === true && isReport !== true && via === undefined;
  if (isPrompt !== true && isReport !== true) return { isLimited, isUrgent };
  const isSpare = (startMs: number, next: Priority): boolean => {
    const overdueMs = Date.now() - startMs - dueMs(group, id, "late");
    // A search repeats its leader checks. A replica that may only be starting gets its time, unless a request can leave.
    if (path === replicaPaths.checkLeader)
      return (
        (next.isLimited && next.isUrgent === true) ||
        (overdueMs >= 0 && health.waitingMs(id) >= maxColdStartMs + maxDelayMs)
      );
    // The leader has the results too, but may need a cold start and a slow disk for them.
    if (isReport === true) return overdueMs >= maxColdStartMs;
    if (overdueMs < 0) return false;
    const isSilent = health.isUnreachable(id);
    const { voters } = group;
    // Another voter of the group has overtaken this one, which a read may still need.
    const hasGroup = known.leader.presence === "group";
    if (hasGroup && voters.some((voter) => health.hasRespondedSince(voter.id, startMs)))
      return hasRequests !== true || (isSilent && known.leader.id !== id);
    // All replicas may be far, so the calls to a majority, and to at least three voters, stay open.
    const position = voters.findIndex((voter) => voter.id === id);
    return isSilent && position > Math.max(2, voters.length / 2);
  };
  return { isLimited, isUrgent, isSpare };
}
