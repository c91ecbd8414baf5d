/** Lets a build use what the list of a page has shown about its records, instead of reading them again. */
import type { ListKey } from "../../client/index.ts";
import type { Attempt } from "../attempt.ts";
import { entriesOf, type Layout } from "./layout.ts";

/** A key of a page. */
export interface Listed extends ListKey {
  readonly value?: string;
  /** Only for a record in a build: the keys of the entries that its listed value yields. */
  readonly entryKeys: readonly string[];
}

export async function withEntryKeys<Value>(
  layout: Layout<Value>,
  key: Omit<Listed, "entryKeys">,
): Promise<Listed> {
  const [id, { value }] = [layout.idIn(key.name), key];
  if (id === null || value === undefined) return { ...key, entryKeys: [] };
  const entries = await layout.dueEntries(id, { value, metadata: null });
  return { ...key, entryKeys: entries.map((entry) => layout.entryKey(entry, id)) };
}

/**
 * Takes the records as read, and assumes that exactly the entries which they name exist. Only a commit checks that, so this
 * does nothing unless each record needs a write. It also leaves records that expire to a read.
 *
 * @param states the index states at the time of the list.
 * @returns true if it has assumed anything.
 */
export function trustList<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  states: string,
  records: readonly Listed[],
): boolean {
  const entries = new Map<string, string | null>();
  for (const { name, metadata, entryKeys, expiration, lease } of records) {
    if (entryKeys.length === 0 || expiration !== undefined || lease) return false;
    const id = layout.idOf(name);
    const named = new Set(entriesOf({ metadata }).map((entry) => layout.entryKey(entry, id)));
    if (entryKeys.every((key) => named.has(key))) return false;
    // Duplicates need the entry's real owner.
    if (entryKeys.some((key) => entries.has(key))) return false;
    for (const key of entryKeys) entries.set(key, named.has(key) ? id : null);
  }
  for (const [key, value] of entries.set(layout.statesKey, states)) tx.assume(key, value);
  for (const { name, revision, value, metadata = null, metadataJson } of records)
    tx.assumeListed(name, revision, { value: value!, metadata, metadataJson });
  return true;
}
