/**
 * Keeps the count of garbage and the queue of compactions that remove it (see README.md). Both are
 * in the meta row "compaction", and so survive an eviction. A compaction covers a run of tombstones
 * or a whole tree. It runs in short slices, and each slice stores its cursor.
 *
 * Invariant: each piece of garbage on disk belongs to a tree that has an entry in `garbage`, or a
 * pending full compaction that will remove it. The erasure relies on this, and would otherwise
 * leave deleted data on disk. The byte counts are estimates, and only decide when to compact.
 */

import { allKeys, type KeyRange } from "../../kv/key-range.ts";
import { readMeta, writeMeta } from "../object/meta.ts";
import type { SqlDatabase } from "../ports.ts";
import { hullOf, touches } from "./lsm/empty-ranges.ts";
import type { CompactionCursor } from "./lsm/levels.ts";
import type { LsmTree } from "./lsm/tree.ts";
import type { LongValues } from "./tables/long-values.ts";

/** The work of one slice: about 16 blocks rewritten, or 64 read, which takes up to 10 ms. */
const workPerSlice = 64;

/** The free rows of long values that one slice deletes, in bytes. */
const freedBytesPerSlice = 8 * 1024 * 1024;

/** A smaller change of the garbage is not worth a billed row. */
const minSavedChangeBytes = 16 * 1024;

/** The most runs of tombstones that wait for one tree. A further run widens the last one. */
const maxPendingRuns = 16;

/** The compaction of one tree. */
interface Compaction {
  readonly tree: number;
  /**
   * A run of tombstones; null for a full compaction, which removes all garbage that the tree had at
   * its creation.
   */
  readonly range: KeyRange | null;
  /** Where the compaction continues; null until it has begun. */
  cursor: CompactionCursor | null;
  /** The estimated garbage that a full compaction has yet to remove, in bytes. Release 0.5 leaves it out. */
  bytes?: number;
}

/** The row "compaction" of `meta`. */
interface CompactorState {
  /**
   * The estimated garbage of each tree, in bytes, without the garbage that a pending full
   * compaction will remove.
   */
  readonly garbage: Record<number, number>;
  /** The queued compactions, in the order in which they run. */
  pending: Compaction[];
}

export interface CompactorPorts {
  readonly sql: SqlDatabase;
  /** Returns the trees of the state. Other trees are deleted as a whole. */
  readonly trees: () => readonly LsmTree<never>[];
  readonly longValues: LongValues;
  /** Returns a function that tells whether any view that is open now still is. */
  readonly trackOpenViews: () => () => boolean;
  /** True if the state was stored before this instance. */
  readonly hadState: boolean;
}

/** The garbage of each tree, and the queue of compactions. */
export class Compactor {
  readonly #ports: CompactorPorts;
  /** The content of the meta row; null until it is needed. */
  #loaded: CompactorState | null = null;
  #savedGarbageBytes = 0;
  #isChanged = false;
  /**
   * Tells whether a view from before a compaction is open. It would keep the garbage, so the
   * compaction waits.
   */
  readonly #hasOlderView = new WeakMap<Compaction, () => boolean>();

  constructor(ports: CompactorPorts) {
    this.#ports = ports;
  }

  get garbageBytes(): number {
    this.#countGarbage();
    let bytes = 0;
    for (const each of Object.values(this.#state.garbage)) bytes += each;
    return bytes;
  }

  /** All garbage on disk: `garbageBytes`, and the garbage that pending full compactions will remove. */
  get freeableBytes(): number {
    const { garbageBytes } = this;
    return this.#state.pending.reduce((sum, { bytes = 0 }) => sum + bytes, garbageBytes);
  }

  get hasWork(): boolean {
    return this.#state.pending.length > 0 || this.#ports.longValues.hasSurplus;
  }

  get hasFullCompaction(): boolean {
    return this.#state.pending.some(isFull);
  }

  /** True if a full compaction has not begun yet. */
  get hasNewFullCompaction(): boolean {
    return this.#state.pending.some((each) => isFull(each) && each.cursor === null);
  }

  /**
   * Queues a full compaction of each tree with at least this much garbage. The memtables must be
   * empty.
   */
  compactTrees(minBytes: number): void {
    this.#countGarbage();
    const state = this.#state;
    for (const { number: tree } of this.#ports.trees()) {
      if ((state.garbage[tree] ?? 0) < minBytes) continue;
      const bytes = (state.garbage[tree] ?? 0) + (this.#fullCompactionOf(tree)?.bytes ?? 0);
      delete state.garbage[tree];
      state.pending = state.pending.filter((each) => each.tree !== tree);
      this.#queue({ tree, range: null, cursor: null, bytes });
    }
    this.#save();
  }

  /**
   * Does one slice of work. Returns false if all work waits for a reader.
   *
   * @param canBegin false while a compaction would have to keep versions that are garbage.
   */
  runSlice(canBegin: boolean): boolean {
    const { longValues } = this.#ports;
    const isReady = (each: Compaction): boolean =>
      each.cursor !== null || (canBegin && this.#hasOlderView.get(each)?.() !== true);
    const next = this.#state.pending.find(isReady);
    if (longValues.hasSurplus) longValues.deleteFree(freedBytesPerSlice);
    else if (next === undefined) return false;
    else this.#advance(next);
    this.#save();
    return true;
  }

  /**
   * Queues new runs of tombstones and stores the counts. Must be called in each checkpoint, after
   * the flush.
   */
  checkpoint(): void {
    const trees = this.#ports.trees();
    const state = this.#state;
    for (const tree of trees) for (const run of tree.findTombstoneRuns()) this.#queueRun(tree, run);
    const isUsed = (number: number): boolean => trees.some((tree) => tree.number === number);
    for (const number of Object.keys(state.garbage).map(Number)) {
      if (isUsed(number)) continue;
      delete state.garbage[number];
      this.#isChanged = true;
    }
    this.#save();
  }

  #advance(compaction: Compaction): void {
    const { longValues, trees } = this.#ports;
    const tree = trees().find(({ number }) => number === compaction.tree);
    const hasEnded = tree === undefined || this.#compact(tree, compaction);
    this.#isChanged = true;
    if (!hasEnded) return;
    // The long values that the compaction has dropped are in free rows.
    if (isFull(compaction)) longValues.deleteFree(freedBytesPerSlice);
    if (isFull(compaction) && longValues.hasFreeRows) compaction.cursor = pastAllLevels;
    else {
      this.#countGarbage();
      this.#state.pending = this.#state.pending.filter((each) => each !== compaction);
    }
  }

  /** Returns true at the end of the compaction. */
  #compact(tree: LsmTree<never>, compaction: Compaction): boolean {
    const endWork = tree.work + workPerSlice;
    do compaction.cursor = tree.compactRange(compaction.range ?? allKeys, compaction.cursor);
    while (compaction.cursor !== null && tree.work < endWork && !this.#ports.longValues.hasSurplus);
    return compaction.cursor === null;
  }

  #queueRun({ number: tree }: LsmTree<never>, run: KeyRange): void {
    const { pending } = this.#state;
    const runs = pending.filter(
      (each) => each.tree === tree && !isFull(each) && each.cursor === null,
    );
    const widened =
      runs.find(({ range }) => touches(range!, run)) ??
      (runs.length < maxPendingRuns ? undefined : runs.at(-1));
    this.#state.pending = pending.filter((each) => each !== widened);
    this.#queue({ tree, range: hullOf(widened?.range ?? run, run), cursor: null });
  }

  #queue(compaction: Compaction): void {
    this.#state.pending.push(compaction);
    this.#hasOlderView.set(compaction, this.#ports.trackOpenViews());
    this.#isChanged = true;
  }

  #fullCompactionOf(tree: number): Compaction | undefined {
    return this.#state.pending.find((each) => each.tree === tree && isFull(each));
  }

  /** Adds the garbage that the trees have counted since the last call. */
  #countGarbage(): void {
    const { garbage } = this.#state;
    for (const { number, garbage: counter } of this.#ports.trees()) {
      const { added, removed } = counter.takeChange();
      const full = this.#fullCompactionOf(number);
      if (full?.bytes !== undefined) full.bytes = Math.max(0, full.bytes - removed);
      const before = garbage[number];
      if (before === undefined && added === 0) continue;
      this.#isChanged ||= before === undefined;
      // The garbage that a full compaction removes has left the count already.
      const hasFull = full !== undefined;
      garbage[number] = Math.max(1, (before ?? 0) + added - (hasFull ? 0 : removed));
    }
  }

  #save(): void {
    const { garbageBytes } = this;
    this.#ports.longValues.save();
    if (!this.#isChanged && Math.abs(garbageBytes - this.#savedGarbageBytes) < minSavedChangeBytes)
      return;
    writeMeta(this.#ports.sql, "compaction", this.#state);
    this.#savedGarbageBytes = garbageBytes;
    this.#isChanged = false;
  }

  get #state(): CompactorState {
    return (this.#loaded ??= this.#load());
  }

  #load(): CompactorState {
    const { sql, trees, hadState } = this.#ports;
    const stored = readMeta<CompactorState>(sql, "compaction");
    if (stored !== null) {
      this.#savedGarbageBytes = Object.values(stored.garbage).reduce((a, b) => a + b, 0);
      return stored;
    }
    this.#isChanged = true;
    // Releases up to 0.3 have not counted their garbage.
    const unknown = hadState ? trees() : [];
    return {
      garbage: {},
      pending: unknown.map(({ number: tree }) => ({ tree, range: null, cursor: null })),
    };
  }
}

const isFull = ({ range }: Compaction): boolean => range === null;

/** The cursor of a compaction that has only free rows left to delete. */
const pastAllLevels: CompactionCursor = { level: Number.MAX_SAFE_INTEGER, name: "" };
