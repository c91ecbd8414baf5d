/**
 * Remembers that a read has found the registry without a group. While replica 1 is down, `KnownLeader` does not learn that.
 * No batcher serves such a registry, and a new one needs seconds to find that out beside a hanging replica.
 * A wrong belief costs one direct read, which finds the group.
 */
import type { ServedBy } from "../../../protocol/client.ts";
import type { KnownGroup } from "../known/known-group.ts";
import { isWithoutGroup } from "../known/known-leader.ts";

const missing = new WeakSet<KnownGroup>();

/** Records the replica that has served a linearizable read of the registry. */
export function noteRegistryRead(known: KnownGroup, servedBy: ServedBy): void {
  if (isWithoutGroup(servedBy)) missing.add(known);
  else missing.delete(known);
}

export const isMissingRegistry = (known: KnownGroup): boolean =>
  missing.has(known) && known.leader.presence !== "group";
