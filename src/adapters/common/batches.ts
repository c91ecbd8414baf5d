/** Writes many keys with few requests: a Worker may send only a limited number of them. */
import { bytesPerKey, Rounds } from "../../structures/bulk-rounds.ts";
import { inSteps, type Track } from "../../structures/steps.ts";
import {
  hasCode,
  type PutOptions,
  type QuorumKV,
  QuorumKVError,
  type Transaction,
} from "../../client/index.ts";
import { connectionOf } from "../../client/quorumkv.ts";

export interface Item {
  readonly key: string;
  readonly value: string;
  readonly options: Pick<PutOptions, "ttl" | "expirationTtl" | "expiration" | "metadata">;
}

/** The limits of a transaction: its operations, and the bytes of its JSON. */
const maxOperations = 128;
const maxBytes = 1024 * 1024;

/** More than an operation needs besides its key and value: metadata has up to 1024 bytes. */
const attributeBytes = 1200;

/** The write of one key, alone or in a transaction. */
interface Write {
  readonly key: string;
  /** The bytes of its key and value. */
  readonly bytes: number;
  /** Returns true if it has deleted a value. */
  send(): Promise<boolean>;
  add(transaction: Transaction): unknown;
}

/** Stores the items. The last one counts if several have the same key. */
export async function putAll(kv: QuorumKV, items: readonly Item[]): Promise<void> {
  const writes = items.values().map(({ key, value, options }): Write => ({
    key,
    bytes: bytesOf(key) + bytesOf(value),
    send: () => kv.put(key, value, options).then(() => false),
    // A single write also replaces lone surrogates, which a transaction would refuse.
    add: (transaction) => transaction.put(key, value.toWellFormed(), options),
  }));
  await writeAll(kv, writes);
}

/** Returns for each key if it had a value. */
export function deleteAll(kv: QuorumKV, keys: readonly string[]): Promise<boolean[]> {
  const writes = keys.values().map((key): Write => ({
    key,
    bytes: bytesOf(key),
    send: async () => (await kv.delete(key)).deleted,
    add: (transaction) => transaction.delete(key),
  }));
  return writeAll(kv, writes);
}

/** @throws QuorumKVError with the outcome `unknown` if any key may have been written. `details.written` counts those that were. */
async function writeAll(kv: QuorumKV, writes: Iterable<Write>): Promise<boolean[]> {
  let written = 0;
  const send = async (part: readonly Write[], track: Track): Promise<boolean[]> => {
    const deleted = (part.length > 1 && (await track(commit(kv, part), Boolean))) || [];
    written += deleted.length;
    for (const write of part.slice(deleted.length)) {
      deleted.push(await track(write.send()));
      written++;
    }
    return deleted;
  };
  const rounds = new Rounds(connectionOf(kv).maxParallel, (part: readonly Write[]) => ({
    bytes: part.reduce((sum, { bytes }) => sum + bytes + bytesPerKey, 0),
    claims: part.map(({ key }) => key),
  }));
  try {
    const parts = await inSteps((track) =>
      Array.fromAsync(rounds.runAll(inParts(writes), (part) => send(part, track))),
    );
    return parts.flat();
  } catch (error) {
    if (!(error instanceof QuorumKVError) || error.outcome === "not_applied") throw error;
    throw Object.assign(error, { details: { ...error.details, written } });
  }
}

/** Returns null for a token that can only write. It may send no transactions, but single writes. */
async function commit(kv: QuorumKV, part: readonly Write[]): Promise<boolean[] | null> {
  const transaction = kv.txn();
  for (const write of part) write.add(transaction);
  try {
    const { results } = await transaction.commit();
    return results.map((result) => "deleted" in result && result.deleted > 0);
  } catch (error) {
    if (hasCode(error, "forbidden")) return null;
    throw error;
  }
}

/** Returns the size of a text in JSON. */
const bytesOf = (text: string): number => new TextEncoder().encode(JSON.stringify(text)).length;

/** Splits writes into lists that each fit into a transaction, or have a single write, which can be longer. */
function* inParts(writes: Iterable<Write>): Generator<readonly Write[]> {
  let part: Write[] = [];
  let bytes = 0;
  for (const write of writes) {
    const size = write.bytes + attributeBytes;
    if (part.length === maxOperations || (part.length > 0 && bytes + size > maxBytes)) {
      yield part;
      part = [];
      bytes = 0;
    }
    part.push(write);
    bytes += size;
  }
  if (part.length > 0) yield part;
}
