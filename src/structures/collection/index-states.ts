/**
 * Tracks which indexes contain every record. One key of the collection holds their states, and each write of a record
 * has that key as a condition.
 *
 * Invariant: the key names an index only while every write maintains that index. Code that lacks an index removes it from
 * the key, in the transaction of its write. So an index is complete once a pass (pass.ts) has handled all records while the
 * key stayed unchanged, whichever versions of the application run together.
 */
import { type QuorumKV, QuorumKVError } from "../../client/index.ts";
import type { Attempt } from "../attempt.ts";
import { parseJson } from "../json.ts";
import type { Limits, TrackedLimits } from "../options.ts";
import { warn } from "../warnings.ts";
import type { Layout } from "./layout.ts";

export type States = Readonly<Record<string, "complete" | "building">>;

export const parseStates = (text: string | null | undefined): States =>
  Object(parseJson(text ?? "")) as States;

export const incomplete = (name: string, index: string, retryable = false): QuorumKVError =>
  new QuorumKVError(
    `${index} of ${name} may lack records, because it is new, or code without it has written one: call buildIndexes when no such code runs any more, and set allowIncomplete to correct the duplicates that it reports`,
    { code: "index_incomplete", retryable },
    { index: index.split("/")[1] },
  );

/** The usual states of a collection that has had a write. */
export const allComplete = <Value>({ indexes }: Layout<Value>): States =>
  Object.fromEntries([...indexes.keys()].map((index) => [index, "complete"]));

export const firstIncomplete = <Value>(
  { indexes }: Layout<Value>,
  states: States,
): string | undefined => [...indexes.keys()].find((index) => states[index] !== "complete");

/** Returns a warning for each index that a write by this code makes incomplete. */
const warningsFor = <Value>({ name, indexes }: Layout<Value>, states: States): string[] =>
  Object.keys(states)
    .filter((index) => !indexes.has(index))
    .map(
      (index) =>
        `a write has made ${index} of ${name} incomplete, because its definition lacks that index: if the index is still in use, call buildIndexes with the full definition`,
    );

/** Returns the states after a write by this code, and adds their change to the transaction. */
export async function statesForWrite<Value>(tx: Attempt, layout: Layout<Value>): Promise<States> {
  const [stored] = await tx.read([layout.statesKey]);
  let known = Object.entries(parseStates(stored?.value));
  const count = known.length;
  if (!stored && layout.indexes.size > 0) {
    // Another first write would create the key too, and so conflict with this one.
    if (tx.isNamespaceNew || (await isEmpty(tx.kv, layout, tx.limits)))
      known = Object.entries(allComplete(layout));
    else await tx.confirm();
  }
  tx.warnings.push(...warningsFor(layout, Object.fromEntries(known)));
  const kept = known.filter(([index]) => layout.indexes.has(index));
  const states = Object.fromEntries(kept);
  if (!stored || kept.length < count) tx.put(layout.statesKey, states);
  return states;
}

/** Returns true if this code has each index that the key names, which the commit checks. The caller prefetches the key. */
export async function hasAllIndexes<Value>(tx: Attempt, layout: Layout<Value>): Promise<boolean> {
  const stored = tx.fetchedValue(layout.statesKey);
  const hasAll = Object.keys(parseStates(stored)).every((index) => layout.indexes.has(index));
  return stored !== null && hasAll && tx.expects(layout.statesKey, stored);
}

/** @throws QuorumKVError `index_incomplete` if a read of the index can miss records. */
export async function checkReadable<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  index: string,
  stored: string | undefined,
  limits: Limits,
): Promise<void> {
  if (layout.allowIncomplete || parseStates(stored)[index] === "complete") return;
  if (stored === undefined) {
    // The first write creates the key. That may have happened since the read.
    if (await isEmpty(kv, layout, limits)) return;
    const created = await kv.entry(layout.statesKey, { consistency: "linearizable", ...limits() });
    // A build writes the key twice, and has added entries that the read lacks.
    if (created?.version === 1 && parseStates(created.value)[index] === "complete") return;
  }
  throw incomplete(layout.name, index);
}

/**
 * Makes the completeness of an index a condition. `allowIncomplete` does not apply: a range that lacks records protects nothing.
 *
 * @throws QuorumKVError `index_incomplete`
 */
export async function requireComplete<Value>(
  tx: Attempt,
  layout: Layout<Value>,
  index: string,
): Promise<void> {
  const [stored] = await tx.read([layout.statesKey]);
  if (parseStates(stored?.value)[index] === "complete") return;
  if (!stored) {
    if (tx.isNamespaceNew || (await isEmpty(tx.kv, layout, tx.limits))) return;
    // If the first write has happened since the read, the attempt has a conflict.
    await tx.lookUp([]);
  }
  throw incomplete(layout.name, index);
}

export const isEmpty = async <Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  limits: Limits,
): Promise<boolean> => (await firstRecordKey(kv, layout, limits)) === undefined;

async function firstRecordKey<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  limits: Limits,
): Promise<string | undefined> {
  const keys = layout.recordKeys(kv, () => ({ consistency: "linearizable", ...limits() }));
  return (await keys.next()).value ?? undefined;
}

/**
 * Adds the indexes of this code to the key, and keeps the others. Returns the revision that the key must keep during the
 * build, or null if there is no collection.
 */
export async function beginBuild<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  limits: TrackedLimits,
): Promise<number | null> {
  const [key, indexes] = [layout.statesKey, [...layout.indexes.keys()]];
  const building = Object.fromEntries(indexes.map((index) => [index, "building"]));
  for (;;) {
    const stored = await kv.entry(key, { consistency: "linearizable", ...limits() });
    const states = parseStates(stored?.value);
    if (stored && indexes.every((index) => index in states)) return stored.revision;
    // This condition keeps the put from creating a namespace again that has been deleted since the read.
    const existing = stored ? key : await firstRecordKey(kv, layout, limits);
    if (existing === undefined) return null;
    const txn = kv
      .txn(limits())
      .check({ key, revision: stored?.revision ?? 0 })
      .check({ key: existing, exists: true });
    const commit = txn.put(key, { ...building, ...states }).commit();
    const { succeeded, revision } = await limits.track(commit, (outcome) => outcome.succeeded);
    if (succeeded) return revision;
  }
}

/** Names only the indexes of this code in the key. Returns the revision that the key must keep during the `rewrite`. */
export async function beginRewrite<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  limits: TrackedLimits,
): Promise<number> {
  let old: States = {};
  let isChanged = false;
  const change = (stored: string | null): string | undefined => {
    old = parseStates(stored);
    const indexes = [...layout.indexes.keys()];
    const isSame = Object.keys(old).toSorted().join() === indexes.toSorted().join();
    isChanged = stored === null || !isSame;
    if (!isChanged) return undefined;
    return JSON.stringify(
      Object.fromEntries(indexes.map((index) => [index, old[index] ?? "building"])),
    );
  };
  const options = { contentType: "application/json", ...limits() };
  const updating = kv.update(layout.statesKey, change, options);
  const { revision } = (await limits.track(updating, () => isChanged))!;
  for (const message of warningsFor(layout, old)) warn(kv, message);
  return revision;
}

/**
 * Checks that no code without an index has written since `beginBuild` or `beginRewrite`. Returns the states after the call.
 *
 * @param isDone true if all records have been written since, which completes the indexes.
 * @throws QuorumKVError `index_incomplete`
 */
export async function continueBuilding<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  revision: number,
  isDone: boolean,
  limits: TrackedLimits,
): Promise<States> {
  const key = layout.statesKey;
  for (;;) {
    const stored = await kv.entry(key, { consistency: "linearizable", ...limits() });
    const states = parseStates(stored?.value);
    const missing = firstIncomplete(layout, states);
    if (missing === undefined) return states;
    // Older code may have begun the rewrite, without some of these indexes.
    const isBuilding = [...layout.indexes.keys()].every((index) => index in states);
    if (stored?.revision !== revision || !isBuilding) throw incomplete(layout.name, missing);
    if (!isDone) return states;
    // The indexes of other code keep their states. The condition of `insert` expects the order of the definition.
    const all = { ...allComplete(layout), ...states, ...allComplete(layout) };
    const commit = kv.txn(limits()).check({ key, revision }).put(key, all).commit();
    if ((await limits.track(commit, (outcome) => outcome.succeeded)).succeeded) return all;
  }
}
