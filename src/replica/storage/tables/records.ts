/**
 * Records are everything of a state besides keys, apply batches and parts of large values: leases,
 * uploads, the restore, stored results and the times of replaced rows. They share one LSM tree,
 * with a prefix of the name for each kind. Numbers in names are padded, so that a range scan finds
 * records by time or by revision.
 *
 * Records have no versions, so a view cannot read earlier ones: an export must copy them, or
 * prevent their deletion. A snapshot or the deletion of the namespace replaces all records at once.
 */

import { type KeyRange, prefixRange } from "../../../kv/key-range.ts";
import type { SortOrder } from "../../../kv/table.ts";
import { toBytes } from "../../../protocol/codec.ts";
import type { SqlDatabase } from "../../ports.ts";
import { fromStored } from "../../object/damage.ts";
import { type LegacyLevel, LsmTree } from "../lsm/tree.ts";
import { takeFirst } from "./paging.ts";

/** A number whose text sorts like the number. */
export const sortable = (number: number): string => String(number).padStart(16, "0");

/** Names a record of an index by time. */
export const dueName = (prefix: string, dueMs: number, id: string): string =>
  `${prefix}${sortable(dueMs)}/${id}`;

/** The records of one state, by name. */
export class Records {
  readonly number: number;
  /** The tree's values are already encoded, so that the size of the memtable is known. */
  readonly tree: LsmTree<Uint8Array>;

  /**
   * @param number the number of these records, which no generation has at the same time.
   * @param legacyLevel what an earlier release has stored.
   */
  constructor(
    sql: SqlDatabase,
    number: number,
    legacyLevel: LegacyLevel<Uint8Array> | null = null,
  ) {
    this.number = number;
    this.tree = new LsmTree<Uint8Array>(sql, 2 * number, {
      encode: (data) => data,
      decode: (data) => data,
      sizeOf: ({ byteLength }) => byteLength,
      legacyLevel,
      owner: { isNeeded: () => false, onDropped: () => {} },
    });
  }

  get<Content>(name: string): Content | null {
    const data = this.tree.get(name);
    return data === null ? null : fromStored<Content>(data);
  }

  put(name: string, content: unknown): void {
    this.tree.put(name, 0, toBytes(content));
  }

  /** @param bytes the size of the record. Most kinds are smaller than the default. */
  delete(name: string, bytes = 64): void {
    this.tree.garbage.add(name, bytes);
    this.tree.put(name, 0, null);
  }

  deleteAll(prefix: string): void {
    for (const [name] of this.within(prefixRange(prefix))) this.delete(name);
  }

  *within<Content>(
    range: KeyRange,
    order: SortOrder = "ascending",
  ): Generator<readonly [name: string, content: Content], void, undefined> {
    for (const [name, data] of this.tree.range(range, order))
      yield [name, fromStored<Content>(data)];
  }

  /** Yields the records with a prefix, without it. */
  *all<Content>(
    prefix: string,
    order: SortOrder = "ascending",
  ): Generator<readonly [rest: string, content: Content], void, undefined> {
    for (const [name, content] of this.within<Content>(prefixRange(prefix), order))
      yield [name.slice(prefix.length), content];
  }

  /** Returns the ids in an index by time that are due, the oldest first. */
  listDue(prefix: string, nowMs: number, limit: number): string[] {
    const range = { from: prefix, to: prefix + sortable(nowMs + 1) };
    const due = takeFirst(this.within(range), limit);
    return due.map(([name]) => name.slice(name.indexOf("/", prefix.length) + 1));
  }

  /** Returns the first time in an index by time; null if it is empty. */
  nextDueMs(prefix: string): number | null {
    for (const [name] of this.all(prefix)) return Number(name.slice(0, name.indexOf("/")));
    return null;
  }
}
