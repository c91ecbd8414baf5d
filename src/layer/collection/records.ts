/** The methods of a collection, for a client or a transaction. */
import type { CallOptions, QuorumKV } from "../../client/index.ts";
import { ignore } from "../../client/time.ts";
import { Attempt, type Tx } from "../attempt.ts";
import { encodeParts, type Part, type Parts } from "../keys.ts";
import {
  badParameter,
  checkDuration,
  checkFunction,
  checkNames,
  type Duration,
  type Limits,
  limitsOf,
} from "../options.ts";
import { decode, encode, withUnknownFields } from "../schema.ts";
import { clientOf, runAttempts } from "../transact.ts";
import { checkReadable } from "./index-states.ts";
import { entriesOf, type Layout } from "./layout.ts";
import { type RewriteOptions, rewritePage, type RewriteResult } from "./rewrite.ts";
import { watchRecords } from "./watch.ts";
import { deleteRecord, isUnique, writeRecord } from "./write.ts";

export interface Item<Value> {
  readonly id: string;
  readonly value: Value;
}

export interface Page<Value> {
  readonly items: Item<Value>[];
  /** Null after the last page. */
  readonly cursor: string | null;
}

/** `where` fixes the first parts of an index. `from` (inclusive) and `to` (exclusive) limit the next part. */
export interface Query<Index> extends CallOptions {
  readonly index?: Index | undefined;
  readonly where?: Parts | undefined;
  readonly from?: Part | undefined;
  readonly to?: Part | undefined;
  readonly reverse?: boolean | undefined;
  /** Default 100. */
  readonly limit?: number | undefined;
  readonly cursor?: string | null | undefined;
}

type Stored = { readonly value: string; readonly metadata: unknown; readonly revision?: number };

export class Collection<Input, Value, Unique extends string = never, Index extends string = never> {
  readonly #store: QuorumKV | Tx;
  readonly #layout: Layout<Value>;

  constructor(store: QuorumKV | Tx, layout: Layout<Value>) {
    this.#store = store;
    this.#layout = layout;
  }

  /** @throws QuorumKVError `invalid_record` if the stored value does not match the schema. */
  async get(id: string, options: CallOptions = {}): Promise<Value | null> {
    const [record] = await this.#read([this.#layout.keyOf(id)], limitsOf("get", options));
    return record ? (await this.#item(id, record.value)).value : null;
  }

  /** Returns the record that has a value of a unique index. */
  async find(name: Unique, parts: Parts, options: CallOptions = {}): Promise<Item<Value> | null> {
    const [layout, limits, index] = [this.#layout, limitsOf("find", options), `unique/${name}`];
    const entry = await layout.entry(index, parts);
    for (let previous: Stored | undefined; ;) {
      const [owner, states] = await this.#read(
        [layout.entryKey(entry, ""), layout.statesKey],
        limits,
      );
      if (!owner || (previous && owner.revision === previous.revision)) {
        await this.#checkReadable(index, states?.value, limits);
        return null;
      }
      const [record] = await this.#read([layout.keyOf(owner.value)], limits);
      if (entriesOf(record).includes(entry)) return this.#item(owner.value, record!.value);
      // The value may have passed to another record between the two reads.
      previous = owner;
    }
  }

  /** Returns a page of records, in the order of their ids or of an index. */
  async list(query: Query<Index> = {}): Promise<Page<Value>> {
    const names = ["index", "where", "from", "to", "reverse", "limit", "cursor"];
    const [kv, layout, limits] = [
      clientOf(this.#store),
      this.#layout,
      limitsOf("list", query, ...names),
    ];
    const { where, from, to, reverse, limit = 100, cursor } = query;
    const index = query.index === undefined ? null : `index/${query.index}`;
    if (index === null && (where ?? from ?? to) !== undefined)
      throw badParameter("where, from and to need an index");
    const prefix = index
      ? `${layout.name}:${await layout.entry(index, where ?? [])}`
      : layout.prefix;
    const [start, end] = [from, to].map((part) =>
      part === undefined ? part : prefix + encodeParts(part),
    );
    const page = await kv.list({
      prefix,
      start,
      end,
      reverse,
      limit,
      cursor,
      values: true,
      ...limits(),
    });
    let items: Promise<Item<Value>>[];
    if (index === null) {
      items = page.keys.map(async ({ name, value }) => this.#item(layout.idOf(name), value));
    } else {
      const keys = page.keys.map(({ value: id }) => layout.keyOf(id));
      const [states, ...records] = await this.#read([layout.statesKey, ...keys], limits);
      await this.#checkReadable(index, states?.value, limits);
      items = page.keys.flatMap(({ name, value: id }, i) =>
        entriesOf(records[i]).some((entry) => layout.entryKey(entry, id) === name)
          ? [this.#item(id, records[i]!.value)]
          : [],
      );
    }
    return { items: await Promise.all(items), cursor: page.list_complete ? null : page.cursor };
  }

  /**
   * Creates or replaces a record, with its expiry. Returns the value after the schema.
   *
   * @throws QuorumKVError `invalid_value` or `not_unique`
   */
  async put(
    id: string,
    given: Input,
    options: CallOptions & { readonly ttl?: Duration | undefined } = {},
  ): Promise<Value> {
    const [layout, key] = [this.#layout, this.#layout.keyOf(id)];
    const { ttl } = options;
    if ((ttl ?? null) !== null) checkDuration("ttl", ttl!, "1s", "3660d");
    return runAttempts(this.#store, limitsOf("put", options, "ttl"), (tx) => {
      // One request reads all that the put needs, before its turn, so concurrent puts can share that request.
      const prepared = encode(layout.schema, key, given).then(async (encoded) => {
        const entries = await layout.entries(id, encoded.value);
        const unique = entries.filter(isUnique).map((entry) => layout.entryKey(entry, id));
        await tx.read([key, layout.statesKey, ...unique]);
        return { ...encoded, entries };
      });
      prepared.catch(ignore);
      return tx.inTurn(async () => {
        const { value, text, entries } = await prepared;
        await writeRecord(tx, layout, { id, text, entries, expiry: { ttl } });
        return value;
      });
    });
  }

  /**
   * Replaces a record with the result of a function, which runs again after a conflict. `undefined` changes nothing,
   * and `null` deletes the record. The record keeps its expiry.
   */
  async update(
    id: string,
    change: (old: Value | null) => Input | null | undefined,
    options: CallOptions = {},
  ): Promise<Value | null> {
    const [layout, key] = [this.#layout, this.#layout.keyOf(id)];
    const { schema } = layout;
    checkFunction("the second argument of update", change);
    const step = async (tx: Attempt): Promise<Value | null> => {
      const [record] = await tx.read([key, layout.statesKey]);
      const old = record ? await decode(schema, key, record.value) : null;
      // The function may change the old value in place.
      const known = JSON.stringify(old);
      const given = change(old);
      if (given === undefined) return old;
      if (given === null) return deleteRecord(tx, layout, id).then(() => null);
      let encoded = await encode(schema, key, given);
      if (record) encoded = await withUnknownFields(schema, encoded, record.value, known);
      const { value, text } = encoded;
      const entries = await layout.entries(id, value);
      await writeRecord(tx, layout, { id, text, entries, expiry: record?.expiry ?? {} });
      return value;
    };
    return runAttempts(this.#store, limitsOf("update", options), (tx) => tx.inTurn(() => step(tx)));
  }

  /** Returns false if there is no such record. */
  async delete(id: string, options: CallOptions = {}): Promise<boolean> {
    return runAttempts(this.#store, limitsOf("delete", options), (tx) =>
      tx.inTurn(() => deleteRecord(tx, this.#layout, id)),
    );
  }

  /** Yields all valid records by id, at once and after each change. The collection must fit into memory. */
  watch(
    options: Pick<CallOptions, "signal"> = {},
  ): AsyncGenerator<Map<string, Value>, void, undefined> {
    checkNames("watch", options, ["signal"]);
    return watchRecords(clientOf(this.#store), this.#layout, options.signal);
  }

  /** Writes a page of records again, for a new index or schema. Repeat it with `cursor` until that is null. */
  rewrite(options: RewriteOptions<Input> = {}): Promise<RewriteResult> {
    return rewritePage(clientOf(this.#store), this.#layout, options);
  }

  async #read(keys: readonly string[], limits: Limits): Promise<(Stored | null | undefined)[]> {
    const store = this.#store;
    if (store instanceof Attempt) return store.read(keys);
    const kv = clientOf(store);
    if (keys.length === 1) return [await kv.entry(keys[0]!, limits())];
    const found = await kv.entry(keys, limits());
    return keys.map((key) => found.get(key));
  }

  async #checkReadable(index: string, states: string | undefined, limits: Limits): Promise<void> {
    const store = this.#store;
    await checkReadable(
      clientOf(store),
      this.#layout,
      index,
      states,
      store instanceof Attempt ? store.limits : limits,
    );
  }

  async #item(id: string, text: string): Promise<Item<Value>> {
    return { id, value: await decode(this.#layout.schema, this.#layout.keyOf(id), text) };
  }
}
