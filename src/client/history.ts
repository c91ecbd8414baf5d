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
  /** Receives each range of revisions, with both ends, in which values may have been missed. Default: a warning. */
  readonly onGap?: ((gap: { readonly from: number; readonly to: number }) => unknown) | undefined;
}

export interface HistoryEntry<Value = string> extends Entry<Value> {
  /** The time at which the value was replaced or deleted, as a Unix time in seconds; null for the present value. */
  readonly replaced: number | null;
}

interface Retention {
  readonly readable_from: number | null;
  readonly revision: number;
}

/** In the search for a deleted value, this many revisions get a request each. */
const scannedRevisions = 16;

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
  const [connection, path] = [connectionOf(kv), keyPath("keys", key)];
  checkOptions(connection, "history", options, "type onGap timeout signal");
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
  const onGap: HistoryOptions["onGap"] =
    options.onGap ??
    (({ from, to }) =>
      connection.warn(
        `the history of the key may lack values of the revisions ${from} to ${to}: a deletion is only sure to be found with the watch permission, among the last writes of the namespace`,
      ));
  const loadBefore = async (end: number, isDeleted: boolean): ReturnType<typeof load> => {
    const range = { first, before: end };
    const deletion = isDeleted ? await findDeletion(connection, key, range, limits) : null;
    const before = deletion ?? end;
    const tried: number[] = [];
    /** The revision after the newest one that is known to have a value. */
    let from = first;
    const probe: typeof load = async (at) => {
      tried.push(at);
      const found = await load(at);
      if (found !== null) from = at + 1;
      return found;
    };
    // Only without the help of a watch can the deletion be just before `end`.
    const entry = await loadEarlier(
      { first, before },
      probe,
      deletion === null ? scannedRevisions : 1,
    );
    if (tried.filter((at) => at >= from).length < before - from)
      await onGap({ from, to: before - 1 });
    return entry;
  };
  let entry = (await load(revision)) ?? (await loadBefore(revision + 1, true));
  for (; entry !== null; entry = await loadBefore(entry.revision, entry.version === 1)) yield entry;
}
