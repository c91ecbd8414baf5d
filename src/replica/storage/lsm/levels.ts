/**
 * The stored levels of an LSM tree. A flush merges entries into level 1, and compactions merge them
 * into the next level, which may have `growth` times as many blocks. So an entry is written a few
 * times, and always with many others.
 *
 * Within a level, entries are sorted by key and then by version (versions.ts), and divided into
 * blocks (blocks.ts). The versions of one key can span several blocks.
 *
 * There are two kinds of compaction. Both work in short steps, between which reads and flushes run:
 * - `compact` moves one block down from a level that has too many.
 * - `compactRange` takes a range through all levels to the deepest, and drops its garbage there.
 *
 * Invariants:
 * - A level has no newer version of a key than the levels above it, because a lookup ends at the
 *   first level with a match. So a compaction moves the oldest versions of a key first, and passes
 *   no level that has blocks.
 * - Only the deepest level drops tombstones, and only if no legacy level is below it. Otherwise an
 *   older value of a deleted key would become visible again.
 */

import type { SqlDatabase } from "../../ports.ts";
import { type BlockLimits, Blocks, lastNameOf } from "./blocks.ts";
import { Entries, EntriesWriter, joinEntries, type Name, type Position } from "./entries.ts";
import type { BlockHandle } from "./handle-cache.ts";
import { type EntryOwner, Merge } from "./merge.ts";
import { haveSameKey, isStart, keyOf, startOf } from "./versions.ts";

export interface LevelsOwner extends EntryOwner {
  /** True while entries of another format are below all levels, which tombstones have to hide. */
  readonly hasLegacyLevel: () => boolean;
  /** Called with the size of the garbage that a merge has removed. */
  readonly onCompacted: (bytes: number) => void;
}

/** A range of whole keys: each of the two names is before all versions of its key. */
export interface NameRange {
  readonly from: Name;
  readonly to: Name | null;
}

/**
 * The progress of a range compaction: it has finished the levels above, and this level before the
 * name.
 */
export interface CompactionCursor {
  readonly level: number;
  readonly name: Name;
}

/** One step of a range compaction merges into at most this many blocks. */
const maxMergedBlocks = 8;

/**
 * One step of a range compaction moves at most this many entries, each of which may release the row
 * of a long value.
 */
const maxMovedEntries = 1024;

/** A scan that has passed so many parts probably goes on, and a whole block takes as long to read as three parts. */
const partsBeforeReadAhead = 2;

/** Finds, merges and compacts the entries in the levels of one tree. */
export class Levels {
  readonly #blocks: Blocks;
  readonly #limits: BlockLimits;
  readonly #owner: LevelsOwner;
  #depth: number;
  /** The block of each level that was compacted last. */
  readonly #compacted: Name[] = [];

  constructor(sql: SqlDatabase, tree: number, limits: BlockLimits, owner: LevelsOwner) {
    this.#blocks = new Blocks(sql, tree, limits);
    this.#limits = limits;
    this.#owner = owner;
    this.#depth = this.#blocks.readDepth();
  }

  get depth(): number {
    return this.#depth;
  }

  /** The number of rows that a merge of many names into level 1 writes. */
  get firstLevelBlocks(): number {
    return this.#count(1);
  }

  /** The counters of read parts and of merge work: see `Blocks`. */
  get counters(): Pick<Blocks, "partsRead" | "work"> {
    return this.#blocks;
  }

  /** Returns the last entry of a level up to a name, if it has the same key. */
  find(level: number, name: Name): Position | null {
    let handle = this.#blocks.at(level, name);
    while (handle !== null) {
      const found = this.#blocks.find(handle, partOf(handle, name), name);
      if (found !== null) return found;
      // The block before can have older versions of the same key.
      if (isStart(handle.first) || !haveSameKey(handle.first, name)) return null;
      handle = this.#blocks.before(level, handle.first);
    }
    return null;
  }

  /** Yields the parts of a level that can have names from `from` on, in order. */
  *partsFrom(level: number, from: Name): Generator<Entries, void, undefined> {
    const blocks = this.#blocks;
    let passed = 0;
    for (let handle = blocks.from(level, from); handle !== null; handle = blocks.next(handle)) {
      for (let part = partOf(handle, from); part <= handle.starts.length; part++) {
        if (passed++ >= partsBeforeReadAhead) blocks.readAhead(handle, part);
        yield blocks.read(handle, part);
      }
    }
  }

  /** Yields the parts of a level that can have names less than `before`, from the last one on. */
  *partsBefore(level: number, before: Name | null): Generator<Entries, void, undefined> {
    // No name begins with the byte 0xff, so it sorts after all names.
    const end = before ?? "\xff";
    let handle = this.#blocks.before(level, end);
    while (handle !== null) {
      for (let part = partOf(handle, end); part >= 0; part--) yield this.#blocks.read(handle, part);
      handle = this.#blocks.before(level, handle.first);
    }
  }

  /**
   * Adds sorted entries to a level. Writes one row for each block in which any of them belongs.
   *
   * @param areOlder whether an entry of the level replaces an added one of the same name.
   * @param maxBlocks the number of blocks after which the merge stops.
   * @returns the number of entries that were added.
   */
  merge(
    level: number,
    added: Entries,
    { areOlder = false, maxBlocks = Number.POSITIVE_INFINITY } = {},
  ): number {
    this.#depth = Math.max(this.#depth, level);
    let from = 0;
    for (
      let blocks = 0, to: number;
      from < added.length && blocks < maxBlocks;
      from = to, blocks++
    ) {
      const handle = this.#blocks.at(level, added.nameAt(from));
      const end = handle === null ? (this.#blocks.after(level, "")?.first ?? null) : handle.end;
      to = end === null ? added.length : added.rankOf(end);
      const merged = this.#newMerge(level, handle, end);
      if (handle === null) merged.addAll(Entries.empty, added, { from, to, areOlder });
      else {
        for (const [i, part] of this.#blocks.readAll(handle).entries()) {
          const isLast = i === handle.starts.length;
          const until = isLast ? to : Math.min(to, added.rankOf(handle.starts.nameAt(i)));
          merged.addAll(part, added, { from, to: until, areOlder });
          from = until;
        }
      }
      this.#blocks.replace(level, handle, merged.finish());
      this.#owner.onCompacted(merged.droppedBytes);
    }
    return from;
  }

  /**
   * Merges one block of the deepest level that has too many into the next. If its entries belong in
   * very many blocks there, merges the first of them.
   */
  compact(): void {
    const blocks = this.#blocks;
    // A level grows only by blocks of the one above, so it need not be counted before that has too
    // many.
    let level = 1;
    while (level < this.depth && (blocks.isCounted(level + 1) || this.#isTooLarge(level))) level++;
    while (level >= 1 && !this.#isTooLarge(level)) level--;
    if (level === 0) return;
    const next = blocks.after(level, this.#compacted[level] ?? "") ?? blocks.from(level, "")!;
    const handle = this.#oldestOf(next);
    const block = joinEntries(blocks.readAll(handle));
    // On average a block belongs in `growth` others.
    const count = this.merge(level + 1, block, { maxBlocks: 2 * this.#limits.growth });
    if (count === block.length) this.#compacted[level] = handle.first;
    blocks.replace(level, handle, without(block, 0, count));
  }

  /**
   * Does one step of a range compaction, which takes the entries of a range to the deepest level,
   * and drops the garbage there. Returns where to continue; null at the end. Flushes and other
   * compactions may happen between its steps: they only move entries to levels that it has yet to
   * pass.
   */
  compactRange(range: NameRange, { level, name }: CompactionCursor): CompactionCursor | null {
    if (level > this.depth) return null;
    const isDeepest = level === this.depth;
    const next = isDeepest
      ? this.#dropGarbage(level, name)
      : this.#moveDown(level, { from: startOf(keyOf(name)), to: range.to });
    if (next !== null && (range.to === null || next < range.to)) return { level, name: next };
    return isDeepest ? null : { level: level + 1, name: range.from };
  }

  /**
   * Merges the first entries of a range into the next level with blocks. Returns the name of the
   * next entry.
   */
  #moveDown(level: number, { from, to }: NameRange): Name | null {
    const found = this.#firstBlockWith(level, from);
    if (found === null) return null;
    const { handle, block } = found;
    const [start, end] = [block.rankOf(from), to === null ? block.length : block.rankOf(to)];
    if (start >= end) return null;
    const moved = new EntriesWriter();
    moved.copy(block, start, Math.min(end, start + maxMovedEntries));
    const entries = moved.pack();
    const target = this.#blocks.levelBelow(level) ?? this.depth;
    const rest = start + this.merge(target, entries, { maxBlocks: maxMergedBlocks });
    this.#blocks.replace(level, handle, without(block, start, rest));
    return rest < block.length ? block.nameAt(rest) : handle.end;
  }

  #firstBlockWith(level: number, from: Name): { handle: BlockHandle; block: Entries } | null {
    const blocks = this.#blocks;
    for (let handle = blocks.from(level, from); handle !== null; handle = blocks.next(handle)) {
      const parts = blocks.readAll(handle);
      if (lastNameOf(parts.at(-1)!) >= from) return { handle, block: joinEntries(parts) };
    }
    return null;
  }

  /**
   * Drops the tombstones and old versions of a block that were needed when they arrived. Returns
   * its end.
   */
  #dropGarbage(level: number, name: Name): Name | null {
    const handle = this.#blocks.from(level, name);
    if (handle === null) return null;
    const parts = this.#blocks.readAll(handle);
    const isSmall = bytesOf(parts) < this.#limits.blockBytes / 4;
    if (!isSmall && parts.every(({ isPlain }) => isPlain)) return handle.end;
    const block = joinEntries(parts);
    const merged = this.#newMerge(level, handle, handle.end);
    merged.addAll(block, Entries.empty, { from: 0, to: 0, areOlder: false });
    const rest = merged.finish().pack();
    this.#owner.onCompacted(merged.droppedBytes);
    if (!this.#appendToPrevious(handle, rest) && rest.length < block.length)
      this.#blocks.replace(level, handle, without(rest, 0, 0));
    return handle.end;
  }

  /**
   * Replaces a small block by adding its entries to the block before, if that is small too. Returns
   * whether it has.
   */
  #appendToPrevious(handle: BlockHandle, entries: Entries): boolean {
    const { blockBytes } = this.#limits;
    if (entries.length === 0 || bytesOf([entries]) >= blockBytes / 4) return false;
    const previous = this.#blocks.before(handle.level, handle.first);
    if (previous === null) return false;
    const parts = [...this.#blocks.readAll(previous), entries];
    if (bytesOf(parts) > (3 * blockBytes) / 4) return false;
    this.#blocks.delete(handle);
    this.#blocks.replace(handle.level, previous, without(joinEntries(parts), 0, 0));
    return true;
  }

  #count(level: number): number {
    return level > this.#depth ? 0 : this.#blocks.count(level);
  }

  #isTooLarge(level: number): boolean {
    const { firstLevelBlocks, growth } = this.#limits;
    return this.#count(level) > firstLevelBlocks * growth ** (level - 1);
  }

  #newMerge(level: number, handle: BlockHandle | null, end: Name | null): Merge {
    const hasOlder = handle !== null && this.#blockWithOlder(handle) !== null;
    return new Merge(this.#owner, {
      dropsTombstones: level === this.depth && !this.#owner.hasLegacyLevel(),
      older: hasOlder ? handle.first : null,
      end,
    });
  }

  /**
   * If several blocks have versions of the key at which a block begins, returns the one with the
   * oldest.
   */
  #oldestOf(handle: BlockHandle): BlockHandle {
    let oldest = handle;
    for (
      let older: BlockHandle | null = handle;
      older !== null;
      older = this.#blockWithOlder(older)
    )
      oldest = older;
    return oldest;
  }

  /** Returns the block before if it has older versions of the key at which a block begins. */
  #blockWithOlder({ level, first }: BlockHandle): BlockHandle | null {
    if (isStart(first)) return null;
    const before = this.#blocks.before(level, first);
    if (before === null) return null;
    const last = lastNameOf(this.#blocks.read(before, before.starts.length));
    return haveSameKey(last, first) ? before : null;
  }
}

/** Returns the number of the part that has the entries at a name. */
const partOf = ({ starts }: BlockHandle, name: Name): number => starts.rankOf(`${name}\0`);

const bytesOf = (parts: readonly Entries[]): number =>
  parts.reduce((sum, { data }) => sum + data.byteLength, 0);

/** Returns the content of a block without its entries from `from` to before `to`. */
function without(block: Entries, from: number, to: number): EntriesWriter {
  const writer = new EntriesWriter();
  writer.copy(block, 0, from);
  writer.copy(block, to, block.length);
  writer.isPlain = block.isPlain;
  return writer;
}
