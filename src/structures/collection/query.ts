/** Lists and counts records, by id or by an index. An index entry only proposes a record, and its value decides. */
import { sha256 } from "../../client/sha256.ts";
import { type CallOptions, type QuorumKV, QuorumKVError } from "../../client/index.ts";
import { encodeParts, endOf, type Part, type Parts, toList } from "../keys.ts";
import { badParameter, checkCount, checkFunction, type Limits, limitsOf } from "../options.ts";
import { after, type Cursor, foreignCursor, formatCursor, parseCursor } from "./cursor.ts";
import { checkReadable } from "./index-states.ts";
import type { Failure, Item, Layout } from "./layout.ts";

export interface Page<Value> {
  readonly items: Item<Value>[];
  /** Null after the last page. */
  readonly cursor: string | null;
}

/** `where` fixes the first parts of an index. `from` (inclusive) and `to` (exclusive) limit the next part. */
export interface Range<Index> {
  readonly index?: Index | undefined;
  readonly where?: Parts | undefined;
  readonly from?: Part | undefined;
  readonly to?: Part | undefined;
}

export interface PageOptions extends CallOptions {
  readonly reverse?: boolean | undefined;
  /** Default 100. */
  readonly limit?: number | undefined;
  readonly cursor?: string | null | undefined;
  /** Receives each invalid record, which the page then leaves out. Without it, `list` throws `invalid_record`. */
  readonly onInvalid?: ((failure: Failure) => unknown) | undefined;
}

export interface Query<Index> extends Range<Index>, PageOptions {}

const rangeNames = ["index", "where", "from", "to"];

/** The store's limit for a page. */
export const maxLimit = 1000;

/** One request reads this many records together with the states of the indexes. */
const recordsPerRead = 127;

export async function listRecords<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  query: Query<string>,
): Promise<Page<Value>> {
  const limits = limitsOf("list", query, ...rangeNames, "reverse", "limit", "cursor", "onInvalid");
  const { onInvalid } = query;
  // As for the client's list, null stands for the largest page.
  const limit = query.limit === null ? maxLimit : checkCount("limit", query.limit ?? 100, maxLimit);
  if (onInvalid !== undefined) checkFunction("onInvalid", onInvalid);
  const scan = new Scan(kv, layout, query, limits);
  const note = await scan.fingerprint();
  let rest: Cursor | null = query.cursor ? scan.resume(query.cursor, note) : scan.all;
  const items: Item<Value>[] = [];
  // Orphaned entries and invalid records must not give an empty page, nor cost two requests each.
  for (let size = limit; rest && items.length === 0; size = Math.max(limit, recordsPerRead)) {
    const page: Scanned<Value> = await scan.read(rest, size);
    rest = page.rest;
    for (const [i, { record, behind }] of page.rows.entries()) {
      if (!("error" in record)) items.push(record);
      else if (onInvalid) await onInvalid(record);
      else throw withCursor(record.error, formatCursor({ ...behind, note }));
      if (items.length < limit || i === page.rows.length - 1) continue;
      rest = behind;
      break;
    }
  }
  await scan.checkTypes();
  return { items, cursor: rest && formatCursor({ ...rest, note }) };
}

const withCursor = (error: QuorumKVError, cursor: string): QuorumKVError =>
  new QuorumKVError(
    `${error.message}; pass onInvalid to list the other records`,
    error,
    { ...error.details, cursor },
    { cause: error.cause },
  );

export async function countRecords<Value>(
  kv: QuorumKV,
  layout: Layout<Value>,
  query: Range<string> & CallOptions,
): Promise<number> {
  const limits = limitsOf("count", query, ...rangeNames);
  const scan = new Scan(kv, layout, query, limits);
  let count = 0;
  if (query.index === undefined) {
    for await (const _ of layout.recordKeys(kv, limits)) count++;
    return count;
  }
  for (let rest: Cursor | null = scan.all; rest;) {
    const page: Scanned<Value> = await scan.read(rest, maxLimit);
    for (const { record } of page.rows) if ("error" in record) throw record.error;
    count += page.rows.length;
    rest = page.rest;
  }
  await scan.checkTypes();
  return count;
}

interface Scanned<Value> {
  readonly rows: { readonly record: Item<Value> | Failure; readonly behind: Cursor }[];
  readonly rest: Cursor | null;
}

/** The range of keys that a query reads. */
class Scan<Value> {
  readonly all: Cursor;
  readonly #kv: QuorumKV;
  readonly #layout: Layout<Value>;
  readonly #query: Query<string>;
  readonly #limits: Limits;
  readonly #index: string | null;
  readonly #prefix: string;
  readonly #isReverse: boolean;

  constructor(kv: QuorumKV, layout: Layout<Value>, query: Query<string>, limits: Limits) {
    const { where, from, to } = query;
    const index = query.index === undefined ? null : layout.checkIndex(`index/${query.index}`);
    if (index === null && (where ?? from ?? to) !== undefined)
      throw badParameter("where, from and to need an index");
    if ("where" in query && toList(where ?? []).length === 0) {
      const message = `where has no value in a query of ${layout.name}, and so selects all records: check the value first, or leave where out`;
      layout.mistakes.report(kv, badParameter(message));
    }
    const prefix = index ? `${layout.name}:${index}/${encodeParts(where ?? [])}` : layout.prefix;
    this.all = {
      from: from === undefined ? prefix : prefix + encodeParts(from),
      to: to === undefined ? endOf(prefix) : prefix + encodeParts(to),
    };
    this.#kv = kv;
    this.#layout = layout;
    this.#query = query;
    this.#limits = limits;
    this.#index = index;
    this.#prefix = prefix;
    // The store reads the option as a parameter of a URL.
    this.#isReverse = ["", "true", "1"].includes(String(query.reverse).toLowerCase());
  }

  async fingerprint(): Promise<string> {
    return (await sha256(JSON.stringify([this.all, this.#isReverse]))).slice(0, 12);
  }

  /** @throws QuorumKVError `bad_cursor` */
  resume(text: string, fingerprint: string): Cursor {
    const cursor = parseCursor(text);
    const [fixed, moving] = this.#isReverse ? (["from", "to"] as const) : (["to", "from"] as const);
    // A cursor of release 0.5 has only its range.
    const isInRange = cursor[fixed] === this.all[fixed] && cursor[moving].startsWith(this.#prefix);
    if (isInRange && (cursor.note ?? fingerprint) === fingerprint) return cursor;
    throw foreignCursor();
  }

  async read(position: Cursor, limit: number): Promise<Scanned<Value>> {
    const [layout, { from, to, reverse }] = [this.#layout, this.#query];
    const page = await this.#kv.list({
      prefix: this.#prefix,
      start: from === undefined ? undefined : this.all.from,
      end: to === undefined ? undefined : this.all.to,
      delimiter: this.#index ? undefined : "/",
      cursor: position === this.all ? null : formatCursor(position),
      reverse,
      limit,
      values: true,
      ...this.#limits(),
    });
    const rest = page.list_complete ? null : parseCursor(page.cursor);
    const keys = page.keys.filter(({ name }) => this.#index || layout.isRecordKey(name));
    const records = this.#index
      ? await this.#recordsOf(this.#index, keys)
      : await Promise.all(keys.map(({ name, value }) => layout.parse(name, value)));
    const rows = keys.flatMap(({ name }, i) => {
      const moved = this.#isReverse ? { to: name } : { from: after(name) };
      return records[i]
        ? [{ record: records[i], behind: { ...(rest ?? position), ...moved } }]
        : [];
    });
    return { rows, rest };
  }

  async #recordsOf(
    index: string,
    entries: readonly { readonly name: string; readonly value: string }[],
  ): Promise<(Item<Value> | Failure | null)[]> {
    const [kv, layout, limits] = [this.#kv, this.#layout, this.#limits];
    const keys = entries.flatMap((entry) => layout.ownerKeys(entry));
    const found = await kv.entry([layout.statesKey, ...keys], limits());
    await checkReadable(kv, layout, index, found.get(layout.statesKey)?.value, limits);
    return Promise.all(
      entries.map((entry) => {
        const [key = ""] = layout.ownerKeys(entry);
        return layout.holder(entry.name, entry.value, found.get(key));
      }),
    );
  }

  /** Runs after the reads, which show the types of the index. */
  async checkTypes(): Promise<void> {
    const [kv, layout, index] = [this.#kv, this.#layout, this.#index];
    if (index === null) return;
    const { mistakes } = layout;
    const where = toList(this.#query.where ?? []);
    const bounds = [this.#query.from, this.#query.to].filter((bound) => bound !== undefined);
    if (mistakes.isStrict && where.length + bounds.length > 0 && !mistakes.knows(index)) {
      const sample = new Scan(kv, layout, { index: this.#query.index }, this.#limits);
      await sample.read(sample.all, 1);
    }
    for (const next of [[], ...bounds]) mistakes.checkQuery(kv, index, where.concat(next));
  }
}
