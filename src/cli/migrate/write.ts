import { QuorumKVError } from "../../client/error.ts";
import type { QuorumKV } from "../../client/quorumkv.ts";
import { maxTransactionBytes } from "../../protocol/limits.ts";
import { digestOf } from "./entries.ts";
import type { SourceKey, SourceValue } from "./source.ts";
import type { MigrationState } from "./state.ts";
import type { MigrationTarget } from "./target.ts";

/** A conditional write of one key. */
export interface Write {
  readonly name: string;
  /** The revision of the value to replace; 0 if the key has none. */
  readonly revision: number;
  /** Null to delete the key. */
  readonly content: (SourceKey & { readonly value: SourceValue }) | null;
}

/** Leaves room for the names of fields. */
const maxGroupBytes = maxTransactionBytes - 64 * 1024;

/**
 * Writes keys in few transactions.
 *
 * @param state records each of them, also if a later one fails.
 * @returns the keys that someone else has changed meanwhile.
 */
export async function writeKeys(
  target: MigrationTarget,
  writes: readonly Write[],
  state: MigrationState,
): Promise<readonly string[]> {
  const refused: string[] = [];
  const groups = groupWrites(writes);
  for (let group = groups.shift(); group !== undefined; group = groups.shift()) {
    const idempotencyKey = crypto.randomUUID();
    state.beginWrite(
      group.flatMap(({ name, content }) =>
        content === null ? [] : [[name, digestOf(content.value)] as const],
      ),
      idempotencyKey,
    );
    const revision = await writeGroup(target.kv, group, idempotencyKey);
    // The first write creates the namespace.
    const { created } = state;
    state.endWrite(revision, created === null ? await target.readCreation() : created);
    if (revision !== null)
      state.seen.add(group.map(({ name, content }) => [name, content ? content.expiration : 0]));
    else if (group.length === 1) refused.push(group[0]!.name);
    else groups.unshift(...group.map((write) => [write]));
  }
  return refused;
}

/** Returns the revision; null if a condition does not hold. */
async function writeGroup(
  kv: QuorumKV,
  group: readonly Write[],
  idempotencyKey: string,
): Promise<number | null> {
  const [first] = group;
  if (group.length === 1) return writeOne(kv, first!, idempotencyKey);
  const transaction = kv.txn({ idempotencyKey });
  for (const { name, revision, content } of group) {
    transaction.check({ key: name, revision });
    if (content === null) transaction.delete(name);
    else transaction.put(name, content.value, attributesOf(content));
  }
  const { succeeded, revision } = await transaction.commit();
  return succeeded ? revision : null;
}

/** A value of its own request can be larger than a transaction. */
async function writeOne(
  kv: QuorumKV,
  { name, revision: ifRevision, content }: Write,
  idempotencyKey: string,
): Promise<number | null> {
  const options = { ifRevision, idempotencyKey };
  try {
    const { revision } =
      content === null
        ? await kv.delete(name, options)
        : await kv.put(name, content.value, { ...attributesOf(content), ...options });
    return revision;
  } catch (error) {
    if (error instanceof QuorumKVError && error.code === "precondition_failed") return null;
    throw error;
  }
}

const attributesOf = ({ expiration, metadata }: SourceKey) => ({
  ...(expiration === null ? {} : { expires: expiration }),
  ...(metadata === null ? {} : { metadata }),
});

function groupWrites(writes: readonly Write[]): Write[][] {
  const groups: Write[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const write of writes) {
    const size = sizeOf(write);
    if (bytes + size > maxGroupBytes) {
      groups.push([]);
      bytes = 0;
    }
    groups.at(-1)!.push(write);
    bytes += size;
  }
  return groups;
}

/** The bytes in a transaction, where the key is in the condition and in the operation. */
function sizeOf({ name, content }: Write): number {
  const { value = "", metadata = null } = content ?? {};
  const isText = typeof value === "string";
  const valueBytes = isText ? 0 : Math.ceil(value.byteLength / 3) * 4;
  const text = JSON.stringify([name, name, metadata, isText ? value : ""]);
  return Buffer.byteLength(text) + valueBytes;
}
