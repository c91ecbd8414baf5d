/**
 * The search for a relay that all late batches of a batcher share (docs/internals/edge-rules.md, N9). If the leader hangs, the
 * search and those batches take all connections. So it follows the first leader checks, and ends before the election.
 */
import { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { findRelay } from "../calls/find-relay.ts";
import { mayBeEvicted } from "../calls/lateness.ts";
import { checkOtherVoters } from "../attempts/late-calls.ts";
import { perGroup } from "../known/known-group.ts";
import { maxColdStartMs } from "../../protocol/cold-starts.ts";

const lastSearchOf = perGroup(() => ({ isFound: Promise.resolve(false), pause: new Deadline(0) }));

/**
 * Returns true if calls to the leader now take a relay.
 *
 * @param callMs the usual duration of a direct call.
 */
export async function searchRelay(
  group: ReplicaGroupClient,
  leader: string,
  callMs: number,
): Promise<boolean> {
  const last = lastSearchOf(group.known);
  const { contactTimeoutMs } = group.settings;
  if (last.pause.isOver && !group.known.load.explainsDelays) {
    // The followers replace a hanging leader within this time.
    last.pause = new Deadline(3 * contactTimeoutMs);
    const isCold = group.voters.some(({ id }) => mayBeEvicted(group, id));
    if (!isCold) checkOtherVoters(group, leader);
    const limitMs = isCold
      ? maxColdStartMs
      : Math.max(contactTimeoutMs, Math.min(2 * callMs, maxColdStartMs));
    last.isFound = findRelay(group, leader, new Deadline(limitMs));
  }
  return (await last.isFound) && group.health.relayTo(leader) !== null;
}
