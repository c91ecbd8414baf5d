/**
 * Stores long values in rows of their own, so that merges of blocks do not copy them. The id of a
 * row contains the number of its generation, so a generation's values can be deleted as a range.
 *
 * A replaced value leaves its row to a later one, because a deletion is billed like another write.
 * Until then the row is free, and still has the value. The list of free rows is a meta row, which
 * must be saved in each transaction that changes it. Otherwise a restart could lose track of a row,
 * or of deleted data in it.
 */

import type { SqlDatabase } from "../../ports.ts";
import { readMeta, writeMeta } from "../../object/meta.ts";
import { expectRow } from "../../object/damage.ts";

/** The free rows that wait for later values: enough for the values that a checkpoint writes. */
const maxReusableRows = 256;

/**
 * The most free rows. Compaction deletes those beyond `maxReusableRows` in steps, since one merge
 * can release hundreds of megabytes. But their list must fit in one meta row, so beyond this number
 * a released row is deleted at once.
 */
const maxFreeRows = 8192;

/** Deleting a row takes as long as deleting this many bytes. */
const minRowBytes = 16 * 1024;

/** The ids of a generation begin at its number times this one. */
const idsPerGeneration = 2 ** 36;

/** The table `long_values`, and the list of its free rows. */
export class LongValues {
  readonly #sql: SqlDatabase;
  /** The ids of rows that no key refers to. */
  #free: number[];
  /** The highest id of each generation that has written values. */
  readonly #lastIds = new Map<number, number>();
  #isChanged = false;

  constructor(sql: SqlDatabase) {
    this.#sql = sql;
    this.#free = readMeta(sql, "free_values") ?? [];
  }

  static create(sql: SqlDatabase): void {
    sql.exec("CREATE TABLE IF NOT EXISTS long_values (id INTEGER PRIMARY KEY, data BLOB NOT NULL)");
  }

  get hasFreeRows(): boolean {
    return this.#free.length > 0;
  }

  /** True if more rows are free than later values will use. */
  get hasSurplus(): boolean {
    return this.#free.length > maxReusableRows;
  }

  read(id: number): Uint8Array {
    const { data } = expectRow(
      this.#sql.exec<{ data: ArrayBuffer }>("SELECT data FROM long_values WHERE id = ?", id),
      "a long value is missing",
    );
    return new Uint8Array(data);
  }

  /** Stores a value of a generation, in a free row if there is one. Returns the id of the row. */
  write(generation: number, data: Uint8Array): number {
    const id = this.#newId(generation);
    if (!this.#reuse(id, data)) this.#sql.exec("INSERT INTO long_values VALUES (?, ?)", id, data);
    return id;
  }

  /**
   * Writes a value over a free row. Returns false if there was none, also if the list named a
   * missing row, so that the value is not lost.
   */
  #reuse(id: number, data: Uint8Array): boolean {
    const free = this.#free.pop();
    if (free === undefined) return false;
    this.#isChanged = true;
    const { rowsWritten } = this.#sql.exec(
      "UPDATE long_values SET id = ?, data = ? WHERE id = ?",
      id,
      data,
      free,
    );
    return rowsWritten > 0;
  }

  /**
   * Releases a value to which no key refers any more. Returns true if its row is deleted, and false
   * if it is free.
   */
  release(id: number): boolean {
    if (this.#free.length >= maxFreeRows) {
      this.#sql.exec("DELETE FROM long_values WHERE id = ?", id);
      return true;
    }
    this.#free.push(id);
    this.#isChanged = true;
    return false;
  }

  /**
   * Deletes some values of a generation to which no key refers any more. Returns whether any may be
   * left.
   */
  deleteSome(generation: number, count: number): boolean {
    const [from, to] = idRangeOf(generation);
    const isOther = (id: number): boolean => id < from || id >= to;
    if (!this.#free.every(isOther)) {
      this.#free = this.#free.filter(isOther);
      this.#isChanged = true;
    }
    const { rowsWritten } = this.#sql.exec(
      `DELETE FROM long_values WHERE id IN (
         SELECT id FROM long_values WHERE id >= ? AND id < ? LIMIT ?
       )`,
      from,
      to,
      count,
    );
    return rowsWritten >= count;
  }

  /** Deletes free rows until they had about this many bytes. */
  deleteFree(maxBytes: number): void {
    for (let bytes = 0; bytes < maxBytes && this.hasFreeRows;) {
      const id = this.#free.pop()!;
      this.#isChanged = true;
      const [row] = this.#sql
        .exec<{ size: number }>("SELECT length(data) AS size FROM long_values WHERE id = ?", id)
        .toArray();
      this.#sql.exec("DELETE FROM long_values WHERE id = ?", id);
      bytes += Math.max(row?.size ?? 0, minRowBytes);
    }
  }

  /** Returns the first generation from a number on that has values. */
  generationFrom(generation: number): number | null {
    const { id } = this.#sql
      .exec<{ id: number | null }>(
        "SELECT min(id) AS id FROM long_values WHERE id >= ?",
        generation * idsPerGeneration,
      )
      .one();
    return id === null ? null : Math.floor(id / idsPerGeneration);
  }

  /**
   * Stores the list of free rows. Must be called in each transaction that has written or released
   * values.
   */
  save(): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    writeMeta(this.#sql, "free_values", this.#free);
  }

  /**
   * Returns the id after the highest one. Once the range of the generation is used up, returns any
   * unused id in it.
   */
  #newId(generation: number): number {
    const [from, to] = idRangeOf(generation);
    // Release 0.3 has made generations whose ids are beyond 2^53, where only every second integer
    // is exact, or fewer.
    const step = 2 ** Math.max(0, Math.ceil(Math.log2(to)) - 53);
    const last = this.#lastIds.get(generation) ?? this.#readLastId(from, to);
    let id = last + step;
    this.#lastIds.set(generation, Math.min(id, to));
    while (id >= to || (id <= last && this.#exists(id)))
      id = from + step * Math.floor((Math.random() * idsPerGeneration) / step);
    return id;
  }

  #exists(id: number): boolean {
    return this.#sql.exec("SELECT 1 FROM long_values WHERE id = ?", id).toArray().length > 0;
  }

  #readLastId(from: number, to: number): number {
    const { last } = this.#sql
      .exec<{ last: number | null }>(
        "SELECT max(id) AS last FROM long_values WHERE id >= ? AND id < ?",
        from,
        to,
      )
      .one();
    return last ?? from;
  }
}

const idRangeOf = (generation: number): readonly [from: number, to: number] => [
  generation * idsPerGeneration,
  (generation + 1) * idsPerGeneration,
];
