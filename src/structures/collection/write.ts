/**
 * Adds the write of a record to a transaction. The callers hold the turn of the transaction.
 *
 * Invariants: a record and its index entries change in one transaction, and expire together. Other tools can change a
 * record alone. So an entry counts only if the value of its record yields it, and a record removes a unique entry only
 * while that entry names it.
 */
import {
  QuorumKVError,
  type TouchOptions,
  type TransactionPutOptions,
} from "../../client/index.ts";
import { parseExactJson, toAsciiJson } from "../../client/json.ts";
import type { Attempt, Seen } from "../attempt.ts";
import { hasAllIndexes, incomplete, statesForWrite } from "./index-states.ts";
import { entriesOf, indexOf, invalidRecord, type Layout, maxMetadataBytes } from "./layout.ts";

export interface RecordWrite {
  readonly id: string;
  readonly text: string;
  readonly entries: readonly string[];
  readonly expiry: TransactionPutOptions;
  /** Writes all entries, also to incomplete indexes. */
  readonly isRepair?: boolean;
  /** Keeps the metadata of other writers. A repair always does. */
  readonly keepsMetadata?: boolean;
  /** Only for an unchanged text: the entries of indexes that this code lacks. They stay, and so do the states of all indexes. */
  readonly foreign?: readonly string[];
}

export const isUnique = (entry: string): boolean => entry.startsWith("unique/");

/**
 * Returns the metadata of `old` with these index entries in place of its own.
 *
 * @throws QuorumKVError `invalid_record` if that would destroy the metadata of another writer.
 */
export function withEntries(
  key: string,
  old: Seen | null,
  entries: readonly string[],
): Pick<TransactionPutOptions, "metadata" | "metadataJson"> {
  const { metadata = null, metadataJson } = old ?? {};
  const hasEntries = entriesOf(old).length > 0;
  if (!hasEntries && entries.length === 0) return { metadata, metadataJson };
  const stored = metadataJson === undefined ? (metadata ?? {}) : parseExactJson(metadataJson);
  const { entries: former = [], ...others } = stored as Readonly<Record<string, unknown>>;
  const json = toAsciiJson(entries.length > 0 ? { ...others, entries } : others);
  const isObject = typeof metadata === "object" && !Array.isArray(metadata);
  if (isObject && (hasEntries || toAsciiJson(former) === "[]") && json.length <= maxMetadataBytes)
    return json === "{}" ? {} : { metadata: JSON.parse(json), metadataJson: json };
  const message = `the metadata of "${key}" has no room for the field entries, which names its index entries: move that metadata into the value, or replace the record with put`;
  throw invalidRecord(key, message);
}

/** @throws QuorumKVError `not_unique`, `index_incomplete` or `invalid_record`, before it has added a write of the record. */
export async function writeRecord<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  { id, text, entries, expiry, isRepair = false, keepsMetadata = isRepair, foreign }: RecordWrite,
): Promise<void> {
  const key = layout.keyOf(id);
  const [old = null] = await tx.peek([key, layout.statesKey]);
  const metadata = withEntries(key, keepsMetadata ? old : null, [...entries, ...(foreign ?? [])]);
  const [named, due] = [entriesOf(old), await layout.dueEntries(id, old)];
  const kept = entries.filter((entry) => named.includes(entry) && due.includes(entry));
  // A record that has lost one entry, as by a restore, has probably lost all.
  const isIntact = !isRepair && kept.every((entry) => tx.mayHave(layout.entryKey(entry, id), id));
  const added = entries.filter((entry) => !isIntact || !kept.includes(entry));
  const claimed = added.filter(isUnique);
  await checkFree(tx, layout, id, claimed);
  const states = foreign ? {} : await statesForWrite(tx, layout);
  for (const entry of isRepair || layout.allowIncomplete ? [] : claimed) {
    const index = indexOf(entry);
    // A record that keeps its value adds no duplicate.
    if (states[index] !== "complete" && !due.includes(entry)) throw incomplete(layout.name, index);
  }
  const outdated = [...named, ...due].filter(
    (entry) => !entries.includes(entry) && !foreign?.includes(entry),
  );
  await removeEntries(tx, layout, id, outdated);
  for (const entry of hasEnd(expiry) || hasEnd(old?.expiry) ? entries : added)
    tx.put(layout.entryKey(entry, id), id, expiry);
  // Newer code can add entries before the commit. Their indexes are incomplete after this write, and the build that
  // completes them removes orphaned entries.
  if (layout.indexes.size === 0 && named.length === 0) tx.relax(key);
  tx.put(key, text, { ...expiry, ...metadata, contentType: "application/json" });
}

/** Gives a record and its entries a new expiry. Returns false if there is no such record. */
export async function touchRecord<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  id: string,
  expiry: TouchOptions,
): Promise<boolean> {
  const recordKey = layout.keyOf(id);
  tx.prefetch(layout.statesKey);
  const [old] = await tx.peek([recordKey]);
  if (!old) return tx.read([recordKey]).then(() => false);
  // The metadata also names the entries of indexes that this code lacks, which therefore stay complete.
  const entries = new Set([...entriesOf(old), ...(await layout.dueEntries(id, old))]);
  const renew = async (entry: string): Promise<void> => {
    const key = layout.entryKey(entry, id);
    const isTaken = isUnique(entry) && !(await tx.expects(key, id)) && (await tx.read([key]))[0];
    if (!isTaken) tx.put(key, id, expiry);
  };
  await Promise.all([...entries].map(renew));
  // The same value has the same entries, unless newer code adds one for a further index. A changed index function
  // must have a new name, and so counts as one. Bytes that are not UTF-8 never equal their text.
  if (!old.value.includes("\uFFFD") && (await hasAllIndexes(tx, layout)))
    tx.relax(recordKey, old.value);
  else await tx.read([recordKey]);
  tx.touch(recordKey, old, expiry);
  return true;
}

/** Returns false if there is no such record. */
export async function deleteRecord<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  id: string,
): Promise<boolean> {
  const [old] = await tx.read([layout.keyOf(id)]);
  if (!old) return false;
  await removeEntries(tx, layout, id, [...entriesOf(old), ...(await layout.dueEntries(id, old))]);
  tx.delete(layout.keyOf(id));
  return true;
}

async function removeEntries<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  id: string,
  entries: readonly string[],
): Promise<void> {
  const remove = async (entry: string): Promise<void> => {
    const key = layout.entryKey(entry, id);
    if (!isUnique(entry) || (await tx.expects(key, id))) tx.delete(key);
  };
  await Promise.all([...new Set(entries)].map(remove));
}

export function notUnique(name: string, entry: string, owner: string): QuorumKVError {
  const index = entry.split("/")[1]!;
  const message = `another record of ${name} has this ${index}`;
  return new QuorumKVError(message, { code: "not_unique" }, { index, id: owner });
}

/** @throws QuorumKVError `not_unique` */
export async function checkFree<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  id: string,
  entries: readonly string[],
): Promise<void> {
  const keys = entries.map((entry) => layout.entryKey(entry, id));
  for (const [i, owner] of (await tx.readBeforeWrite(keys)).entries()) {
    if (!owner || owner.value === id) continue;
    const [other] = await tx.read(layout.ownerKeys(owner));
    if (await layout.holder(keys[i]!, owner.value, other))
      throw notUnique(layout.name, entries[i]!, owner.value);
  }
}

const hasEnd = (expiry: TransactionPutOptions = {}): boolean =>
  Object.values(expiry).some((end) => (end ?? null) !== null);
