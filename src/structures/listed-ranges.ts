/** The ranges of keys that one attempt of a transaction has listed, and the conditions that protect them. */
import { type Condition, QuorumKVError } from "../client/index.ts";
import { isBetween, sortable } from "./keys.ts";
import type { RangeQuery, Reads, Row, Span } from "./reads.ts";

/** The store's limit for the ranges of a transaction. */
const maxRanges = 16;

/** The store's limit for the keys in all ranges of a transaction. */
export const maxListedKeys = 1000;

export interface RangePage {
  readonly rows: readonly Row[];
  /** The part of the span that was not read; null if it has no keys. */
  readonly rest: Span | null;
  readonly revision: number;
}

/** The writes of an attempt: null for a deletion, and undefined for an increment. */
type OwnWrites = ReadonlyMap<string, { readonly value: string } | null | undefined>;

const listFewer = "list fewer records (limit: 1 shows whether any exists)";

export const listsTooLarge = (limit: string, advice = listFewer): QuorumKVError =>
  new QuorumKVError(
    `a transaction can ${limit}: ${advice}, keep a counter, or list with the client after reading a guard key`,
    { code: "transaction_too_large" },
  );

/** Returns true if the store accepts the ranges among these conditions in one request. */
export function rangesFit(conditions: readonly Condition[]): boolean {
  const counts = conditions.flatMap(({ listed }) => listed?.count ?? []);
  return counts.length <= maxRanges && counts.reduce((a, b) => a + b, 0) <= maxListedKeys;
}

/** Splits a span into the part that a list has read when it has reached the key `last`, and the rest. */
export function splitAt(
  { from, to }: Span,
  last: string,
  reverse: boolean,
): Record<"read" | "rest", Span> {
  if (reverse) return { read: { from: last, to }, rest: { from, to: last } };
  return { read: { from, to: `${last}\0` }, rest: { from: `${last}\0`, to } };
}

export class ListedRanges {
  /** Separate from the conditions of single keys, which `Attempt.relax` replaces: a range can begin at such a key. */
  readonly conditions: Condition[] = [];
  readonly #reads: Reads;
  readonly #writes: OwnWrites;
  readonly #valueOf: (writtenKey: string) => string | undefined;

  constructor(
    reads: Reads,
    writes: OwnWrites,
    valueOf: (writtenKey: string) => string | undefined,
  ) {
    this.#reads = reads;
    this.#writes = writes;
    this.#valueOf = valueOf;
  }

  /**
   * Reads the first `limit` stored keys of a span, and applies the attempt's writes to them. Only that part becomes a condition.
   * Returns null if the span has changed during the call.
   */
  async list({ span, reverse, limit, values }: RangeQuery): Promise<RangePage | null> {
    const isDeleted = (key: string): boolean => this.#writes.get(key) === null;
    // One further key shows whether the list continues, unless the attempt has deleted that key.
    const size = Math.min(
      limit + 1 + this.#writtenIn(span).filter(isDeleted).length,
      maxListedKeys,
    );
    const { rows, isComplete, revision } = await this.#reads.list({
      span,
      reverse,
      limit: size,
      values,
    });
    const next = rows.find(({ key }, i) => i >= limit && !isDeleted(key));
    const stored = next ? rows.slice(0, rows.indexOf(next)) : rows;
    const hasMore = next !== undefined || !isComplete;
    // The client drops a key whose long value was deleted before it could be fetched.
    if (hasMore && stored.length === 0) return null;
    const { read, rest } = hasMore
      ? splitAt(span, stored.at(-1)!.key, reverse)
      : { read: span, rest: null };
    this.#require({ key: read.from, listed: { end: read.to, count: stored.length, revision } });
    if (rest) {
      // A cursor tells the function that another key follows, so that key must stay.
      const following =
        next ?? (await this.#reads.list({ span: rest, reverse, limit: 1, values: false })).rows[0];
      if (!following) return null;
      this.#require({ key: following.key, exists: true });
    }
    const merged = this.#withWrites(stored, read);
    return { rows: reverse ? merged.toReversed() : merged, rest, revision };
  }

  #writtenIn({ from, to }: Span): string[] {
    return [...this.#writes.keys()].filter((key) => isBetween(key, from, to));
  }

  /** Returns the rows that the span will have after the commit, in ascending order. */
  #withWrites(stored: readonly Row[], span: Span): Row[] {
    const rows = stored.filter(({ key }) => !this.#writes.has(key));
    for (const key of this.#writtenIn(span)) {
      const value = this.#valueOf(key);
      if (value !== undefined) rows.push({ key, value });
    }
    return rows.sort((a, b) => (sortable(a.key) < sortable(b.key) ? -1 : 1));
  }

  #require(added: Condition): void {
    // While an earlier condition holds, its keys have existed all the time. A later list with as many keys has seen the same keys.
    const covers = ({ key, listed }: Condition): boolean =>
      key === added.key &&
      listed?.end === added.listed?.end &&
      listed?.count === added.listed?.count;
    if (!this.conditions.some(covers)) this.conditions.push(added);
    if (rangesFit(this.conditions)) return;
    if (this.conditions.filter(({ listed }) => listed).length <= maxRanges)
      throw listsTooLarge(`list and count at most ${maxListedKeys} keys in all`);
    const limit = `list and count at most ${maxRanges} ranges, and each page of a list is one`;
    throw listsTooLarge(limit, "use a larger limit or fewer queries");
  }
}
