/**
 * Says how long the edge waits for a call that a replica can serve at once, such as a read or a status request.
 *
 * Such a call normally takes one round trip. The longer it stays without a response, the more the edge concludes. For example, with
 * a round trip of 80 ms, the call reaches these stages:
 *
 * - _starting_ at 130 ms: the replica probably needs a cold start, so the others should start too.
 * - _delayed_ at 330 ms: the edge also asks another voter.
 * - _silent_ at 1,330 ms: neither a cold start nor a queue explains the wait, and the replica counts as unreachable. If the replica
 *   is in memory and its group has no load, the call is already silent at 330 ms.
 *
 * A large response takes time on a healthy link, so a call reaches no stage while its replica is sending one.
 * No stage ends the call, which may still succeed, unless another call needs its connection (priority.ts).
 *
 * An attempt at the leader may also wait for a commit, so it has another threshold: attempts/response-time.ts says when it is _late_.
 */
import {
  maxColdStartMs,
  maxCreationMs,
  maxDelayMs,
  startingMs,
} from "../../protocol/cold-starts.ts";
import { regionOfPlacedId } from "../../protocol/member-ids.ts";
import { type EmptyResponse, emptyResponseOf } from "../known/seen-empty.ts";
import { roundTripMs } from "../../base/regions.ts";
import type { ReplicaGroupClient } from "./client.ts";

/** The longest pause between two attempts. A shorter one would let many waiting requests overload the replicas. */
export const maxBackoffMs = 250;

/** The timeout of a call that may have to create its object. */
export const callTimeoutMs = maxCreationMs + maxDelayMs;

/** The interval at which `isLate` calls `isExcused` again, in ms. */
const excuseCheckMs = 50;

type Stage = "starting" | "delayed" | "silent";

/** True if a call to the replica may have to wait for a cold start. */
export const mayBeEvicted = ({ settings, health }: ReplicaGroupClient, id: string): boolean =>
  settings.quiesceAfterMs > 0 && !health.isInMemory(id);

/**
 * True if the edge acts on a late leader, with leader checks, hedges and takeovers. In a local cluster, election timeouts can
 * be so short that the followers replace a hanging leader before a leader check could. The edge then leaves that to them.
 */
export const checksLateLeaders = ({ settings }: ReplicaGroupClient): boolean =>
  settings.contactTimeoutMs < settings.electionMinMs;

/** True if a replica is unreachable, or its last call has failed. */
export function isFailing({ health, errors }: ReplicaGroupClient, id: string): boolean {
  const error = errors.lastOf(id);
  return (
    health.isUnreachable(id) || (error !== null && !health.hasRespondedSince(id, error.atMs - 1))
  );
}

/** The round trip to a voter, in ms; 0 if it is unknown. */
export function roundTripTo({ voters, clientRegion }: ReplicaGroupClient, id: string): number {
  const region = voters.find((voter) => voter.id === id)?.region ?? regionOfPlacedId(id) ?? "";
  return roundTripMs(clientRegion ?? region, region);
}

/** Returns the time after which a call reaches a stage, in ms. */
export function dueMs(group: ReplicaGroupClient, id: string, stage: Stage): number {
  const distanceMs = roundTripTo(group, id);
  if (stage === "starting") return distanceMs + startingMs;
  const mayBeSlow = mayBeEvicted(group, id) || group.known.load.mayHaveQueues;
  return distanceMs + maxDelayMs + (stage === "silent" && mayBeSlow ? maxColdStartMs : 0);
}

/** Resolves to true when a call that began at the Unix time `startMs` reaches the stage, and to false if it ends before that. */
export function reaches(
  stage: Stage,
  group: ReplicaGroupClient,
  id: string,
  call: Promise<unknown>,
  startMs = Date.now(),
): Promise<boolean> {
  const leftMs = Math.max(0, startMs + dueMs(group, id, stage) - Date.now());
  return isLate(call, leftMs, () => group.health.isSending(id, startMs));
}

/**
 * Returns how much longer a creation waits for the replica `id` after `other` has responded, in ms.
 *
 * The replica may be down, or only start more slowly. So it gets twice the time that `other` has needed beyond its round trip:
 * if both are equally far and `other` took 600 ms to start, the creation waits another 600 ms. That extra time is limited to
 * 1,000 ms and to a quarter of `leftMs`, but is always at least 250 ms.
 *
 * @param leftMs the remaining time of the request, most of which is needed for three more round trips and an election.
 */
export function untilLeftOutMs(
  group: ReplicaGroupClient,
  id: string,
  other: EmptyResponse,
  leftMs: number,
): number {
  const otherMs = roundTripTo(group, other.id);
  const graceMs = Math.max(
    maxDelayMs,
    Math.min(other.tookMs - otherMs, maxColdStartMs, leftMs / 4),
  );
  return Math.max(0, other.atMs - otherMs + roundTripTo(group, id) + graceMs - Date.now());
}

/**
 * The replica `other` has responded that it has no group, and the call to `id` is still open. Waits for that call for
 * `untilLeftOutMs`, and then marks `id` as left out, so that no later step of the creation waits for it again.
 */
export async function waitOrLeaveOut(
  group: ReplicaGroupClient,
  id: string,
  call: Promise<unknown>,
  other: EmptyResponse,
  leftMs = Infinity,
): Promise<void> {
  const { known, health } = group;
  // A creation calls the replicas several times. If this replica has not responded to the first round of calls either, its
  // time counts from that round.
  const first = emptyResponseOf(known, other.id);
  const hasMissedFirst = first !== null && !health.hasRespondedSince(id, first.atMs - first.tookMs);
  if (
    !health.isLeftOut(id) &&
    (await isLate(call, untilLeftOutMs(group, id, hasMissedFirst ? first : other, leftMs)))
  )
    health.leaveOut(id);
}

/**
 * Resolves to true if `response` is still pending after `ms`, and to false as soon as it settles. Keeps waiting while
 * `isExcused()` is true. This is only a timer: the caller chooses the threshold.
 */
export function isLate(
  response: Promise<unknown>,
  ms: number,
  isExcused = (): boolean => false,
): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const check = (): void => {
    if (isExcused()) timer = setTimeout(check, excuseCheckMs);
    else resolve(true);
  };
  let timer = setTimeout(check, ms);
  const arrive = (): void => resolve(false);
  response.then(arrive, arrive);
  return promise.finally(() => clearTimeout(timer));
}
