/** Inserts a record without a read: the commit checks that its keys are free, and that all indexes are complete. */
import { type QuorumKV, QuorumKVError } from "../../client/index.ts";
import { Attempt } from "../attempt.ts";
import type { Limits } from "../options.ts";
import { allComplete, isEmpty } from "./index-states.ts";
import type { Layout } from "./layout.ts";
import { isUnique, type RecordWrite, writeRecord } from "./write.ts";

export const recordExists = (key: string, id: string): QuorumKVError =>
  new QuorumKVError(`"${key}" exists already`, { code: "record_exists" }, { id });

/**
 * Returns false if nothing was written, and only a transaction that reads can decide the insert.
 *
 * @throws QuorumKVError `record_exists`
 */
export async function insertUnread<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  limits: Limits,
  record: RecordWrite,
): Promise<boolean> {
  const { id, entries } = record;
  const { statesKey } = layout;
  const key = layout.keyOf(id);
  const unique = entries.filter(isUnique).map((entry) => layout.entryKey(entry, id));

  /** Returns null after the commit, and otherwise the attempt with its conflict. */
  const commitWith = async (states: string | null): Promise<Attempt | null> => {
    const tx = new Attempt(kv, limits);
    for (const each of [key, ...unique]) tx.assume(each, null);
    tx.assume(statesKey, states);
    if (states === null) tx.put(statesKey, allComplete(layout));
    await writeRecord(tx, layout, record);
    return (await tx.commit()) ? null : tx;
  };

  /** Usually this is the first write of the collection. Its indexes are complete unless it has records. */
  const commitAfter = async (failed: Attempt): Promise<Attempt | null> => {
    if (layout.indexes.size === 0 || failed.isNamespaceNew) return commitWith(null);
    const [states, hasNoRecords] = await Promise.all([
      kv.get(statesKey, { consistency: "linearizable", ...limits() }),
      isEmpty(kv, layout, limits),
    ]);
    return states !== null || hasNoRecords ? commitWith(states) : failed;
  };

  try {
    let failed = await commitWith(JSON.stringify(allComplete(layout)));
    if (failed?.changedKey === statesKey) failed = await commitAfter(failed);
    if (failed?.changedKey !== key) return failed === null;
  } catch (error) {
    // A refusal such as `forbidden` would hide that the record or a unique value exists.
    if (error instanceof QuorumKVError && error.outcome === "not_applied" && !error.retryable)
      return false;
    throw error;
  }
  throw recordExists(key, id);
}
