/**
 * Turns one list of a range, and the changes after it, into updates that each lead to the state at one revision.
 *
 * A later page of the list, or the read of a value that was left out, can be ahead of the changes. The next update then waits
 * until they have caught up. A proof of age waits with it.
 */
import type { QuorumKV } from "../../client/index.ts";
import { connectionOf } from "../../client/quorumkv.ts";
import { decode, plainValueIn } from "../../client/value.ts";
import type { Change } from "../../client/watch.ts";
import type { KeyPage, Namespace } from "../../protocol/bodies.ts";
import type { Clock } from "./clock.ts";

/** The keys that a copy holds, and the form of their values. */
export interface Source<Value> {
  readonly kv: QuorumKV;
  readonly range: { readonly key: string } | { readonly prefix: string | null };
  /** Lets lists skip the keys that contain this text after the prefix. */
  readonly delimiter?: string;
  /** False for a key that the copy ignores. */
  includes(key: string): boolean;
  /** Returns undefined to leave the key out. */
  parse(key: string, text: string): Value | undefined | Promise<Value | undefined>;
  readonly clock: Clock;
  readonly signal: AbortSignal | undefined;
}

export interface Update<Value> {
  readonly revision: number;
  /** True if `values` has all keys, and so replaces the earlier state. */
  readonly isWhole: boolean;
  /** The keys that were written since the previous update; undefined for those that have no value now. */
  readonly values: ReadonlyMap<string, Value | undefined>;
  /** By the clock of the source: the state has all writes from before this time. -Infinity without a new proof. */
  readonly provedMs: number;
}

/** The state at `revision` has all writes from before `provedMs`. */
export interface Proof {
  readonly revision: number;
  readonly provedMs: number;
}

type Page = Pick<KeyPage, "keys" | "cursor"> & Proof;

interface PageQuery {
  readonly values?: true;
  readonly limit?: number;
  readonly cursor?: string;
  /** Lets the edge cache serve the page. Without it, the page is linearizable. */
  readonly max_staleness?: string | undefined;
}

export class LocalCopy<Value> {
  /** The changes up to this revision have been applied. */
  revision = 0;
  /** True if one request has loaded the copy. */
  isSmall = true;
  readonly #source: Source<Value>;
  /** The values for the next update. */
  #values = new Map<string, Value | undefined>();
  #isWhole = true;
  #proofs: Proof[] = [];
  /** The revisions of the keys that were read ahead of the changes; Infinity for a deleted one. */
  readonly #ahead = new Map<string, number>();
  /** The next update needs this revision. It is always that of a change in the range, because only those are sure to arrive soon. */
  #neededRevision = 0;
  #lastPageRevision = 0;
  /** The keys of the second list, until the changes have reached the last page. The deletion of any other key is still to come. */
  #listedAgain: ReadonlySet<string> | null = null;

  private constructor(source: Source<Value>) {
    this.#source = source;
  }

  /** @param maxStaleness lets the edge cache serve the first page. */
  static async load<Value>(
    source: Source<Value>,
    maxStaleness?: string,
  ): Promise<LocalCopy<Value>> {
    const copy = new LocalCopy(source);
    const first = await readPage(source, { values: true, max_staleness: maxStaleness });
    copy.revision = first.revision;
    copy.prove(first);
    for await (const page of copy.#pagesFrom(first, { values: true })) {
      copy.#lastPageRevision = page.revision;
      for (const key of page.keys) {
        const value = plainValueIn(key);
        copy.isSmall &&= page === first && value !== undefined;
        await copy.#put(key.name, value, key.revision);
      }
    }
    if (copy.#lastPageRevision !== first.revision) await copy.#listAgain();
    return copy;
  }

  /** A later page can lack a key whose transaction has also changed an earlier page. A second list shows that change. */
  async #listAgain(): Promise<void> {
    const names = new Set<string>();
    for await (const page of this.#pagesFrom(await readPage(this.#source, {}), {}))
      for (const { name } of page.keys) names.add(name);
    for (const key of this.#values.keys()) if (!names.has(key)) this.#ahead.set(key, Infinity);
    this.#listedAgain = names;
  }

  async *#pagesFrom(first: Page, query: PageQuery): AsyncGenerator<Page> {
    for (
      let page = first;
      ;
      page = await readPage(this.#source, { ...query, cursor: page.cursor })
    ) {
      const revisions = page.keys.map(({ revision }) => revision);
      this.#neededRevision = Math.max(this.#neededRevision, ...revisions);
      yield page;
      if (page.cursor === null) return;
    }
  }

  /** Ignores a change that the copy has. After an error, the same change must be applied again. */
  async apply({ id, events }: Change): Promise<void> {
    if (id <= this.revision) return;
    if (events.length > 0) this.#neededRevision = Math.max(this.#neededRevision, id);
    if (id > this.#lastPageRevision) this.#listedAgain = null;
    for (const { type, key, value } of events) {
      if (!this.#source.includes(key)) continue;
      if (this.#listedAgain?.has(key) === false) this.#ahead.set(key, Infinity);
      if (type === "put") await this.#put(key, value, id);
      else this.#delete(key);
    }
    this.revision = id;
  }

  /** @param value undefined if the store has left it out. */
  async #put(key: string, value: string | Uint8Array | undefined, revision: number): Promise<void> {
    const known = this.#ahead.get(key) ?? 0;
    if (revision === known) this.#ahead.delete(key);
    if (revision <= known) return;
    if (value !== undefined) {
      this.#ahead.delete(key);
      return this.#set(key, typeof value === "string" ? value : decode(value, "text"));
    }
    const { kv, signal } = this.#source;
    const entry = await kv.entry(key, { consistency: "linearizable", signal });
    await this.#set(key, entry?.value);
    if (entry?.revision === revision) this.#ahead.delete(key);
    else this.#ahead.set(key, entry?.revision ?? Infinity);
  }

  #delete(key: string): void {
    this.#ahead.delete(key);
    this.#values.set(key, undefined);
  }

  async #set(key: string, text: string | undefined): Promise<void> {
    this.#values.set(key, text === undefined ? undefined : await this.#source.parse(key, text));
  }

  /** The proof counts from the first update that has its revision. */
  prove({ revision, provedMs }: Proof): void {
    this.#proofs.push({ revision, provedMs });
  }

  /** Returns everything since the previous update; null while the values are not those of one revision. */
  takeUpdate(): Update<Value> | null {
    const { revision } = this;
    if (revision < this.#neededRevision || this.#ahead.size > 0) return null;
    const reached = this.#proofs.filter((proof) => proof.revision <= revision);
    const provedMs = reached.reduce((ms, proof) => Math.max(ms, proof.provedMs), -Infinity);
    const update = { revision, isWhole: this.#isWhole, values: this.#values, provedMs };
    this.#proofs = this.#proofs.filter((proof) => proof.revision > revision);
    this.#values = new Map();
    this.#isWhole = false;
    return update;
  }
}

/** Returns the present revision. Unlike a read of one key, a linearizable list first removes all expired keys. */
export const readRevision = (source: Source<unknown>): Promise<Proof> =>
  readPage(source, { limit: 1 });

/** Returns the creation time of the namespace. After an error, it returns NaN, which equals no other result. */
export const readCreated = ({ kv, signal }: Source<unknown>): Promise<number | null> =>
  connectionOf(kv)
    .json<Namespace>({ method: "GET", path: "", isWrite: false, signal }, "created")
    .then(({ created }) => created)
    .catch(() => NaN);

/** Unlike `kv.list`, this leaves large values to the caller, which must know if one has changed since the page was read. */
async function readPage(source: Source<unknown>, query: PageQuery): Promise<Page> {
  const { kv, range, delimiter, clock, signal } = source;
  const isOneKey = "key" in range;
  // A key is the first one with its own name as the prefix.
  const keys = isOneKey ? { prefix: range.key, limit: 1 } : { ...range, delimiter, limit: 1000 };
  const consistency = query.max_staleness === undefined ? "linearizable" : "bounded";
  let stalenessMs = 0;
  const onHeaders = (headers: Headers): void => {
    if (consistency === "bounded") stalenessMs = Number(headers.get("KV-Staleness-Ms") ?? Infinity);
  };
  const sentMs = clock.now();
  const page = await connectionOf(kv).json<KeyPage>(
    {
      method: "GET",
      path: "/keys",
      query: { ...keys, ...query, consistency },
      isWrite: false,
      signal,
      onHeaders,
    },
    "keys",
  );
  return {
    keys: page.keys.filter(({ name }) => source.includes(name)),
    cursor: isOneKey ? null : page.cursor,
    revision: page.revision,
    provedMs: sentMs - stalenessMs,
  };
}
