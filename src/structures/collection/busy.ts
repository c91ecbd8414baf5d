/** Decides about a key for which each attempt of a pass (pass.ts) has had a conflict. */
import { type Entry, type QuorumKV, QuorumKVError } from "../../client/index.ts";
import type { Limits } from "../options.ts";
import { entriesOf, type Failure, type Layout } from "./layout.ts";
import type { Listed } from "./listed.ts";
import type { Repair } from "./repair.ts";

const expiryOf = ({ lease, expires }: Entry): string | number | null => lease ?? expires;

/** Returns the failure of the record, or none if a build finds that the record's writer has done its work. */
export async function checkBusy<Value>(
  kv: QuorumKV,
  { layout, change }: Repair<Value>,
  listed: Listed,
  limits: Limits,
): Promise<Failure[]> {
  const isRecord = listed.name.startsWith(layout.prefix);
  if (isRecord && !change && (await isIndexed(kv, layout, listed, limits))) return [];
  const [key = listed.name] = isRecord ? [] : layout.ownerKeys({ value: listed.value! });
  const message = `"${key}" has changed during each attempt to repair it: try again when it is written less often`;
  const fields = { code: "precondition_failed", retryable: true } as const;
  return [layout.failure(key, new QuorumKVError(message, fields, { key }))];
}

/**
 * Reads the record together with the entries of its listed value, in one request that cannot have a conflict. The metadata
 * vouches for any other entry, since the write that has changed the indexed value has also stored its entry.
 */
async function isIndexed<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  { name, entryKeys }: Listed,
  limits: Limits,
): Promise<boolean> {
  const stored = await kv.entry([name, ...entryKeys], { consistency: "linearizable", ...limits() });
  const record = stored.get(name);
  if (!record) return true;
  const { id, ...parsed } = await layout.parse(name, record.value);
  if ("error" in parsed) return false;
  // Unlike `dueEntries`, this fails if the function of an index throws.
  const due = await layout.entries(kv, id, parsed.value).catch(() => null);
  const isStored = (key: string): boolean =>
    !stored.has(key) ||
    (stored.get(key)?.value === id && expiryOf(stored.get(key)!) === expiryOf(record));
  const named = entriesOf(record);
  return (
    due?.every((entry) => named.includes(entry) && isStored(layout.entryKey(entry, id))) ?? false
  );
}
