/**
 * Tests whether only the direct link to a replica is at fault. This serves callers whose own calls get no hedges: status calls
 * and the batches of a batcher. It sends empty batches, which wake nobody.
 */
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "./client.ts";
import { maxDelayMs } from "../../protocol/cold-starts.ts";
import { isLate } from "./lateness.ts";
import { emptyBatch, send } from "./transport.ts";

/**
 * Sends a replica an empty batch directly and through each other voter. Returns true if a relay is much faster, so that
 * later calls take it.
 */
export async function findRelay(
  group: ReplicaGroupClient,
  id: string,
  deadline: Deadline,
): Promise<boolean> {
  const { health, voters, known } = group;
  if (health.relayTo(id) !== null) return true;
  // Further calls would add to an overload.
  if (known.load.explainsDelays || health.isShedding(id)) return false;
  const ended = { direct: new AbortController(), relayed: new AbortController() };
  const tryPath = (via: string, { signal }: AbortController): Promise<unknown> =>
    send(group, { ...emptyBatch(id, deadline.until(signal)), via });
  const relays = voters.filter((voter) => voter.id !== id && !health.isUnreachable(voter.id));
  const direct = tryPath(id, ended.direct);
  // The transport has logged each error.
  await Promise.any([direct, ...relays.map((via) => tryPath(via.id, ended.relayed))]).catch(
    () => null,
  );
  ended.relayed.abort();
  // A replica that is slow itself responds on all paths at once. Its direct response then cancels the relay.
  await isLate(direct, maxDelayMs);
  ended.direct.abort();
  return health.relayTo(id) !== null;
}
