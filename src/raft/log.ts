/**
 * The Raft log as the core sees it: the log in storage, which `LogReader` reads, and a tail in
 * memory. This file writes nothing. Its methods change the view at once, and the host then stores
 * the change. The rule ids are those of docs/internals/raft-rules.md.
 *
 * Positions:
 * - `base`: the entry before the first one. The state has the effects of all entries up to it.
 * - `commitIndex`: the last entry that is known to be committed.
 * - `durableIndex`: the last entry that is known to be durable here. It can be below `commitIndex`,
 *   because other replicas can commit an entry without this copy (D4).
 * - `last`: the last entry, durable or not.
 *
 * Invariants:
 * - `base.index <= commitIndex <= last.index`. Indexes are contiguous, and terms never decrease
 *   along the log, which the search for a conflict relies on.
 * - `commitIndex` never decreases, and committed entries are never truncated (C5).
 * - The tail is the end of the log and contains at least all entries that are not durable (D7), so
 *   the core never reads entries from storage before they are written. A slice continues from storage
 *   into the tail, so an entry that has left memory costs no further message.
 * - A truncation also lowers `durableIndex`. Otherwise new entries would count as durable because
 *   older ones were at the same indexes.
 * - The list of configurations is never empty: it has the one as of `base`, and all later ones in
 *   the log. A truncation removes those of its entries, so the previous one holds again (M1, M12).
 */

import { assert } from "../assert.ts";
import {
  type IndexedConfiguration,
  type Entry,
  type EntryId,
  type LogIndex,
  type Term,
  asIndex,
  maxIndex,
  minIndex,
  offset,
  type Configuration,
} from "./types.ts";

/**
 * The log in storage, from which the core reads entries that it does not have in memory. Reads are
 * synchronous.
 */
export interface LogReader {
  /**
   * The entry before the first one in the log: `0/0`, or the last entry of the snapshot that
   * replaced the earlier ones.
   */
  readonly base: EntryId;
  /** The last entry; `base` if the log is empty. */
  readonly last: EntryId;
  /** The configuration as of `base`, followed by those in the log. */
  readonly configurations: readonly IndexedConfiguration[];
  /** A lower bound of the commit index, which was stored with the last entry; at least `base`. */
  readonly commitIndex: LogIndex;
  /** The term of an entry from `base` to `last`. */
  termAt(index: LogIndex): Term;
  /** The entries from `from` to `to`, inclusive, limited to `maxBytes` of data but at least one. */
  slice(from: LogIndex, to: LogIndex, maxBytes: number): Entry[];
}

/** The result of an append, for the host to write. */
export interface LogChange {
  readonly truncateFrom: LogIndex | null;
  readonly entries: readonly Entry[];
}

/** The log of this replica: the log in storage and a tail in memory. */
export class RaftLog {
  readonly #reader: LogReader;
  readonly #cacheBytes: number;
  #base: EntryId;
  /** The end of the log, contiguous, oldest entry first. */
  readonly #tail: Entry[] = [];
  #tailBytes = 0;
  #last: EntryId;
  /** All entries from this index on have the term of `last`, so their terms need no storage. */
  #lastTermFrom: LogIndex;
  /** The configuration as of `base`, followed by those in the log. */
  #configurations: readonly IndexedConfiguration[];
  #commitIndex: LogIndex;
  /** The last entry that is known to be durable on this replica. */
  #durableIndex: LogIndex;

  /** @param appliedIndex the last entry that the state machine has applied; it is committed too. */
  constructor(reader: LogReader, appliedIndex: LogIndex, cacheBytes: number) {
    this.#reader = reader;
    this.#cacheBytes = cacheBytes;
    this.#base = reader.base;
    this.#last = reader.last;
    this.#lastTermFrom = reader.last.index;
    this.#configurations = reader.configurations;
    assert(this.#configurations.length > 0, "the log contains no configuration");
    this.#durableIndex = reader.last.index;
    this.#commitIndex = maxIndex(appliedIndex, reader.commitIndex);
    assert(
      appliedIndex >= this.#base.index,
      `applied index ${appliedIndex} is before the log's base ${this.#base.index}`,
    );
    assert(
      this.#commitIndex <= this.#last.index,
      `commit index ${this.#commitIndex} is after the last entry ${this.#last.index}`,
    );
  }

  get base(): EntryId {
    return this.#base;
  }

  get last(): EntryId {
    return this.#last;
  }

  get commitIndex(): LogIndex {
    return this.#commitIndex;
  }

  get durableIndex(): LogIndex {
    return this.#durableIndex;
  }

  /** The newest configuration in the log, committed or not. */
  get configuration(): Configuration {
    return this.#configurations.at(-1)!.configuration;
  }

  /** The index of the newest configuration. */
  get configurationIndex(): LogIndex {
    return this.#configurations.at(-1)!.index;
  }

  /**
   * The newest configuration that is certainly committed. A configuration is appended only once the
   * previous one is committed, so the previous one is committed even if a restart has lost the
   * commit index.
   */
  get committedConfiguration(): Configuration {
    const isCommitted = this.configurationIndex <= this.#commitIndex;
    return (isCommitted ? null : this.#configurations.at(-2))?.configuration ?? this.configuration;
  }

  /** The configuration as of `index`, which must not lie before `base`. */
  configurationAt(index: LogIndex): Configuration {
    assert(index >= this.#base.index, `index ${index} is not in the log`);
    return this.#configurations.findLast((at) => at.index <= index)!.configuration;
  }

  /** The term at `index`; null if the index lies outside of the log. */
  termAt(index: LogIndex): Term | null {
    if (index < this.base.index || index > this.#last.index) return null;
    if (index >= this.#lastTermFrom) return this.#last.term;
    if (index === this.base.index) return this.base.term;
    return this.#tailEntryAt(index)?.term ?? this.#reader.termAt(index);
  }

  /** The id of the entry at `index`, which must lie in the log. */
  entryIdAt(index: LogIndex): EntryId {
    const term = this.termAt(index);
    assert(term !== null, `index ${index} is not in the log`);
    return { term, index };
  }

  holds(id: EntryId): boolean {
    return this.termAt(id.index) === id.term;
  }

  /**
   * The last entry at or before `index` whose term is at most `term`: the last point at which two
   * logs may match if the other one has `term` at `index`. A binary search, since terms never
   * decrease along a log. Returns `base` if no later entry qualifies.
   */
  findConflictByTerm(index: LogIndex, term: Term): EntryId {
    let low = this.base.index;
    let high = maxIndex(low, minIndex(index, this.#last.index));
    while (low < high) {
      const middle = asIndex(Math.ceil((low + high) / 2));
      if (this.entryIdAt(middle).term <= term) low = middle;
      else high = offset(middle, -1);
    }
    return this.entryIdAt(low);
  }

  /** The entries from `from` to `to`, inclusive, limited to `maxBytes` of data but at least one. */
  slice(from: LogIndex, to: LogIndex, maxBytes: number): Entry[] {
    if (from > to) return [];
    assert(
      from > this.base.index && to <= this.#last.index,
      `entries ${from}..${to} are not in the log`,
    );
    const tailStart = this.#tailStart();
    const lastStored = minIndex(to, offset(tailStart, -1));
    const entries = from < tailStart ? this.#reader.slice(from, lastStored, maxBytes) : [];
    const next = offset(from, entries.length);
    if (next < tailStart) return entries;
    let bytes = entries.reduce((sum, { data }) => sum + data.byteLength, 0);
    for (let index = next; index <= to; index = offset(index, 1)) {
      const entry = this.#tailEntryAt(index)!;
      bytes += entry.data.byteLength;
      if (entries.length > 0 && bytes > maxBytes) break;
      entries.push(entry);
    }
    return entries;
  }

  /** Appends entries that directly follow the last one. */
  append(entries: readonly Entry[]): LogChange {
    for (const entry of entries) {
      assert(
        entry.index === this.#last.index + 1,
        `entry ${entry.index} does not follow the last entry ${this.#last.index}`,
      );
      assert(
        entry.term >= this.#last.term,
        `term ${entry.term} is lower than the last entry's term ${this.#last.term}`,
      );
      this.#tail.push(entry);
      this.#tailBytes += entry.data.byteLength;
      if (entry.term > this.#last.term) this.#lastTermFrom = entry.index;
      this.#last = { term: entry.term, index: entry.index };
      if (entry.type !== "configuration") continue;
      const { index, configuration } = entry;
      this.#configurations = [...this.#configurations, { index, configuration }];
    }
    return { truncateFrom: null, entries };
  }

  /**
   * Adds a leader's entries that follow one in this log (paper, figure 2, AppendEntries 3 and 4).
   * Entries that match are kept, and the log is truncated only at the first conflict, so that a
   * delayed or duplicated message cannot remove newer entries.
   */
  merge(entries: readonly Entry[]): LogChange {
    const firstNew = entries.findIndex((entry) => !this.holds(entry));
    if (firstNew === -1) return { truncateFrom: null, entries: [] };
    const newEntries = entries.slice(firstNew);
    const from = newEntries[0]!.index;
    if (from > this.#last.index) return this.append(newEntries);
    this.#truncate(from);
    return { truncateFrom: from, entries: this.append(newEntries).entries };
  }

  /** Advances the commit index; a lower index has no effect. */
  commitTo(index: LogIndex): void {
    if (index <= this.#commitIndex) return;
    assert(
      index <= this.#last.index,
      `commit index ${index} is after the last entry ${this.#last.index}`,
    );
    this.#commitIndex = index;
  }

  /** The log up to `index` is durable. Drops durable entries from memory while the tail exceeds its limit of bytes. */
  durableTo(index: LogIndex): void {
    this.#durableIndex = maxIndex(this.#durableIndex, index);
    let dropCount = 0;
    let bytes = this.#tailBytes;
    for (const entry of this.#tail) {
      if (entry.index > this.#durableIndex || bytes <= this.#cacheBytes) break;
      bytes -= entry.data.byteLength;
      dropCount++;
    }
    if (dropCount > 0) this.#dropTail(dropCount);
  }

  /** True if the entry at `index` is in memory. */
  isInMemory(index: LogIndex): boolean {
    return this.#tailEntryAt(index) !== undefined;
  }

  /** Drops the durable entries up to `index` from memory. */
  releaseTo(index: LogIndex): void {
    const count = minIndex(index, this.#durableIndex) - this.#tailStart() + 1;
    if (count > 0) this.#dropTail(count);
  }

  /** Drops the oldest entries from memory. */
  #dropTail(count: number): void {
    for (const entry of this.#tail.splice(0, count)) this.#tailBytes -= entry.data.byteLength;
  }

  /** Drops the log up to and including a committed entry. */
  compactTo(index: LogIndex): EntryId {
    assert(
      index > this.base.index && index <= this.#commitIndex,
      `cannot compact to ${index}: not in ${this.base.index}..${this.#commitIndex}`,
    );
    this.#base = this.entryIdAt(index);
    const firstKept = this.#configurations.findLastIndex((at) => at.index <= index);
    this.#configurations = this.#configurations.slice(firstKept);
    this.#dropTail(Math.max(0, index - this.#tailStart() + 1));
    return this.#base;
  }

  /**
   * Replaces the whole log by a snapshot. Entries after the snapshot's last one are dropped too,
   * because they were never compared with the leader's. A log that contains the snapshot's last
   * entry is kept, and not reset. `durableIndex` may cover the snapshot before that is written,
   * which is harmless: all of its entries are committed.
   */
  reset({ term, index, configuration }: EntryId & { readonly configuration: Configuration }): void {
    assert(
      index > this.#commitIndex,
      `the snapshot at ${index} is not after the commit index ${this.#commitIndex}`,
    );
    const id = { term, index };
    this.#configurations = [{ index, configuration }];
    this.#dropTail(this.#tail.length);
    this.#base = id;
    this.#last = id;
    this.#lastTermFrom = index;
    this.#commitIndex = index;
    this.#durableIndex = minIndex(this.#durableIndex, index);
  }

  #truncate(from: LogIndex): void {
    assert(
      from > this.#commitIndex,
      `cannot truncate from ${from}: entries up to ${this.#commitIndex} are committed`,
    );
    const keep = Math.max(0, from - this.#tailStart());
    for (const entry of this.#tail.splice(keep)) this.#tailBytes -= entry.data.byteLength;
    this.#durableIndex = minIndex(this.#durableIndex, offset(from, -1));
    const term = this.#termBefore(from);
    this.#last = { term, index: offset(from, -1) };
    this.#lastTermFrom = minIndex(this.#lastTermFrom, this.#last.index);
    this.#configurations = this.#configurations.filter(({ index }) => index < from);
  }

  /**
   * The term of the entry before `from`, while the tail is truncated but `last` is not updated yet.
   */
  #termBefore(from: LogIndex): Term {
    const before = offset(from, -1);
    if (before === this.base.index) return this.base.term;
    return this.#tail.at(-1)?.term ?? this.#reader.termAt(before);
  }

  #tailStart(): LogIndex {
    return this.#tail[0]?.index ?? offset(this.#last.index, 1);
  }

  #tailEntryAt(index: LogIndex): Entry | undefined {
    return this.#tail[index - this.#tailStart()];
  }
}
