/** The export `quorumkv/history`: lists the earlier values of a key. */
import type { CallOptions } from "./deadline.ts";
import { readHistoryPage } from "./history-page.ts";
import { keyPath } from "./key-path.ts";
import { checkOptions } from "./options.ts";
import { connectionOf, type QuorumKV } from "./quorumkv.ts";
import {
  bytesIn,
  checkType,
  type Entry,
  fromJsonEntry,
  type ListedType,
  listedTypes,
  parseValue,
} from "./value.ts";

export interface HistoryOptions<Type = ListedType | undefined> extends CallOptions {
  /** The form of the values. Default `text`. */
  readonly type?: Type;
}

export interface HistoryEntry<Value = string> extends Entry<Value> {
  /** The time at which the value was replaced or deleted, as a Unix time in seconds; null for the present value. */
  readonly replaced: number | null;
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
  given?: HistoryOptions,
): Entries<unknown> {
  const options = given ?? {};
  const connection = connectionOf(kv);
  checkOptions(connection, "history", options, "type timeout signal");
  const type = checkType(options.type, listedTypes);
  const limits = { timeout: options.timeout, signal: options.signal };
  const readLarge = async (revision: number): Promise<ArrayBuffer> => {
    const request = { method: "GET", path: keyPath("keys", key), query: { revision } } as const;
    return (await connection.send({ ...request, isWrite: false, ...limits })).arrayBuffer();
  };
  // Most callers want only the newest values, so the first page is short.
  for (let limit = 100, cursor: string | null = null; ; limit = 1000) {
    const page = await readHistoryPage(connection, key, { limit, cursor }, limits);
    for (const each of page.values) {
      const bytes = bytesIn(each) ?? (await readLarge(each.last_revision));
      yield { ...fromJsonEntry(parseValue(bytes, type, key), each), replaced: each.replaced };
    }
    ({ cursor } = page);
    if (cursor === null) return;
  }
}
