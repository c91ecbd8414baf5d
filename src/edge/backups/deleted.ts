import pMap from "p-map";
import { type KeyRange, prefixRange } from "../../kv/key-range.ts";
import { maxListKeys } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import type { EdgeBindings } from "../../base/bindings.ts";
import { recordPrefix } from "../../base/registry-keys.ts";
import { listEntries, type RegistryPage } from "../namespaces/registry/list.ts";
import type { RegistryEntry } from "../namespaces/registry/entries.ts";
import { bucketOf } from "./bucket.ts";
import { type Backup, listBackedUp, readCatalog } from "./catalog.ts";
import { readRemovals } from "./removals.ts";
import type { Group } from "../../routing/group.ts";

/**
 * Returns the deleted namespaces that still have backups. Only a record in the registry shows a deletion: backups of a
 * name without a record may be those of a lost store, which wait for their restore.
 *
 * @param existing all entries of the registry.
 * @param timeoutMs the time for each page of the registry.
 */
export async function findDeletedWithBackups(
  env: EdgeBindings,
  registry: Group,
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

/** The Unix time in ms at which the last of these backups began; 0 without one. */
export const lastBeginOf = (backups: readonly Backup[]): number =>
  backups.reduce((last, { beganMs, createdMs }) => Math.max(last, beganMs ?? createdMs), 0);

/** Leaves out the namespaces that were deleted after their last backup. */
export async function withoutDeleted(
  env: EdgeBindings,
  names: readonly string[],
): Promise<string[]> {
  const { deleted } = await readRemovals(env);
  const hasOwner = async (name: string): Promise<boolean> =>
    !deleted.has(name) ||
    lastBeginOf((await readCatalog(bucketOf(env, name)!, name)).backups) > deleted.get(name)!;
  const isListed = await pMap(names, hasOwner, { concurrency: 6 });
  return names.filter((_, i) => isListed[i]);
}
