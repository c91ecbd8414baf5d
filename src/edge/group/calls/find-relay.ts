/**
 * Tests whether only the direct link to a replica is at fault. This serves callers whose own calls get no copies: status calls
 * and the batches of a batcher. The probes are empty batches, which wake nobody.
 */
import type { Deadline } from "../../deadline.ts";
import type { ReplicaGroupClient } from "./client.ts";
import { emptyBatch, send } from "./transport.ts";

/** Probes a replica directly and through each other voter. Returns true if a relay has responded first, so that later calls take it. */
export async function findRelay(
  group: ReplicaGroupClient,
  id: string,
  deadline: Deadline,
): Promise<boolean> {
  const { health, voters, known } = group;
  if (health.relayTo(id) !== null) return true;
  // Further calls would add to an overload.
  if (known.load.explainsDelays || health.isShedding(id)) return false;
  const ended = new AbortController();
  const call = emptyBatch(id, deadline.until(ended.signal));
  const relays = voters.map((voter) => voter.id).filter((via) => !health.isUnreachable(via));
  const paths = [...new Set([id, ...relays])];
  // The transport has logged each error.
  await Promise.any(paths.map((via) => send(group, { ...call, via }))).catch(() => null);
  ended.abort();
  return health.relayTo(id) !== null;
}
