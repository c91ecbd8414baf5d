/**
 * Remembers that replica 1 has just responded without a group, so that a write can begin with the reservation.
 * A wrong belief costs one trip and does no harm, because the reservation finds a group that exists.
 */
import type { ClientBatchResult } from "../../../protocol/client.ts";
import type { KnownGroup } from "./known-group.ts";
import { isWithoutGroup } from "./known-leader.ts";

/** After this time, in ms, another isolate may well have created the namespace. */
const maxAgeMs = 1000;

const seenMs = new WeakMap<KnownGroup, number>();

/** Records a response of replica 1. Other replicas can be empty beside a group, as after a rise of REPLICAS. */
export function noteIfEmpty(known: KnownGroup, { servedBy, results }: ClientBatchResult): void {
  if (isWithoutGroup(servedBy) && results[0]?.type !== "notLeader") seenMs.set(known, Date.now());
  else forgetEmpty(known);
}

export const forgetEmpty = (known: KnownGroup): void => void seenMs.delete(known);

export const wasJustEmpty = (known: KnownGroup): boolean =>
  known.leader.presence !== "group" &&
  known.voters.length === 0 &&
  Date.now() - (seenMs.get(known) ?? -Infinity) < maxAgeMs;
