/** Sends a read of a weaker consistency level as a bounded one, and gives its result that level again. */
import type { AcceptedState, ConsistencyLevel } from "../../protocol/client.ts";
import { type Attempt, ifCompleted } from "../attempt.ts";
import type { Completed } from "../../base/result.ts";

/** Expresses a consistency level as a bounded read, which can share a batch. */
export const acceptedBy = (level: ConsistencyLevel): AcceptedState | undefined =>
  level.type === "linearizable"
    ? undefined
    : {
        revision: level.type === "session" ? level.revision : 0,
        maxStalenessMs: level.type === "bounded" ? level.maxStalenessMs : null,
      };

/** Returns the result of an attempt, with the level that the client has asked for unless the read was linearizable. */
export function completeAt(
  level: ConsistencyLevel | undefined,
  attempt: Attempt,
): Completed | null {
  const completed = ifCompleted(attempt);
  if (completed === null || level === undefined) return completed;
  // Until the first write of a new epoch, a replica of the old one has the same revision.
  if (level.type === "session" && completed.servedBy.epoch < level.epoch) return null;
  const { result } = completed;
  if (!("shown" in result) || result.shown?.level !== "bounded") return completed;
  const shown = { level: level.type, stalenessMs: result.shown.stalenessMs };
  return { ...completed, result: { ...result, shown } };
}
