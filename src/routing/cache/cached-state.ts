/**
 * The results that an isolate keeps of one namespace.
 *
 * Invariants (docs/internals/edge-rules.md, K1 to K3 and K6):
 *
 * - Every result is exactly that of `revision`. The revision advances only together with the removal of each result
 *   that a change affects, and a result of any other revision is not kept. So the order of responses does not matter.
 * - All results are from one history of the namespace. Revisions of another epoch or other storage mean something else.
 * - No result is returned after the expiry of one of its values.
 * - The results of all namespaces share the limits of budget.ts.
 */
import type { OperationResult, VersionedValue } from "../../kv/result.ts";
import type {
  Changes,
  GetRequest,
  QueryRequest,
  ServedBy,
  StateRead,
} from "../../protocol/client.ts";
import { fromBytes, toBytes } from "../../protocol/codec.ts";
import { maxStalenessMs, maxValueBytes } from "../../protocol/limits.ts";
import type { Position } from "../../protocol/watch/messages.ts";
import type { DefiniteResult, Executed } from "../../base/result.ts";
import type { Budgets, Charged } from "./budget.ts";
import { dependsOn, keysOf, type ReadKeys } from "./read-keys.ts";

/** The memory of an entry, and of each value or key in it, besides their contents, in bytes. */
const entryOverheadBytes = 500;
const itemOverheadBytes = 300;

/** The most lists of a namespace. Each changed key is compared with all of them. */
const maxLists = 64;

interface Entry extends Charged {
  /** Null for a get, whose id is its key. */
  readonly keys: ReadKeys | null;
  readonly result: DefiniteResult;
  /** Unix time in ms. */
  readonly expiresMs: number;
}

export class CachedState {
  revision = 0;
  readonly #budgets: Budgets;
  readonly #gets = new Map<string, Entry>();
  readonly #lists = new Map<string, Entry>();
  /** The replica that has reported `revision`, and the storage ids that it knew; null before the first response. */
  #source: (Pick<Changes, "storages"> & { readonly servedBy: ServedBy }) | null = null;
  #isClosed = false;
  /** The largest lead that the clock of the last replica can have over this isolate's, in ms. */
  #clockLeadMs = 0;

  constructor(budgets: Budgets) {
    this.#budgets = budgets;
  }

  get epoch(): number | null {
    return this.#source?.servedBy.epoch ?? null;
  }

  get isEmpty(): boolean {
    return this.#gets.size + this.#lists.size === 0;
  }

  /** The time for expiry, as Unix time in ms: by this isolate's clock or by a replica's, whichever may be later. */
  get #latestMs(): number {
    return Date.now() + this.#clockLeadMs;
  }

  /** To be called with the time in a response, and the time at which its request was sent. */
  compareClocks(replicaMs: number, sentMs: number): void {
    this.#clockLeadMs = Math.max(0, replicaMs - sentMs);
  }

  /** Returns null if the result is not in memory. */
  find(read: StateRead): Executed | null {
    if (!isCacheable(read) || this.#source === null) return null;
    const result = read.type === "query" ? this.#findEach(read) : this.#findEntry(read);
    if (result === null) return null;
    const { revision } = this;
    return {
      result: "revision" in result ? { ...result, revision } : result,
      servedBy: this.#source.servedBy,
      revision,
      isReplayed: false,
    };
  }

  #findEntry(read: StateRead): DefiniteResult | null {
    const entry = read.type === "get" ? this.#gets.get(read.key) : this.#lists.get(listIdOf(read));
    if (entry === undefined || entry.expiresMs <= this.#latestMs) return null;
    const { result } = entry;
    const needsValue = read.type === "get" && !read.metadataOnly;
    if (needsValue && result.type === "value" && result.value === null) return null;
    entry.budget.noteUse(entry);
    return result;
  }

  /** A multi-get has one entry for each key, which it shares with all other reads of that key. */
  #findEach(query: QueryRequest): DefiniteResult | null {
    const results: OperationResult[] = [];
    for (const key of keysToGet(query)) {
      const result = this.#findEntry(getOf(key));
      if (result === null) return null;
      results.push({ type: "get", found: result.type === "value" ? result : null });
    }
    if (!fitsResponse(results)) return null;
    return { type: "transaction", succeeded: true, failed: [], revision: this.revision, results };
  }

  /** False if a response is from another epoch, or from a group that shares no storage with the known one. */
  isSameHistory({ servedBy, changes }: Executed): boolean {
    if (this.#source === null) return true;
    const { storages, servedBy: known } = this.#source;
    const isKnown = ([id, storage]: readonly [string, number]): boolean =>
      storages.some((each) => each[0] === id && each[1] === storage);
    return servedBy.epoch === known.epoch && (changes?.storages.some(isKnown) ?? true);
  }

  isAt({ epoch, revision, storage: [id, storage] }: Position): boolean {
    const isKnown = this.#source?.storages.some((each) => each[0] === id && each[1] === storage);
    return isKnown === true && epoch === this.#source!.servedBy.epoch && revision === this.revision;
  }

  /** Advances to the revision of a response, unless it is older. */
  advance({ after, revision, keys, storages }: Changes, servedBy: ServedBy): void {
    if (revision < this.revision) return;
    this.#source = { servedBy, storages };
    if (revision === this.revision) return;
    const isComplete = keys !== null && after <= this.revision;
    this.revision = revision;
    if (!isComplete) return this.#clear();
    for (const [key, found] of keys) {
      for (const entry of this.#lists.values()) if (dependsOn(entry.keys!, key)) removeEntry(entry);
      const entry = this.#gets.get(key);
      if (entry === undefined) continue;
      removeEntry(entry);
      if (found !== undefined) this.#keepKey(key, found);
    }
  }

  #keepKey(key: string, found: VersionedValue | null): void {
    const { revision } = this;
    const result: DefiniteResult =
      found === null ? { type: "absent", revision } : { type: "value", ...found };
    this.keep(getOf(key), result, revision);
  }

  /** Keeps a result if it shows the present revision, and is of a kind and size that can be kept. */
  keep(read: StateRead, result: DefiniteResult, revision: number): void {
    if (revision !== this.revision || this.#isClosed || !isCacheable(read)) return;
    if (read.type === "query" && result.type === "transaction" && fitsResponse(result.results))
      return keysToGet(read).forEach((key, i) => this.#keepKey(key, foundIn(result.results[i]!)));
    const values = valuesIn(result);
    // The edge does not know when a lease ends, and the parts of a large value do not stay.
    if (values === null || values.some(({ lease, large }) => lease !== null || large !== null))
      return;
    const isGet = read.type === "get";
    const encoded = toBytes([isGet ? read.key : listIdOf(read), result]);
    // The copy does not keep the whole request and response in memory.
    const [id, copy] = fromBytes<[string, DefiniteResult]>(encoded);
    const owner = isGet ? this.#gets : this.#lists;
    // The limit of an hour also ends a wrong result of a replica that has diverged.
    const expiriesMs = values.map(({ expiresMs }) => expiresMs ?? Infinity);
    const entry: Entry = {
      owner,
      id,
      keys: isGet ? null : keysOf(JSON.parse(id) as StateRead),
      result: copy,
      expiresMs: Math.min(this.#latestMs + maxStalenessMs, ...expiriesMs),
      bytes: entryOverheadBytes + values.length * itemOverheadBytes + memoryOf(encoded, values),
      budget: this.#budgets.for(encoded.byteLength),
    };
    entry.budget.add(entry);
    if (this.#lists.size > maxLists) removeEntry(this.#lists.values().next().value!);
  }

  /** Frees all results, and keeps no further ones. */
  close(): void {
    this.#isClosed = true;
    this.#clear();
  }

  #clear(): void {
    for (const owner of [this.#gets, this.#lists])
      for (const entry of owner.values()) removeEntry(entry);
  }
}

const getOf = (key: string): GetRequest => ({ type: "get", key, metadataOnly: false });

const keysToGet = ({ then }: QueryRequest): readonly string[] =>
  then.filter((each) => each.type === "get").map(({ key }) => key);

const foundIn = (result: OperationResult): VersionedValue | null =>
  result.type === "get" ? result.found : null;

/** True if one response can have all values of a multi-get. */
const fitsResponse = (results: readonly OperationResult[]): boolean =>
  results.reduce((sum, each) => sum + (foundIn(each)?.size ?? 0), 0) <= maxValueBytes;

const removeEntry = (entry: Entry): void => entry.budget.remove(entry);

/** Values are views of the encoded bytes. Texts are decoded, with up to two bytes a character, and keys a second time. */
function memoryOf({ byteLength }: Uint8Array, values: readonly VersionedValue[]): number {
  const valueBytes = values.reduce((sum, { value }) => sum + (value?.byteLength ?? 0), 0);
  return byteLength + 4 * (byteLength - valueBytes);
}

/** True for a read of the present state whose result can show all keys that it depends on, and so when they expire. */
function isCacheable(read: StateRead): boolean {
  if (read.type === "lease" || read.type === "retention" || read.at !== undefined) return false;
  return read.type === "query" ? read.if.length === 0 : read.type === "get" || read.type === "list";
}

function listIdOf({ accepts: _accepts, changes: _changes, ...read }: StateRead): string {
  return JSON.stringify(read);
}

/** Null for results that are not kept. The cursor of a list depends on the retention, which has no revision. */
function valuesIn(result: DefiniteResult): readonly VersionedValue[] | null {
  switch (result.type) {
    case "value":
      return [result];
    case "absent":
      return [];
    case "listed":
      // A folder hides the keys in it, and so when it ends.
      if (result.rest !== null || result.items.some(({ type }) => type === "prefix")) return null;
      return result.items.flatMap((item) => (item.type === "key" ? [item.found] : []));
    default:
      return null;
  }
}
