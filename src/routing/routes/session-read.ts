/**
 * Serves a read of a session whose revision the nearest replica may lack, about as fast as a linearizable read.
 *
 * A follower that lacks the revision would wait for it, and then for its leader, even a failed one. So the edge sends a bounded read,
 * which continues as a linearizable one if its replica is behind or fails (attempts/confirmed-read.ts). A replica with the revision
 * needs no leader, so ordinary session reads run beside it.
 */
import { ifCompleted } from "../attempt.ts";
import { type Attempts, onlyTo } from "../attempts/route.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { nearestVoters } from "../calls/hedged-call.ts";
import { isLate } from "../calls/lateness.ts";
import type { Completed } from "../../base/result.ts";
import {
  acceptedBy,
  completeAt,
  isKnownToServe,
  type NearestRead,
  readAtNearest,
} from "./nearest-read.ts";

type Reading = Promise<Completed | null>;

export const mayBeAhead = (group: ReplicaGroupClient, { level, from }: NearestRead): boolean =>
  group.known.leader.presence !== "new" &&
  !isKnownToServe(group.known, nearestVoters(group, from)[0]!, level);

/**
 * @param askLeader makes a linearizable read.
 * @throws Problem if the read has no result in time.
 */
export async function readInSession(
  group: ReplicaGroupClient,
  execution: Attempts,
  read: NearestRead,
  askLeader: () => Reading,
): Reading {
  const completed = await readAsBounded(group, execution, read);
  return completed ?? orEarlier(askLeader(), readAtNearest(group, execution, read));
}

/** Asks the known leader and the nearest replica at once. Without a known leader, the nearest replica gets the bounded read. */
async function readAsBounded(
  group: ReplicaGroupClient,
  execution: Attempts,
  { level, from }: NearestRead,
): Reading {
  const nearest = nearestVoters(group, from)[0]!;
  const replica = group.known.leader.id ?? nearest;
  const askAtLevel = (): Reading =>
    execution.run(onlyTo({ kind: "near", replica: nearest, level })).then(ifCompleted);
  const hedge = replica === nearest ? null : askAtLevel();
  const target = { kind: "bounded", replica, accepts: acceptedBy(level)! } as const;
  const reading = execution
    .run(onlyTo(target), (late) => completeAt(level, late))
    .then((attempt) => {
      execution.progress.throwIfFatal(attempt);
      return attempt && completeAt(level, attempt);
    });
  if (hedge !== null) return orEarlier(reading, hedge);
  // A bounded read of a key that has just expired needs a leader, but a session read does not.
  const patienceMs = Math.min(group.settings.heartbeatMs, execution.progress.deadline.leftMs / 4);
  return (await isLate(reading, patienceMs)) ? orEarlier(reading, askAtLevel()) : reading;
}

/** Returns the outcome of `main`, unless `other` has a result first. */
const orEarlier = (main: Reading, other: Reading): Reading =>
  Promise.race([main, other.then((completed) => completed ?? main)]);
