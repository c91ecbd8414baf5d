/** Decides which calls give up their connections to other calls (connections.ts). */
import { replicaPaths } from "../../../protocol/replica-call.ts";
import type { ReplicaGroupClient } from "./client.ts";
import type { Priority } from "./connections.ts";
import { dueMs } from "./lateness.ts";

export interface CallKind {
  readonly id: string;
  readonly path: string;
  /** True if a working replica responds at once. Only such a call can show that its replica is unreachable. */
  readonly isPrompt?: boolean;
  /** True if the call only asks a follower for the results of writes that the leader has got. */
  readonly isReport?: boolean;
  /** True if the call has requests of clients, unlike a probe or a confirmation. */
  readonly hasRequests?: boolean;
}

/** Returns null for a call that never gives way, such as a write. */
export function priorityOf(group: ReplicaGroupClient, call: CallKind): Priority | null {
  const { id, path, isPrompt = false, isReport = false, hasRequests = false } = call;
  if (!isPrompt && !isReport) return null;
  const { health, known } = group;
  // A search repeats its calls for a status.
  const isForStatus = path !== replicaPaths.client;
  const isSpare = (startMs: number): boolean => {
    if (Date.now() - startMs < dueMs(group, id, "late")) return false;
    const isSilent = health.isUnreachable(id);
    if (isReport || isForStatus) return isReport || isSilent;
    const { voters } = group;
    // A read may still need a replica that another voter has overtaken.
    if (voters.some((voter) => health.hasRespondedSince(voter.id, startMs)))
      return !hasRequests || (isSilent && known.leader.id !== id);
    // All replicas may be far, so the calls to a majority, and to at least three voters, stay open.
    return (
      isSilent && voters.findIndex((voter) => voter.id === id) > Math.max(2, voters.length / 2)
    );
  };
  return { isLow: isForStatus && health.isUnreachable(id), isSpare };
}
