/**
 * Keeps track of the generations of keys and of the _records_ (all other replicated state, such as
 * leases and stored responses), and of who still reads them. A restore
 * replaces all keys at once by making another generation the present one; a snapshot and the
 * deletion of the namespace replace the records as well. No keys are copied for that.
 *
 * Each generation, and each set of records, has a number n, and its trees have the numbers 2n and
 * 2n + 1 in the table `blocks`. The _manifest_, in the meta row "places", names those of the state.
 * A generation is in one of these states:
 * - present: it has the keys that commands read and write.
 * - staged: a restore is filling it.
 * - past: it was replaced, but the history still shows its revisions.
 * - incoming: a snapshot is filling it, and the manifest does not name it yet.
 * - former: the manifest no longer names it, but an open view may still read it.
 * - obsolete: nothing refers to it, and `deleteSome` deletes its rows in steps.
 *
 * Invariants:
 * - A generation that leaves the manifest becomes obsolete only in `checkpoint`, which also stores
 *   the manifest. Otherwise a restart could find a manifest that names deleted rows.
 * - At the start, each stored number that the manifest does not name is obsolete. So an interrupted
 *   snapshot or deletion leaves nothing behind.
 * - A replaced version is kept while the history or an open view can read it, and an incoming
 *   generation keeps all versions.
 * - A number is used again only once it has no rows and no reader. Otherwise a new generation would
 *   begin with old keys.
 */

import { assert } from "../../../assert.ts";
import type { SqlDatabase } from "../../ports.ts";
import { expectIntact } from "../../object/damage.ts";
import type { LegacyLevel } from "../lsm/tree.ts";
import { Generation, type LegacyGeneration } from "./generation.ts";
import type { KeySum } from "./key-sum.ts";
import type { LongValues } from "./long-values.ts";
import { readMeta, writeMeta } from "../../object/meta.ts";
import { orSkip } from "../../object/skipping.ts";
import { Records } from "./records.ts";
import { legacyNumbers } from "./schema.ts";
import type { KeySums } from "./seal.ts";

/** Where the parts of a state are stored, by number. */
interface Manifest {
  readonly records: number;
  readonly present: number;
  readonly staged: number | null;
  /**
   * Replaced generations that the history still shows, the oldest first, with the revision that
   * replaced each.
   */
  readonly past: readonly (readonly [generation: number, untilRevision: number])[];
}

/** The rows that an earlier release has stored in tables of its own. */
interface LegacyLevels {
  ofRecords(number: number): LegacyLevel<Uint8Array> | null;
  ofGeneration(number: number): LegacyGeneration | null;
}

/** Generations, the oldest first, and the revision that replaced each. */
type Timeline = readonly (readonly [generation: Generation, untilRevision: number])[];

/** An open view of the keys at a revision. */
export interface GenerationView {
  readonly generation: Generation;
  readonly revision: number;
}

/** The state of a snapshot, or an empty one. */
interface OtherState {
  readonly records: Records;
  readonly present: Generation;
  readonly staged: Generation | null;
}

/** The present, staged and earlier generations of keys, and the records. */
export class Generations {
  /** True if the present generation had stored rows when this instance began. */
  readonly hadRows: boolean;
  readonly #sql: SqlDatabase;
  readonly #longValues: LongValues;
  readonly #generations = new Map<number, Generation>();
  readonly #views = new Set<GenerationView>();
  /**
   * The generations and records of a snapshot that is being received. All of their versions are
   * needed.
   */
  readonly #incoming = new Set<Generation | Records>();
  /** Replaced records, and whether a view may still read them. */
  readonly #formerRecords = new Map<number, () => boolean>();
  #records: Records;
  /** Rows replaced after this revision are part of the history. */
  #historyAfter = Number.POSITIVE_INFINITY;
  #manifest: Manifest;
  /** True if the next checkpoint has to write the manifest. */
  #isChanged: boolean;
  /** The numbers that nothing refers to, whose rows are still stored. */
  readonly #obsolete: number[];
  /** The sums of the generations that were present and staged at the last checkpoint. */
  #storedSums: readonly [present: KeySum, staged: KeySum | undefined];

  /** @param sums the key sums of the last checkpoint. */
  constructor(sql: SqlDatabase, longValues: LongValues, legacy: LegacyLevels, sums: KeySums) {
    this.#sql = sql;
    this.#longValues = longValues;
    const manifest = readMeta<Manifest>(sql, "places");
    const staged = legacy.ofGeneration(legacyNumbers.staged) === null ? null : legacyNumbers.staged;
    this.#manifest = manifest ?? { ...legacyNumbers, staged, past: [] };
    // The manifest must be stored: only the table of an earlier release shows that keys are staged,
    // and that table will be dropped.
    this.#isChanged = manifest === null && staged !== null;
    this.#records = new Records(
      sql,
      this.#manifest.records,
      legacy.ofRecords(this.#manifest.records),
    );
    const stored = generationsIn(sql, longValues);
    const used = this.#used;
    this.#obsolete = stored.filter((generation) => !used.includes(generation));
    for (const number of this.#usedGenerations) {
      const legacyRows = legacy.ofGeneration(number);
      const isEmpty = legacyRows === null && !stored.includes(number);
      const sum = sums[[this.#manifest.present, this.#manifest.staged].indexOf(number)] ?? null;
      orSkip(sql, () => expectIntact(!isEmpty || (sum ?? 0) === 0, "all keys are missing"));
      this.#open(number, legacyRows, isEmpty ? 0 : sum);
    }
    this.hadRows = stored.includes(this.#manifest.present);
    this.#storedSums = [this.present.keySum, this.staged?.keySum];
  }

  /** The key sums at the last checkpoint. */
  get storedSums(): KeySums {
    const [present, staged] = this.#storedSums;
    return [present.stored, staged?.stored ?? null];
  }

  /** Returns the key sums that a checkpoint must store. To be called when all trees are flushed. */
  checkpointSums(): KeySums {
    this.#storedSums = [this.present.keySum, this.staged?.keySum];
    for (const sum of this.#storedSums) sum?.checkpoint();
    return this.storedSums;
  }

  get records(): Records {
    return this.#records;
  }

  get present(): Generation {
    return this.#generations.get(this.#manifest.present)!;
  }

  get staged(): Generation | null {
    const { staged } = this.#manifest;
    return staged === null ? null : this.#generations.get(staged)!;
  }

  get all(): Iterable<Generation> {
    return this.#generations.values();
  }

  /** True if the state or its history has the keys of a generation. */
  uses({ number }: Generation): boolean {
    return this.#used.includes(number);
  }

  get hasOpenViews(): boolean {
    return this.#views.size > 0;
  }

  /** Returns a function that tells whether any view that is open now still is. */
  trackOpenViews(): () => boolean {
    const views = [...this.#views];
    return () => views.some((view) => this.#views.has(view));
  }

  /** The generations of the history and the present one, with the revision that replaced each. */
  get timeline(): Timeline {
    const past = this.#manifest.past.map(
      ([number, until]) => [this.#generations.get(number)!, until] as const,
    );
    return [...past, [this.present, Number.POSITIVE_INFINITY]];
  }

  /** Returns the generation that had the keys of a revision. */
  at(revision: number): Generation {
    return generationAt(this.timeline, revision);
  }

  /**
   * Returns the revision at which the row that a key had at `revision` was replaced; null if that
   * row is still the current one.
   */
  replacedAt(key: string, revision: number): number | null {
    const [generation, until] = this.timeline.find(([, end]) => revision < end)!;
    const next = generation.rows.versionAfter(key, revision);
    if (next !== null) return next;
    return Number.isFinite(until) ? until : null;
  }

  openView(generation: Generation, revision: number): GenerationView {
    const view = { generation, revision };
    this.#views.add(view);
    return view;
  }

  closeView(view: GenerationView): void {
    this.#views.delete(view);
  }

  /**
   * Sets where the history begins. This belongs in a checkpoint: after a restart, the entries that
   * follow it are applied again, and need the same history.
   *
   * @param revision rows replaced after it are part of the history; infinite without one.
   */
  keepHistoryAfter(revision: number): void {
    this.#historyAfter = revision;
    const past = this.#manifest.past.filter(([, until]) => until > revision);
    if (past.length < this.#manifest.past.length) this.#save({ past });
  }

  /** Extends the history to the rows that are replaced at a revision or later. Never shortens it. */
  keepHistoryFrom(untilRevision: number): void {
    this.#historyAfter = Math.min(this.#historyAfter, untilRevision - 1);
  }

  /** Keeps the present keys as a part of the history once others replace them. */
  keepPresent(untilRevision: number): void {
    this.#save({ past: [...this.#manifest.past, [this.#manifest.present, untilRevision]] });
  }

  beginStaging(): void {
    const [number] = this.#unusedNumbers();
    this.#save({ staged: this.#open(number!, null).number });
  }

  /** Replaces the present keys by the staged ones. */
  installStaged(): void {
    this.#save({ present: this.#manifest.staged!, staged: null });
  }

  discardStaged(): void {
    this.#save({ staged: null });
  }

  /** Replaces the records and all generations by those of another state. */
  replaceBy({ records, present, staged }: OtherState): void {
    this.#formerRecords.set(this.#records.number, this.trackOpenViews());
    this.#records = records;
    for (const generation of [present, staged])
      if (generation !== null) this.#generations.set(generation.number, generation);
    for (const each of [records, present, staged]) if (each !== null) this.#incoming.delete(each);
    const numbers = {
      records: records.number,
      present: present.number,
      staged: staged?.number ?? null,
    };
    this.#save({ ...numbers, past: [] });
  }

  /** Creates an empty state. */
  createOther(hasStaged = false): OtherState {
    const [records, present, staged] = this.#unusedNumbers();
    return {
      records: new Records(this.#sql, records!),
      present: this.#newGeneration(present!, null),
      staged: hasStaged ? this.#newGeneration(staged!, null) : null,
    };
  }

  /**
   * Creates a state for a snapshot. A restart deletes it, unless it has replaced the present state
   * and a checkpoint has stored that.
   */
  createIncoming(hasStaged: boolean): OtherState {
    const state = this.createOther(hasStaged);
    for (const each of [state.records, state.present, state.staged])
      if (each !== null) this.#incoming.add(each);
    return state;
  }

  /** Forgets a snapshot that was received in part. */
  dropIncoming(): void {
    for (const { number } of this.#incoming) this.#obsolete.push(number);
    this.#incoming.clear();
  }

  /** Writes the manifest if it has changed. This belongs in a checkpoint of the state. */
  checkpoint(): void {
    this.#dropUnused();
    if (!this.#isChanged) return;
    this.#isChanged = false;
    writeMeta(this.#sql, "places", this.#manifest);
  }

  /** Forgets what nothing refers to any more. */
  #dropUnused(): void {
    for (const [number, isRead] of this.#formerRecords) {
      if (isRead()) continue;
      this.#formerRecords.delete(number);
      this.#obsolete.push(number);
    }
    for (const [number, generation] of this.#generations) {
      const isViewed = [...this.#views].some((view) => view.generation === generation);
      if (this.#used.includes(number) || isViewed) continue;
      this.#generations.delete(number);
      this.#obsolete.push(number);
    }
  }

  /** True if `deleteSome` has something to delete, or will have after the views close and a checkpoint follows. */
  get hasFormer(): boolean {
    const isFormer = (generation: Generation): boolean => !this.uses(generation);
    return (
      this.#formerRecords.size > 0 ||
      this.#obsolete.length > 0 ||
      [...this.#generations.values()].some(isFormer)
    );
  }

  /** Deletes this many blocks of obsolete generations and records. Their long values do not count. */
  deleteSome(count: number): void {
    for (let left = count; left > 0 && this.#obsolete.length > 0;) {
      const number = this.#obsolete[0]!;
      assert(!this.#used.includes(number), `generation ${number} is deleted while it is in use`);
      const { rowsWritten } = this.#sql.exec(
        `DELETE FROM blocks WHERE id IN (
           SELECT id FROM blocks WHERE map >= ? AND map < ? LIMIT ?
         )`,
        2 * number,
        2 * number + 2,
        left,
      );
      const hasOthers = this.#longValues.deleteSome(number, left);
      if (rowsWritten >= left || hasOthers) return;
      this.#obsolete.shift();
      left -= rowsWritten;
    }
  }

  /**
   * Yields the numbers that have no rows and no reader. Numbers are reused so that they stay small,
   * because the ids of long values contain them.
   */
  *#unusedNumbers(): Generator<number, void, undefined> {
    const incoming = [...this.#incoming].map(({ number }) => number);
    const open = [...this.#generations.keys(), ...this.#formerRecords.keys(), ...incoming];
    const taken = new Set([...this.#used, ...this.#obsolete, ...open]);
    // The tables of an earlier release keep their numbers.
    for (let number = legacyNumbers.staged + 1; ; number++) if (!taken.has(number)) yield number;
  }

  get #used(): number[] {
    return [this.#manifest.records, ...this.#usedGenerations];
  }

  get #usedGenerations(): number[] {
    const { present, staged, past } = this.#manifest;
    return [
      present,
      ...(staged === null ? [] : [staged]),
      ...past.map(([generation]) => generation),
    ];
  }

  #save(changed: Partial<Manifest>): void {
    this.#manifest = { ...this.#manifest, ...changed };
    this.#isChanged = true;
  }

  #open(number: number, legacy: LegacyGeneration | null, sum: number | null = 0): Generation {
    const generation = this.#newGeneration(number, legacy, sum);
    this.#generations.set(number, generation);
    return generation;
  }

  #newGeneration(
    number: number,
    legacy: LegacyGeneration | null,
    sum: number | null = 0,
  ): Generation {
    const generation: Generation = new Generation(this.#sql, number, {
      longValues: this.#longValues,
      isInHistory: (until) => until > this.#historyAfter,
      isNeeded: (revision, until) =>
        until > this.#historyAfter ||
        this.#incoming.has(generation) ||
        [...this.#views].some(
          (view) =>
            view.generation === generation && revision <= view.revision && view.revision < until,
        ),
      legacy,
      sum,
    });
    return generation;
  }
}

export const generationAt = (timeline: Timeline, revision: number): Generation =>
  timeline.find(([, until]) => revision < until)![0];

/** Returns the numbers that have any rows. Seeks each, since one can have many. */
function generationsIn(sql: SqlDatabase, longValues: LongValues): number[] {
  const numbers: number[] = [];
  for (let from = 0; ;) {
    const { map } = sql
      .exec<{ map: number | null }>("SELECT min(map) AS map FROM blocks WHERE map >= ?", 2 * from)
      .one();
    const found = [map === null ? null : Math.floor(map / 2), longValues.generationFrom(from)];
    const next = Math.min(...found.filter((number) => number !== null));
    if (next === Number.POSITIVE_INFINITY) return numbers;
    numbers.push(next);
    from = numbers.at(-1)! + 1;
  }
}
