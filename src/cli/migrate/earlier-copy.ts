/**
 * Decides whether a run without a state file may bring back keys that were deleted after an earlier copy. The store records
 * no deleted keys, so the evidence for that copy is a key that equals the source's, or the idempotency key of a recent run.
 */
import { hasCode } from "../../client/error.ts";
import type { QuorumKV } from "../../client/quorumkv.ts";
import { readEntries } from "./entries.ts";
import { isEqual, isStorable } from "./pass.ts";
import { maxReadKeys, type SourceKey, type WorkersKVSource } from "./source.ts";

export async function mayReviveKeys(
  source: WorkersKVSource,
  kv: QuorumKV,
  sourceId: string,
): Promise<boolean> {
  const { revision } = await kv.txn().commit();
  if (await hasAllRevisions(kv, revision!)) return false;
  let [lacksKey, hasCopy] = [false, false];
  for await (const keys of batchesOf(source)) {
    const entries = await readEntries(kv, [...keys.keys()]);
    lacksKey ||= entries.size < keys.size;
    for await (const values of hasCopy ? [] : source.values([...entries.keys()]))
      for (const [name, value] of values)
        hasCopy ||= value !== null && isEqual(keys.get(name)!, value, entries.get(name)!);
    if (lacksKey && hasCopy) return true;
  }
  return lacksKey && (await recordRun(kv, sourceId)) < revision!;
}

/** Returns the revision at the first call; 0 if the store knows only that there was one. The store remembers that call for a day, and shows it in no list or export. */
export async function recordRun(kv: QuorumKV, sourceId: string): Promise<number> {
  try {
    return (await kv.txn({ idempotencyKey: `migrate/${sourceId}` }).commit()).revision!;
  } catch (error) {
    if (hasCode(error, "result_forgotten", "retry_after_restore", "retry_with_other_permissions"))
      return 0;
    throw error;
  }
}

/** If each revision up to `last` is that of a present key, none has only deleted keys. */
async function hasAllRevisions(kv: QuorumKV, last: number): Promise<boolean> {
  const present = new Set<number>();
  for await (const { revision } of kv.keys())
    if (revision <= last && present.add(revision).size === last) break;
  return present.size === last;
}

async function* batchesOf(source: WorkersKVSource): AsyncGenerator<Map<string, SourceKey>> {
  let batch = new Map<string, SourceKey>();
  for await (const key of source.keys()) {
    if (!isStorable(key) || batch.set(key.name, key).size < maxReadKeys) continue;
    yield batch;
    batch = new Map();
  }
  yield batch;
}
