/**
 * A leveled LSM tree of keys with their versions, whose blocks are rows of SQLite (see
 * ../README.md). The platform bills each written row whatever its size, so changes are collected in
 * memory and many keys share a row.
 *
 * Layout, from the newest data to the oldest:
 * - The memtable has the changes since the last flush (memtable.ts).
 * - Levels 1 to `depth` have sorted blocks, and each level may be larger than the one above
 *   (levels.ts).
 * - The legacy level, if there is one, reads the tables of an earlier release (../../compat/legacy-tables.ts).
 *
 * A lookup at a version returns the newest entry up to that version from the first of these that
 * has one. A scan merges them all (scan.ts). A deletion is a tombstone: an entry without a value.
 * Trees that need no versions write everything at version 0.
 *
 * Invariants:
 * - The memtable is lost in a restart, so the caller must be able to make its changes again. A
 *   flush belongs in one transaction with the position from which the caller would continue.
 * - `put` must not lower the version of a key, so that each key's newer versions are in higher
 *   levels. Otherwise a lookup would stop at an outdated value.
 * - A flush or a compaction drops a replaced version only if the owner does not need it
 *   (`isNeeded`). So the history and open views can still read their revisions.
 * - A scan remembers a range as empty only if no value was added and no block was rewritten since
 *   it began. Otherwise later scans could skip a key.
 */

import { assert } from "../../../assert.ts";
import { compareKeys, isInRange, type KeyRange, nextKey } from "../../../kv/key-range.ts";
import type { SortOrder } from "../../../kv/table.ts";
import type { SqlDatabase } from "../../ports.ts";
import { type BlockLimits, maxParts } from "./blocks.ts";
import { EmptyRanges, isBefore } from "./empty-ranges.ts";
import { EntriesWriter, type Name } from "./entries.ts";
import { entryOverheadBytes, GarbageCounter } from "./garbage.ts";
import { type CompactionCursor, Levels, type NameRange } from "./levels.ts";
import { type Change, Memtable } from "./memtable.ts";
import type { EntryOwner } from "./merge.ts";
import { mergeVisible, scanLevel, type ScanOptions } from "./scan.ts";
import {
  fromKeyName,
  haveSameKey,
  keyOf,
  startOf,
  toKeyName,
  toName,
  versionOf,
} from "./versions.ts";

interface StateLimits extends BlockLimits {
  /**
   * Longer values get a row of their own, so that they are not copied whenever their neighbours
   * change.
   */
  readonly packedValueBytes: number;
  /**
   * The caller flushes all trees (a checkpoint) once their memtables have this many bytes. Between
   * reaching the limit and that flush, long values go to their rows at once.
   */
  readonly memtableBytes: number;
  /** A state may always have this much garbage, in bytes. */
  readonly minGarbageBytes: number;
}

export const deployedLimits: StateLimits = {
  blockBytes: 64 * 1024,
  // Most flushes rewrite these 4 blocks, and the compaction of a block about 16, which takes a few
  // ms.
  firstLevelBlocks: 4,
  growth: 16,
  cacheBytes: 2 * 1024 * 1024,
  packedValueBytes: 2048,
  memtableBytes: 2 * 1024 * 1024,
  minGarbageBytes: 512 * 1024,
};

/** The newest version, whichever it is. */
export const newest = Number.MAX_SAFE_INTEGER;

/** A version of a key. The value is null for a tombstone. */
export interface Version<Value> extends Change<Value> {
  readonly key: string;
}

/** The number of keys that were passed, and the key after them; null at the end of the range. */
export interface Advance {
  readonly count: number;
  readonly next: string | null;
}

/** Entries that another format has stored. They are older than all others. */
export interface LegacyLevel<Value> {
  /**
   * Yields the versions of the keys in a range, by key and version.
   *
   * @param last if given, versions that are hidden at this one can be left out, and so can later
   * ones.
   */
  versions(range: KeyRange, order: SortOrder, last?: number): Iterable<Version<Value>>;
}

export interface TreeOptions<Value> {
  /**
   * Encodes a value. The tree copies the bytes at once, so they can be those of a reused buffer.
   */
  readonly encode: (value: Value) => Uint8Array;
  readonly decode: (data: Uint8Array, version: number) => Value;
  /** Estimates the stored size of a value. Without this function, the size counts as 0. */
  readonly sizeOf?: (value: Value) => number;
  /** Called with a value that leaves the memtable without being encoded. */
  readonly onDiscarded?: (value: Value) => void;
  /**
   * Decides whether a history keeps the tombstone of a version. Without this function, no history
   * does.
   */
  readonly isInHistory?: (version: number) => boolean;
  readonly owner: EntryOwner;
  readonly legacyLevel?: LegacyLevel<Value> | null;
  readonly limits?: BlockLimits;
}

/** A scan remembers an empty range if it has passed more tombstones in it. */
const maxPassedTombstones = 64;

/** A flush merges this many bytes at a time, because a merge needs several copies of them. */
const maxFlushedBytes = 512 * 1024;

/** A version that is decoded only if it is needed. */
interface Found<Value> {
  readonly name: Name;
  /** Null for a tombstone. */
  readonly read: (() => Value) | null;
}

/** One LSM tree: a sorted map from keys to the versions of their values. */
export class LsmTree<Value> {
  readonly number: number;
  /**
   * The tree's garbage. The owner adds the versions that it replaces. The tree counts tombstones,
   * and all garbage that it drops.
   */
  readonly garbage = new GarbageCounter();
  readonly #levels: Levels;
  readonly #options: TreeOptions<Value>;
  readonly #emptyRanges = new EmptyRanges();
  #legacyLevel: LegacyLevel<Value> | null;
  #memtable = new Memtable<Value>();
  #memtableBytes = 0;
  /** Counts everything after which a scan that has begun may miss a key. */
  #changes = 0;

  constructor(sql: SqlDatabase, number: number, options: TreeOptions<Value>) {
    this.number = number;
    this.#options = options;
    this.#legacyLevel = options.legacyLevel ?? null;
    this.#levels = new Levels(sql, number, options.limits ?? deployedLimits, {
      ...options.owner,
      hasLegacyLevel: () => this.#legacyLevel !== null,
      onCompacted: (bytes) => this.garbage.remove(bytes),
    });
  }

  /** The number of keys that have changed since the last flush. */
  get changedKeys(): number {
    return this.#memtable.size;
  }

  /** The size of all changes since the last flush. It does not fall before the next one. */
  get memtableBytes(): number {
    return this.#memtableBytes;
  }

  /** Estimates the rows that a flush writes, without long values and without the blocks that it adds. */
  get flushRows(): number {
    const { size } = this.#memtable;
    return size === 0 ? 0 : Math.min(size, this.#levels.firstLevelBlocks + 1);
  }

  /**
   * Measures the work of all flushes and compactions so far, in the time that reading one block
   * takes.
   */
  get work(): number {
    return this.#levels.counters.work;
  }

  /** Returns the value that a key had at a version. */
  get(key: string, version: number = newest): Value | null {
    const change = this.#memtable.changesOf(key)?.findLast((each) => each.version <= version);
    if (change !== undefined) return change.value;
    const wanted = toName(toKeyName(key), version);
    // The first level that has the key has its newest version.
    for (let level = 1; level <= this.#levels.depth; level++) {
      const found = this.#levels.find(level, wanted);
      if (found === null) continue;
      const { part, index } = found;
      const data = part.valueAt(index);
      return data === null ? null : this.#options.decode(data, versionOf(part.nameAt(index)));
    }
    if (this.#legacyLevel === null) return null;
    const stored = this.#legacyLevel.versions({ from: key, to: `${key}\0` }, "descending", version);
    for (const each of stored) if (each.version <= version) return each.value;
    return null;
  }

  /** Returns the version of the value or the tombstone that a key had at a version; null if it had neither. */
  versionAt(key: string, version: number): number | null {
    const change = this.#memtable.changesOf(key)?.findLast((each) => each.version <= version);
    if (change !== undefined) return change.version;
    const wanted = toName(toKeyName(key), version);
    for (let level = 1; level <= this.#levels.depth; level++) {
      const found = this.#levels.find(level, wanted);
      if (found !== null) return versionOf(found.part.nameAt(found.index));
    }
    const stored = this.#legacyLevel?.versions(
      { from: key, to: `${key}\0` },
      "descending",
      version,
    );
    for (const each of stored ?? []) if (each.version <= version) return each.version;
    return null;
  }

  /**
   * Returns the version that replaced the value which a key had at another one; null if none has.
   */
  versionAfter(key: string, version: number): number | null {
    const found = [this.#memtable.changesOf(key)?.find((each) => each.version > version)?.version];
    const wanted = toName(toKeyName(key), version + 1);
    for (let level = 1; level <= this.#levels.depth; level++) {
      for (const part of this.#levels.partsFrom(level, wanted)) {
        const index = part.rankOf(wanted);
        if (index === part.length) continue;
        const name = part.nameAt(index);
        if (haveSameKey(name, wanted)) found.push(versionOf(name));
        break;
      }
    }
    const range = { from: key, to: `${key}\0` };
    for (const each of this.#legacyLevel?.versions(range, "ascending") ?? []) {
      if (each.version <= version) continue;
      found.push(each.version);
      break;
    }
    const first = Math.min(...found.filter((each) => each !== undefined));
    return Number.isFinite(first) ? first : null;
  }

  /** Yields the keys of a range with the values that they had at a version. */
  *range(
    range: KeyRange,
    order: SortOrder,
    version: number = newest,
  ): Generator<readonly [key: string, value: Value], void, undefined> {
    for (const { name, read } of this.#present(range, { order, last: version }))
      yield [keyIn(name), read!()];
  }

  /** Passes the keys of a range that had values at a version, up to a limit. */
  advance(range: KeyRange, limit: number, version: number = newest): Advance {
    let count = 0;
    for (const { name } of this.#present(range, { order: "ascending", last: version })) {
      if (count === limit) return { count, next: keyIn(name) };
      count++;
    }
    return { count, next: null };
  }

  /**
   * @param version at least the version of the key's last change. A second change at one version
   * replaces the first.
   */
  put(key: string, version: number, value: Value | null): void {
    if (value === null) {
      this.garbage.add(key, 0);
      this.garbage.addDeadKey(key);
    }
    const replaced = this.#addToMemtable(key, { version, value });
    if (replaced !== undefined) this.#discard(key, replaced.value);
  }

  /**
   * Adds an older version of a key, unless the memtable has it. The newer versions of the key must still be in
   * the memtable.
   */
  putEarlier(key: string, version: number, value: Value | null): void {
    const present = this.#memtable.changesOf(key)?.findLast((each) => each.version <= version);
    // Callers mark the end of an older version by a tombstone. A value with that version replaces the tombstone.
    const isKnown = present?.version === version && (value === null || present.value !== null);
    if (!isKnown) this.#addToMemtable(key, { version, value });
  }

  /**
   * Writes the memtable. The flush belongs in one transaction with whatever tells the caller where
   * to continue.
   */
  flush(): void {
    const memtable = this.#memtable;
    if (memtable.size === 0) return;
    this.#changes++;
    let writer = new EntriesWriter();
    const changed = memtable.keys().map((key) => ({ key, name: toKeyName(key) }));
    for (const { key, name } of changed.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      if (writer.bytes > maxFlushedBytes) {
        this.#levels.merge(1, writer.pack());
        writer = new EntriesWriter();
      }
      const changes = memtable.changesOf(key)!;
      for (const [i, { version, value }] of changes.entries()) {
        const next = changes[i + 1];
        assert(next === undefined || version < next.version, "the versions of a key are unsorted");
        // Versions that nobody needs are not encoded, because encoding a long value writes a row.
        if (next === undefined || this.#options.owner.isNeeded(version, next.version))
          writer.add([toName(name, version), this.#encode(value)]);
        else this.#discard(key, value);
      }
    }
    this.#levels.merge(1, writer.pack());
    this.#memtable = new Memtable();
    this.#memtableBytes = 0;
  }

  /**
   * Adds versions of the legacy level. They replace no entry of the tree, not even one of the same
   * version.
   */
  addConverted(versions: readonly Version<Value>[]): void {
    this.#changes++;
    const entries = versions
      .map(({ key, version, value }) => ({ name: toName(toKeyName(key), version), value }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const writer = new EntriesWriter();
    for (const { name, value } of entries) writer.add([name, this.#encode(value)]);
    const level = Math.max(1, this.#levels.depth);
    this.#levels.merge(level, writer.pack(), { areOlder: true });
  }

  /** Stops reading the legacy level. Call this once `addConverted` has received all of it. */
  dropLegacyLevel(): void {
    this.#legacyLevel = null;
  }

  /** Does one step of the compaction that keeps each level within its size. */
  compact(): void {
    this.#changes++;
    this.#levels.compact();
  }

  /**
   * Does one step of a compaction that removes all garbage which a range had on disk at the first
   * step, unless a reader needs it. Returns where to continue; null at the end.
   *
   * @param cursor null for the first step.
   */
  compactRange(range: KeyRange, cursor: CompactionCursor | null): CompactionCursor | null {
    this.#changes++;
    const names = toNameRange(range);
    return this.#levels.compactRange(names, cursor ?? { level: 1, name: names.from });
  }

  /**
   * Returns ranges around recent tombstones in which a scan reads a block or more without finding a
   * value. To be called after a flush.
   */
  findTombstoneRuns(): KeyRange[] {
    const samples = this.garbage.takeSamples().sort(compareKeys);
    if (this.#legacyLevel !== null) return [];
    const runs: KeyRange[] = [];
    let tested: KeyRange | null = null;
    for (const key of samples) {
      if (tested !== null && isInRange(key, tested)) continue;
      // The tombstones of a run are not passed again.
      const run: KeyRange | null = tested === runs.at(-1) ? tested : null;
      const before = this.#passTombstones({ from: run?.to ?? "", to: key }, "descending");
      const after = this.#passTombstones({ from: key, to: null }, "ascending");
      const continues = run !== null && before.isAtEnd;
      const from: string = continues ? runs.pop()!.from : (before.lastKey ?? key);
      tested = { from, to: nextKey(after.lastKey ?? key) };
      if (continues || before.parts + after.parts >= maxParts) runs.push(tested);
    }
    return runs;
  }

  /** Skips the tombstones at the start of a range that a compaction could drop. Stops after about one block. */
  #passTombstones(
    range: KeyRange,
    order: SortOrder,
  ): { lastKey: string | null; parts: number; isAtEnd: boolean } {
    const { counters } = this.#levels;
    let last: Name | null = null;
    let [start, parts] = [0, 0];
    let isAtEnd = true;
    for (const { name, read } of this.#visible(range, { order, last: newest })) {
      isAtEnd = false;
      if (read !== null || this.#options.isInHistory?.(versionOf(name)) === true) break;
      // The first key takes a part of each level, as in any scan.
      if (last === null) start = counters.partsRead;
      last = name;
      parts = counters.partsRead - start;
      if (parts >= maxParts) break;
      isAtEnd = true;
    }
    return { lastKey: last === null ? null : keyIn(last), parts, isAtEnd };
  }

  /** Yields the values of a range. Seeks past the ranges that are known to be empty. */
  *#present(range: KeyRange, options: ScanOptions): Generator<Found<Value>, void, undefined> {
    const isAscending = options.order === "ascending";
    let { from, to } = range;
    while (isBefore(from, to)) {
      const empty = this.#emptyRanges.firstIn({ from, to }, options.order, options.last);
      if (empty === null) return yield* this.#presentIn({ from, to }, options);
      // The caller may add keys while this yields, so the next turn looks for the empty range
      // again.
      if (isAscending && isBefore(from, empty.from)) {
        yield* this.#presentIn({ from, to: empty.from }, options);
        from = empty.from;
      } else if (!isAscending && empty.to !== null && isBefore(empty.to, to)) {
        yield* this.#presentIn({ from: empty.to, to }, options);
        to = empty.to;
      } else if (!isAscending) to = empty.from;
      else if (empty.to === null) return;
      else from = empty.to;
    }
  }

  /** Yields the values of a range, and remembers where it has passed many tombstones. */
  *#presentIn(range: KeyRange, options: ScanOptions): Generator<Found<Value>, void, undefined> {
    const changes = this.#changes;
    let previous: Name | null = null;
    let [tombstones, since] = [0, 0];
    const endRun = (next: Name | null): void => {
      // The caller may have added keys that this scan does not see.
      if (
        tombstones > maxPassedTombstones &&
        options.last === newest &&
        this.#changes === changes
      ) {
        const [low, high] = options.order === "ascending" ? [previous, next] : [next, previous];
        const from = low === null ? range.from : nextKey(keyIn(low));
        const to = high === null ? range.to : keyIn(high);
        // The legacy level shows no tombstones, so the range may have had values at any earlier
        // version.
        this.#emptyRanges.add({ from, to }, this.#legacyLevel === null ? since : newest);
      }
      previous = next;
      tombstones = 0;
      since = 0;
    };
    for (const found of this.#visible(range, options)) {
      if (found.read === null) {
        tombstones++;
        since = Math.max(since, versionOf(found.name));
        continue;
      }
      endRun(found.name);
      yield found;
    }
    endRun(null);
  }

  /** Yields the value or tombstone that each key of a range has at a version. */
  #visible(range: KeyRange, options: ScanOptions): Generator<Found<Value>, void, undefined> {
    const sources: Iterator<Found<Value>>[] = [this.#memtableVersions(range, options.order)];
    const names = toNameRange(range);
    for (let level = 1; level <= this.#levels.depth; level++)
      sources.push(this.#storedVersions(level, names, options));
    if (this.#legacyLevel !== null) sources.push(this.#legacyVersions(range, options));
    return mergeVisible(sources, options);
  }

  *#memtableVersions(range: KeyRange, order: SortOrder): Generator<Found<Value>, void, undefined> {
    const keys = this.#memtable.keysIn(range);
    if (order === "descending") keys.reverse();
    for (const key of keys) {
      const changes = this.#memtable.changesOf(key) ?? [];
      for (const change of order === "ascending" ? changes : changes.toReversed())
        yield toFound(key, change);
    }
  }

  *#legacyVersions(
    range: KeyRange,
    { order, last }: ScanOptions,
  ): Generator<Found<Value>, void, undefined> {
    for (const version of this.#legacyLevel!.versions(range, order, last))
      yield toFound(version.key, version);
  }

  *#storedVersions(
    level: number,
    range: NameRange,
    options: ScanOptions,
  ): Generator<Found<Value>, void, undefined> {
    for (const { part, index } of scanLevel(this.#levels, level, range, options)) {
      const name = part.nameAt(index);
      const read = (): Value => this.#options.decode(part.valueAt(index)!, versionOf(name));
      yield { name, read: part.isTombstoneAt(index) ? null : read };
    }
  }

  #addToMemtable(key: string, change: Change<Value>): Change<Value> | undefined {
    if (change.value !== null) {
      this.#changes++;
      this.#emptyRanges.remove(key);
    }
    this.#memtableBytes += this.#sizeOf(key, change.value);
    return this.#memtable.put(key, change);
  }

  #discard(key: string, value: Value | null): void {
    this.garbage.remove(this.#sizeOf(key, value));
    if (value !== null) this.#options.onDiscarded?.(value);
  }

  #sizeOf(key: string, value: Value | null): number {
    const valueBytes = value === null ? 0 : (this.#options.sizeOf?.(value) ?? 0);
    return key.length + entryOverheadBytes + valueBytes;
  }

  #encode(value: Value | null): Uint8Array | null {
    return value === null ? null : this.#options.encode(value);
  }
}

const keyIn = (name: Name): string => fromKeyName(keyOf(name));

const toNameRange = ({ from, to }: KeyRange): NameRange => ({
  from: startOf(toKeyName(from)),
  to: to === null ? null : startOf(toKeyName(to)),
});

const toFound = <Value>(key: string, { version, value }: Change<Value>): Found<Value> => ({
  name: toName(toKeyName(key), version),
  read: value === null ? null : () => value,
});
