/** The export `quorumkv/history`: lists the earlier values of a key. */
import type { CallOptions } from "./deadline.ts";
import { hasCode, QuorumKVError } from "./error.ts";
import { keyPath } from "./key-path.ts";
import { checkOptions } from "./options.ts";
import { connectionOf, type QuorumKV } from "./quorumkv.ts";
import { checkType, type Entry, type ListedType, listedTypes, readBody, toEntry } from "./value.ts";
import { findDeletion, loadEarlier } from "./versions.ts";

export interface HistoryOptions<Type = ListedType | undefined> extends CallOptions {
  /** The form of the values. Default `text`. */
  readonly type?: Type;
}

export interface HistoryEntry<Value = string> extends Entry<Value> {
  /** The time at which the value was replaced or deleted, as a Unix time in seconds; null for the present value. */
  readonly replaced: number | null;
}

interface Retention {
  readonly readable_from: number | null;
  readonly revision: number;
}

type Entries<Value> = AsyncGenerator<HistoryEntry<Value>, void, undefined>;

/**
 * Yields the present value of a key, if it has one, and then its earlier values, the newest first. `timeout` limits each request.
 *
 * @throws QuorumKVError `compacted` if the namespace keeps no history.
 */
export function history(
  kv: QuorumKV,
  key: string,
  options?: HistoryOptions<"text" | undefined>,
): Entries<string>;
export function history<Value = unknown>(
  kv: QuorumKV,
  key: string,
  options: HistoryOptions<"json">,
): Entries<Value>;
export function history(
  kv: QuorumKV,
  key: string,
  options: HistoryOptions<"arrayBuffer">,
): Entries<ArrayBuffer>;
export async function* history(
  kv: QuorumKV,
  key: string,
  options: HistoryOptions = {},
): Entries<unknown> {
  const [connection, path] = [connectionOf(kv), keyPath("keys", key)];
  checkOptions(connection, "history", options, "type timeout signal");
  const type = checkType(options.type, listedTypes);
  const limits = { timeout: options.timeout, signal: options.signal };
  const read = { method: "GET", isWrite: false, ...limits } as const;
  const load = async (revision: number): Promise<HistoryEntry<unknown> | null> => {
    try {
      const response = await connection.send({ ...read, path, query: { revision } });
      const replaced = Number(response.headers.get("KV-Replaced")) || null;
      return { ...toEntry(await readBody(response, type), response), replaced };
    } catch (error) {
      if (hasCode(error, "key_not_found")) return null;
      throw error;
    }
  };
  const { readable_from: first, revision } = await connection.json<Retention>(
    { ...read, path: "/history" },
    "revision",
  );
  if (first === null) {
    const message =
      "the namespace keeps no history: `quorumkv ns create NAME --history 24h` turns it on";
    throw new QuorumKVError(message, { code: "compacted" }, { compact_revision: null });
  }
  const loadBefore = async (end: number, isDeleted: boolean): ReturnType<typeof load> => {
    const range = { first, before: end };
    const deletion = isDeleted ? await findDeletion(connection, key, range, limits) : null;
    return loadEarlier({ first, before: deletion ?? end }, load);
  };
  let entry = (await load(revision)) ?? (await loadBefore(revision + 1, true));
  for (; entry !== null; entry = await loadBefore(entry.revision, entry.version === 1)) yield entry;
}
