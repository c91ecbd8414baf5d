import { createHash } from "node:crypto";
import type { QuorumKV } from "../../client/quorumkv.ts";
import type { Entry } from "../../client/value.ts";

export type StoredEntry = Entry<string | Uint8Array | ArrayBuffer>;

/** Reads up to 100 keys of the store. Those without a value are left out. */
export async function readEntries(
  kv: QuorumKV,
  names: readonly string[],
): Promise<ReadonlyMap<string, StoredEntry>> {
  const found = new Map<string, StoredEntry>();
  if (names.length === 0) return found;
  const transaction = kv.txn();
  for (const name of names) transaction.get(name);
  const { results } = await transaction.commit();
  for (const [i, name] of names.entries()) {
    const result = results[i]!;
    const listed = result.op === "get" ? result.entry : null;
    // The value did not fit into the response.
    const entry = listed?.omitted ? await kv.entry(name, "arrayBuffer") : listed;
    if (entry !== null) found.set(name, entry);
  }
  return found;
}

export const bytesOf = (value: string | Uint8Array | ArrayBuffer): Buffer =>
  typeof value === "string" ? Buffer.from(value) : Buffer.from(value as Uint8Array);

export const digestOf = (value: string | Uint8Array | ArrayBuffer): string =>
  createHash("sha256").update(bytesOf(value)).digest("base64");
