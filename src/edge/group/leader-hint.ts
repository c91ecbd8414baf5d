import type { ReplicaGroupClient } from "./client.ts";
import { roundTripMs, sortByLatency } from "./regions.ts";

/** The time for a response beyond the round trip, in ms. It lets the platform start an object. */
const maxDelayMs = 300;

/**
 * Asks the nearest replica for the leader, and the next ones while they sleep and know none. Unlike a search, this wakes
 * no group, so a write can leave it asleep. Returns null if the leader has to be searched for.
 */
export async function askForLeader(
  group: ReplicaGroupClient,
  deadline: AbortSignal,
): Promise<string | null> {
  const { voters, clientRegion, known } = group;
  for (const id of sortByLatency(voters, clientRegion, null)) {
    const { region } = voters.find((voter) => voter.id === id)!;
    const timeout = AbortSignal.timeout(roundTripMs(clientRegion ?? region, region) + maxDelayMs);
    const signal = AbortSignal.any([deadline, timeout]);
    const batch = await group.send(id, [], signal, { findLeader: true }).catch(() => null);
    if (batch === null) return null;
    known.noteSequence(batch.sequence, batch.servedBy.epoch);
    if (batch.leader !== undefined && known.leader === null)
      known.noteLeader(batch.leader, batch.servedBy.term);
    if (batch.leader !== undefined || batch.last === undefined) return batch.leader ?? null;
  }
  return null;
}
