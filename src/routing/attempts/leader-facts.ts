/** Collects what the isolate knows about a call to the leader, for response-time.ts and next-attempt.ts. `sentMs` is a Unix time. */
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { nearestVoters } from "../calls/hedged-call.ts";
import { checksLateLeaders, isFailing, mayBeEvicted, roundTripTo } from "../calls/lateness.ts";
import { writeMsViaLeader } from "../known/fastest-follower.ts";
import { perGroup } from "../known/known-group.ts";
import { roundTripMs } from "../../base/regions.ts";
import { hasTimeForTakeover, takeoverAfterMs, type TakeoverFacts } from "./next-attempt.ts";
import { lateShares, type ResponseTime, type Start, timeResponse } from "./response-time.ts";

/** The time that each round of a takeover may need beyond its round trip, for flushes and jitter, in ms. */
const roundMarginMs = 50;

const learnedOf = perGroup(() => ({ share: lateShares.usual as number }));

/**
 * Lets the next calls take three times as long as this one. That limit rises by at most a quarter with each call. It has a cap, since
 * only leader checks make the followers examine a degraded leader.
 */
export function noteDuration({ known, settings }: ReplicaGroupClient, ms: number): void {
  const learned = learnedOf(known);
  const share = Math.min(
    (3 * ms) / settings.contactTimeoutMs,
    1.25 * learned.share,
    lateShares.max,
  );
  learned.share = Math.max(lateShares.usual, share);
}

const calledMsOf = ({ health }: ReplicaGroupClient, leader: string, sentMs: number): number =>
  Math.min(0, Date.now() - health.waitingMs(leader) - sentMs);

/** @param beside the voters with whose starts that of the leader is compared. */
export function responseTimeOf(
  group: ReplicaGroupClient,
  leader: string,
  sentMs: number,
  beside = group.voters.map(({ id }) => id),
): ResponseTime {
  const { health, known, voters, clientRegion, settings } = group;
  const { contactTimeoutMs } = settings;
  const isInMemory = (id: string): boolean => !mayBeEvicted(group, id);
  const startOf = (id: string): Start => {
    const { calledMs, respondedMs } = health.lastStartOf(id);
    const readyMs = respondedMs - roundTripTo(group, id);
    return { readyMs: readyMs - sentMs, tookMs: Math.max(0, readyMs - calledMs) };
  };
  return timeResponse({
    contactTimeoutMs,
    isUnreachable: health.isUnreachable(leader),
    tripMs: clientRegion && roundTripTo(group, leader),
    writeMs: writeMsViaLeader(voters, leader, clientRegion, isInMemory),
    learnedMs: health.hasRecentWrite ? learnedOf(known).share * contactTimeoutMs : null,
    calledMs: calledMsOf(group, leader, sentMs),
    leader: isInMemory(leader) ? startOf(leader) : null,
    followers: beside.filter((id) => id !== leader && isInMemory(id)).map(startOf),
  });
}

/** The followers whose calls have not failed, nearest first. */
export const workingFollowers = (group: ReplicaGroupClient, leader: string): string[] =>
  nearestVoters(group, group.clientRegion).filter((id) => id !== leader && !isFailing(group, id));

/** True if the leader may sleep, nothing else explains its delay, and the others can elect another. Batchers make no takeovers. */
export const mayTakeOverFrom = (group: ReplicaGroupClient, leader: string): boolean =>
  checksLateLeaders(group) &&
  mayBeEvicted(group, leader) &&
  group.known.batcherId === null &&
  !group.known.load.explainsDelays &&
  workingFollowers(group, leader).length > group.voters.length / 2;

/** The nearest follower. One without a response may hang, so it is chosen only if the election needs it anyway. */
export function followerForTakeover(group: ReplicaGroupClient, leader: string): string {
  const followers = workingFollowers(group, leader);
  const started = followers.filter((id) => !mayBeEvicted(group, id));
  return (started.length > group.voters.length / 2 ? started : followers)[0]!;
}

/** Returns null if no takeover can follow a write. */
export function takeoverFactsOf(
  group: ReplicaGroupClient,
  leader: string,
  sentMs: number,
  deadline: Deadline,
): TakeoverFacts | null {
  if (!mayTakeOverFrom(group, leader)) return null;
  const { voters } = group;
  const [follower = "", ...others] = workingFollowers(group, leader);
  const regionOf = (id: string): string => voters.find((each) => each.id === id)?.region ?? "";
  const tripTo = (id: string): number => roundTripMs(regionOf(follower), regionOf(id));
  const quorumMs = others.map(tripTo).toSorted((a, b) => a - b)[Math.floor(voters.length / 2) - 1];
  // The pre-vote, the vote and the write each take one round.
  const neededMs = roundTripTo(group, follower) + 3 * ((quorumMs ?? 0) + roundMarginMs);
  const facts = {
    calledMs: calledMsOf(group, leader, sentMs),
    fittingMs: Date.now() + deadline.leftMs - neededMs - sentMs,
  };
  if (!hasTimeForTakeover(facts, deadline.wholeMs)) return null;
  // A store with short timers expects a short failover, however long the timeout is.
  const latestMs = Math.max(2 * group.settings.electionMaxMs, takeoverAfterMs);
  // The client's own timeout also runs during the check of its token.
  return { ...facts, fittingMs: Math.min(facts.fittingMs - deadline.postponedMs, latestMs) };
}
