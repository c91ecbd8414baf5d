/**
 * Adds the write of a record to a transaction. The callers hold the turn of the transaction.
 *
 * Invariants: a record and its index entries change in one transaction, and expire together. An entry counts only if its
 * record names it, so a record that the plain client has deleted blocks no unique value.
 */
import { hasCode, QuorumKVError, type TransactionPutOptions } from "../../client/index.ts";
import type { Attempt, Seen } from "../attempt.ts";
import { decode } from "../schema.ts";
import { incomplete, statesForWrite } from "./index-states.ts";
import { entriesOf, indexOf, type Layout } from "./layout.ts";

export interface RecordWrite {
  readonly id: string;
  readonly text: string;
  readonly entries: readonly string[];
  readonly expiry: TransactionPutOptions;
  /** Does not trust the entries that the old record names, and writes to incomplete indexes. */
  readonly isRewrite?: boolean;
}

export const isUnique = (entry: string): boolean => entry.startsWith("unique/");

/** @throws QuorumKVError `not_unique` or `index_incomplete`, before it has added a write of the record. */
export async function writeRecord<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  { id, text, entries, expiry, isRewrite = false }: RecordWrite,
): Promise<void> {
  const key = layout.keyOf(id);
  const [old = null] = await tx.read([key, layout.statesKey]);
  const held = entriesOf(old);
  const added = entries.filter((entry) => isRewrite || !held.includes(entry));
  const claimed = added.filter(isUnique);
  await checkFree(tx, layout, id, claimed);
  const states = await statesForWrite(tx, layout);
  for (const entry of isRewrite || layout.allowIncomplete ? [] : claimed) {
    const index = indexOf(entry);
    // A record that keeps its value adds no duplicate.
    if (states[index] !== "complete" && !(await dueEntries(layout, id, old)).includes(entry))
      throw incomplete(layout.name, index);
  }
  for (const entry of held) if (!entries.includes(entry)) tx.delete(layout.entryKey(entry, id));
  for (const entry of hasEnd(expiry) || hasEnd(old?.expiry) ? entries : added)
    tx.put(layout.entryKey(entry, id), id, expiry);
  const metadata = entries.length > 0 ? { entries } : null;
  tx.put(key, text, { ...expiry, metadata, contentType: "application/json" });
}

/** Returns false if there is no such record. */
export async function deleteRecord<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  id: string,
): Promise<boolean> {
  const [old] = await tx.read([layout.keyOf(id)]);
  for (const entry of entriesOf(old)) tx.delete(layout.entryKey(entry, id));
  if (old) tx.delete(layout.keyOf(id));
  return old !== null;
}

async function checkFree<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  id: string,
  entries: readonly string[],
): Promise<void> {
  const owners = await tx.read(entries.map((entry) => layout.entryKey(entry, id)));
  for (const [i, owner] of owners.entries()) {
    if (!owner || owner.value === id) continue;
    const [other] = await tx.read([layout.keyOf(owner.value)]);
    if (!entriesOf(other).includes(entries[i]!)) continue;
    const index = entries[i]!.split("/")[1]!;
    const message = `another record of ${layout.name} has this ${index}`;
    throw new QuorumKVError(message, { code: "not_unique" }, { index, id: owner.value });
  }
}

/** Returns the entries that this code would give a stored record. */
async function dueEntries<Value>(
  layout: Layout<Value>,
  id: string,
  record: Seen | null,
): Promise<string[]> {
  try {
    if (!record) return [];
    return await layout.entries(id, await decode(layout.schema, layout.keyOf(id), record.value));
  } catch (error) {
    if (hasCode(error, "invalid_record", "invalid_value", "too_many_index_entries")) return [];
    throw error;
  }
}

const hasEnd = (expiry: TransactionPutOptions = {}): boolean =>
  Object.values(expiry).some((end) => (end ?? null) !== null);
