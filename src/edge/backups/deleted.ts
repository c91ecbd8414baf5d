import { type KeyRange, prefixRange } from "../../kv/key-range.ts";
import { maxListKeys } from "../../protocol/limits.ts";
import { Deadline } from "../deadline.ts";
import type { EdgeBindings } from "../env.ts";
import type { ReplicaGroupClient } from "../group/calls/client.ts";
import { recordPrefix } from "../group/discovery/registry-keys.ts";
import { listEntries, type RegistryPage } from "../namespaces/registry/list.ts";
import type { RegistryEntry } from "../namespaces/registry/entries.ts";
import { listBackedUp } from "./catalog.ts";

/**
 * Returns the deleted namespaces that still have backups. Only a record in the registry shows a deletion: backups of a
 * name without a record may be those of a lost store, which wait for their restore.
 *
 * @param existing all entries of the registry.
 * @param timeoutMs the time for each page of the registry.
 */
export async function findDeletedWithBackups(
  env: EdgeBindings,
  registry: ReplicaGroupClient,
  existing: readonly RegistryEntry[],
  timeoutMs: number,
): Promise<RegistryEntry[]> {
  const unlisted = new Set(await listBackedUp(env));
  for (const { namespace } of existing) unlisted.delete(namespace);
  if (unlisted.size === 0) return [];
  const deleted: RegistryEntry[] = [];
  for (let rest: KeyRange | null = prefixRange(recordPrefix); rest !== null;) {
    const deadline = new Deadline(timeoutMs);
    const page: RegistryPage = await listEntries(registry, null, rest, maxListKeys, deadline);
    deleted.push(...page.entries.filter(({ namespace }) => unlisted.has(namespace)));
    ({ rest } = page);
  }
  return deleted;
}
