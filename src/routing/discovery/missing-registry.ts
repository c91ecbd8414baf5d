/**
 * Remembers that a read has found the registry without a group. Beside a hanging replica, no batcher serves such a registry.
 * A wrong belief costs one direct read, which finds the group.
 */
import type { ServedBy } from "../../protocol/client.ts";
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
