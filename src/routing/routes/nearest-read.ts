/**
 * Serves a read that need not be linearizable at the nearest replica whose state is new enough.
 *
 * The edge only chooses the order. Each replica checks the consistency level itself, and refuses a read that it cannot
 * serve, so a wrong choice costs time but never returns a state that is too old. If the nearest replica may lack the
 * revision of a read session, a _hedged read_ asks it and the leader at once (see also session-read.ts). If no replica serves the read, the caller
 * continues with a linearizable one, which satisfies every consistency level.
 */
import type { AcceptedState, ConsistencyLevel } from "../../protocol/client.ts";
import { type Attempt, ifCompleted } from "../attempt.ts";
import { askNearest, nearestEmpty, nearestVoters } from "../calls/hedged-call.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { bypassLostEntries } from "../discovery/signposts.ts";
import { type Attempts, onlyTo } from "../attempts/route.ts";
import type { KnownGroup } from "../known/known-group.ts";
import type { Region } from "../../base/regions.ts";
import type { Completed } from "../../base/result.ts";

export interface NearestRead {
  readonly level: ConsistencyLevel;
  /** The region from which distances are measured; null if it is unknown. */
  readonly from: Region | null;
}

/** Asks the voters in order of their distance. Returns null if none serves the read in time. */
export function readAtNearest(
  group: ReplicaGroupClient,
  execution: Attempts,
  { level, from }: NearestRead,
): Promise<Completed | null> {
  const { deadline } = execution.progress;
  const [nearest] = nearestVoters(group, from);
  const also = isKnownToServe(group.known, nearest!, level) ? null : group.known.leader.server;
  let failures = 0;
  return askNearest(group, { from, also }, async (replica) => {
    const attempt = await execution.run(onlyTo({ kind: "near", replica, level }));
    if (attempt?.result.type === "shed") execution.progress.throwIfFatal(attempt);
    if (attempt?.result.type === "lost")
      group.request.waitUntil(bypassLostEntries(group, ++failures, deadline));
    return ifCompleted(attempt);
  });
}

/**
 * Makes one attempt for a bounded read, which begins at the nearest replica (confirmed-read.ts). Returns null without a
 * result.
 *
 * @throws Problem if another attempt would not succeed either.
 */
export async function readBoundedAtNearest(
  group: ReplicaGroupClient,
  execution: Attempts,
  accepts: AcceptedState,
  from: Region | null,
): Promise<Completed | null> {
  // The other replicas may not have joined a new group yet.
  if (group.known.leader.presence === "new" || nearestEmpty(group) !== null) return null;
  const replica = nearestVoters(group, from)[0]!;
  const attempt = await execution.run(onlyTo({ kind: "bounded", replica, accepts }));
  execution.progress.throwIfFatal(attempt);
  return ifCompleted(attempt);
}

/**
 * True if a replica has already shown the revision of a read session. At other consistency levels, replicas
 * respond from their present state, or check themselves that it is new enough.
 */
export function isKnownToServe(known: KnownGroup, id: string, level: ConsistencyLevel): boolean {
  if (level.type !== "session") return true;
  const shown = known.shownStates.get(id);
  return shown !== undefined && shown.epoch === level.epoch && shown.revision >= level.revision;
}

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
