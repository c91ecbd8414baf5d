/** The two steps of `rewrite`, each for the keys of one transaction: it repairs records, and removes orphaned entries. */
import { hasCode, type ListEntry, QuorumKVError } from "../../client/index.ts";
import type { Attempt, Seen } from "../attempt.ts";
import { describe } from "../describe.ts";
import { findDifference } from "../json.ts";
import { anyJson, decode } from "../schema.ts";
import { parseStates } from "./index-states.ts";
import { entriesOf, type Failure, indexOf, type Layout } from "./layout.ts";
import { checkFree, isUnique, type RecordWrite, writeRecord } from "./write.ts";

export interface Findings {
  readonly failed: Failure[];
  readonly outdated: RecordWrite[];
  /** The keys of index entries. */
  readonly orphans: string[];
}

export interface Repair<Value> {
  readonly layout: Layout<Value>;
  readonly change: (old: unknown) => unknown;
  readonly dryRun: boolean;
}

/** The errors that concern a single record. */
const recordCodes = [
  "invalid_value",
  "invalid_record",
  "not_unique",
  "too_many_index_entries",
  "bad_key",
  "bad_value",
] as const;

interface Planned extends RecordWrite {
  readonly old: Seen;
}

/** Takes at most three requests, however many records there are. */
export async function repairRecords<Value>(
  tx: Attempt,
  repair: Repair<Value>,
  keys: readonly string[],
): Promise<Findings> {
  const { layout, dryRun } = repair;
  const findings: Findings = { failed: [], outdated: [], orphans: [] };
  const fail = (key: string, error: unknown): void => {
    if (!hasCode(error, ...recordCodes)) throw error;
    findings.failed.push(layout.failure(key, error));
  };
  const [, ...records] = await tx.read([layout.statesKey, ...keys]);
  const writes: Planned[] = [];
  for (const [i, old] of records.entries()) {
    try {
      if (old) writes.push(await plan(tx, repair, keys[i]!, old));
    } catch (error) {
      fail(keys[i]!, error);
    }
  }
  await readEntries(tx, layout, writes);
  for (const write of writes) {
    if (await isCurrent(tx, layout, write)) continue;
    try {
      if (dryRun) await checkFree(tx, layout, write.id, write.entries.filter(isUnique));
      else await writeRecord(tx, layout, write);
      findings.outdated.push(write);
    } catch (error) {
      fail(layout.keyOf(write.id), error);
    }
  }
  return findings;
}

async function plan<Value>(
  { kv }: Attempt,
  { layout, change }: Repair<Value>,
  key: string,
  old: Seen,
): Promise<Planned> {
  const id = layout.idOf(key);
  let json = await decode(anyJson, key, old.value);
  try {
    json = change(json);
  } catch (cause) {
    const message = `change has failed for "${key}": ${describe(cause)}`;
    throw new QuorumKVError(message, { code: "invalid_value" }, { key, issues: [] }, { cause });
  }
  const { value, text } = await layout.encode(kv, key, json);
  const entries = await layout.entries(kv, id, value);
  return { id, text, entries, expiry: old.expiry, isRewrite: true, old };
}

/** Reads the entries of all records in one request, and the records that these name in another. */
async function readEntries<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  writes: readonly Planned[],
): Promise<void> {
  const keys: string[] = [];
  for (const { id, entries, old } of writes) {
    const former = [...entriesOf(old), ...(await layout.dueEntries(id, old))].filter(isUnique);
    keys.push(...[...entries, ...former].map((entry) => layout.entryKey(entry, id)));
  }
  await tx.read((await tx.read(keys)).flatMap((entry) => layout.ownerKeys(entry)));
}

async function isCurrent<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  { id, text, entries, expiry, old }: Planned,
): Promise<boolean> {
  const stored = await tx.read(entries.map((entry) => layout.entryKey(entry, id)));
  const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);
  return (
    findDifference(text, old.value) === null &&
    isSame(entries, entriesOf(old)) &&
    stored.every((entry) => entry?.value === id && isSame(entry.expiry, expiry))
  );
}

export async function removeOrphans<Value>(
  tx: Attempt,
  { layout, dryRun }: Repair<Value>,
  listed: readonly ListEntry[],
): Promise<Findings> {
  const keys = listed.flatMap((entry) => [entry.name, ...layout.ownerKeys(entry)]);
  const [states] = await tx.read([layout.statesKey, ...keys]);
  const orphans: string[] = [];
  for (const { name, value: id } of listed) {
    const [entry, record] = await tx.read([name, ...layout.ownerKeys({ value: id })]);
    if (entry?.value !== id) continue;
    const index = indexOf(name.slice(layout.name.length + 1));
    // Newer code can be building an index that this code lacks.
    const isInUse = layout.indexes.has(index)
      ? await layout.holder(name, id, record)
      : record && (index in parseStates(states?.value) || layout.isNamed(name, id, record));
    if (isInUse) continue;
    orphans.push(name);
    if (!dryRun) tx.delete(name);
  }
  return { failed: [], outdated: [], orphans };
}
