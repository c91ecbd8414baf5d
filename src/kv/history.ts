/**
 * Keeps replaced and deleted rows for the retention time, so that clients can read earlier revisions.
 *
 * While the history is on, a write adds each row that it replaces, with the revision and the time of the
 * replacement. Each tick then deletes the oldest rows that are past the retention time (`compact`), and
 * raises `Retention.gone`. A history that is turned off stays until ticks have deleted all its rows.
 *
 * Invariants:
 * - The rows that one revision has replaced are deleted together. So each revision from
 *   `oldestReadableRevision` on can be read completely.
 * - `Retention` is replicated, so all replicas can read the same revisions. They may differ in when they
 *   remove other rows from their storage.
 * - A row keeps the upload of its large value. The upload retires with the last row that has it.
 */

import { allKeys } from "./key-range.ts";
import type { KvTable, Row } from "./table.ts";
import type { Uploads } from "./staging/uploads.ts";

/** A read-only table as of an older revision. */
export interface TableAtRevision extends Pick<KvTable, "scan" | "count" | "keyAt"> {
  get(key: string): RowAtRevision | null;
}

export interface RowAtRevision extends Row {
  /**
   * The group's time when the row was replaced or deleted, as Unix time in ms. Left out if it is
   * present.
   */
  readonly replacedMs?: number;
}

/** A row that was replaced or deleted. */
export interface ReplacedRow {
  readonly key: string;
  readonly row: Row;
  /** The revision that replaced the row, and the group's time then, as Unix time in ms. */
  readonly untilRevision: number;
  readonly untilMs: number;
}

/** The part of a replaced row that compaction needs. */
export interface ReplacedRowInfo extends Pick<ReplacedRow, "key" | "untilRevision" | "untilMs"> {
  /** The upload of a large value; null for other values. */
  readonly upload: string | null;
}

/** The group's time at which a revision was written, or at which the history was turned on. */
export interface RevisionTime {
  /** Unix time in ms. */
  readonly atMs: number;
  readonly revision: number;
  /** The revision until then. It shows whether a record is missing, as for writes that release 0.3 has applied. */
  readonly previous: number;
}

/** Stores replaced rows and the times of revisions, in namespaces with a retention time. */
export interface HistoryTable {
  add(replaced: ReplacedRow): void;
  /** Adds all present rows, which a restore is about to replace. */
  addAll(untilRevision: number, untilMs: number): void;
  /** Rows replaced after `untilRevision`, oldest first. */
  listAfter(untilRevision: number, limit: number): readonly ReplacedRowInfo[];
  /** No result of a command depends on these records, so replicas of a group may have different ones. */
  addTime(time: RevisionTime): void;
  /** Returns the last record up to a time, and the first one after it. */
  timesAround(atMs: number): readonly [last: RevisionTime | null, next: RevisionTime | null];
  /** Deletes rows replaced up to a revision, and the times of the revisions before it, at once or later. */
  deleteUpTo(untilRevision: number): void;
  /** Deletes all rows and times, at once or later. The call takes a short time for any number of rows. */
  deleteAll(): void;
  /**
   * Returns the keys as of a revision. The result is correct only for revisions whose replaced rows
   * are all still stored.
   */
  atRevision(revision: number): TableAtRevision;
  /** Returns the last revision up to this one that has written or deleted a key, or has replaced all keys; 0 if none is stored. */
  changedAt(key: string, revision: number): number;
}

/** The history of a namespace. Null, as a whole, if it never had one or all of it was deleted. */
export interface Retention {
  /**
   * The time for which replaced rows are kept, in ms; null if the history is off and being deleted.
   */
  readonly keepMs: number | null;
  /** The revision at which the history was turned on. */
  readonly since: number;
  /** Rows replaced up to this revision have been deleted. */
  readonly gone: number;
  /** Set while rows replaced up to `since` are being deleted: an earlier history has left them. */
  readonly dropsEarlier?: true;
}

/** True while ticks delete the rows of a history that was turned off. */
export const isDeletingHistory = (retention: Retention | null): boolean =>
  retention?.keepMs === null || retention?.dropsEarlier === true;

/** The oldest revision that can be read; null if only the current state can be read. */
export const oldestReadableRevision = (retention: Retention | null): number | null =>
  retention === null || retention.keepMs === null
    ? null
    : Math.max(retention.since, retention.gone);

/** Returns the revision that was the newest at a time; null if that is unknown, or it cannot be read. */
export function revisionAt(
  atMs: number,
  table: Pick<HistoryTable, "timesAround">,
  state: {
    readonly revision: number;
    readonly nowMs: number;
    readonly retention: Retention | null;
  },
): number | null {
  const oldest = oldestReadableRevision(state.retention);
  if (oldest === null) return null;
  if (atMs >= state.nowMs) return state.revision;
  const [last, next] = table.timesAround(atMs);
  const revision = next?.previous ?? state.revision;
  return last?.revision === revision && revision >= oldest ? revision : null;
}

/**
 * Returns the oldest time for which `revisionAt` finds a revision, as Unix time in ms; null without a history. It bisects,
 * because the table can still have any number of records of revisions that are gone.
 */
export function oldestReadableMs(
  table: Parameters<typeof revisionAt>[1],
  state: Parameters<typeof revisionAt>[2],
): number | null {
  if (oldestReadableRevision(state.retention) === null) return null;
  let [tooOldMs, readableMs] = [0, state.nowMs];
  while (readableMs - tooOldMs > 1) {
    const ms = Math.floor((tooOldMs + readableMs) / 2);
    if (revisionAt(ms, table, state) === null) tooOldMs = ms;
    else readableMs = ms;
  }
  return readableMs;
}

/**
 * Limits the rows deleted with one entry, so that none takes long to apply. Must exceed the rows
 * that one revision can replace: `maxDeleteRangeKeys` of ranges, and a transaction's other
 * operations.
 */
const maxCompactedRows = 1500;

/**
 * The largest state that the history keeps when a restore replaces it: keys, and bytes of values.
 * All of its rows have one revision, of which replicas of release 0.1 cannot delete more rows.
 */
export const maxKeptState = { keys: maxCompactedRows, bytes: 32 * 1024 * 1024 };

/**
 * The longest time for which data that is too old waits for the tick of a write, in ms. Only then
 * does the data get a tick of its own, so that rare writes do not each cost a further log entry.
 */
export const maxCleanupSlackMs = 3 * 60 * 60 * 1000;

/** Adds replaced rows to the history, and deletes them after the retention time. */
export class History {
  readonly #table: HistoryTable;
  readonly #uploads: Uploads;
  /** The cached `untilMs` of the oldest row; null if there is no row, undefined if unknown. */
  #oldestMs: number | null | undefined;
  /** True if the oldest revision has more rows than a tick deletes, so that ticks are useless. */
  #isStuck = false;

  constructor(table: HistoryTable, uploads: Uploads) {
    this.#table = table;
    this.#uploads = uploads;
  }

  /**
   * The time from which a tick deletes rows or ends the history, as Unix time in ms; null if none
   * does.
   */
  nextGarbageMs(retention: Retention | null, nowMs: number): number | null {
    if (retention === null || this.#isStuck) return null;
    if (retention.keepMs === null || retention.dropsEarlier === true) return nowMs;
    if (this.#oldestMs === undefined)
      this.#oldestMs = this.#table.listAfter(retention.gone, 1)[0]?.untilMs ?? null;
    return this.#oldestMs === null ? null : this.#oldestMs + retention.keepMs;
  }

  /**
   * The time at which the history needs a tick of its own, as Unix time in ms; null if it needs
   * none. Rows that the last tick has left although they are too old get no slack.
   */
  nextCleanupMs(retention: Retention | null, nowMs: number): number | null {
    const garbageMs = this.nextGarbageMs(retention, nowMs);
    if (garbageMs === null) return null;
    if (garbageMs <= nowMs) return nowMs;
    return garbageMs + Math.min(retention?.keepMs ?? 0, maxCleanupSlackMs);
  }

  /** Forgets what is cached. Must be called after the stored rows were replaced or deleted. */
  reset(): void {
    this.#oldestMs = undefined;
    this.#isStuck = false;
  }

  add(replaced: ReplacedRow): void {
    this.#table.add(replaced);
    if (this.#oldestMs === null) this.#oldestMs = replaced.untilMs;
  }

  addTime(time: RevisionTime): void {
    this.#table.addTime(time);
  }

  /** Adds all present rows if there are few enough. Returns whether it has. */
  addAll(table: KvTable, untilRevision: number, untilMs: number): boolean {
    const rows = table.scan(allKeys, "ascending", maxKeptState.keys + 1);
    const bytes = rows.reduce((sum, [, row]) => sum + (row.large === null ? row.size : 0), 0);
    if (rows.length > maxKeptState.keys || bytes > maxKeptState.bytes) return false;
    this.#table.addAll(untilRevision, untilMs);
    this.#oldestMs = undefined;
    return true;
  }

  /** Deletes all rows. Returns the retention of a history that begins at a revision. */
  beginAnew(retention: Retention, revision: number): Retention {
    this.#table.deleteAll();
    this.reset();
    return { ...retention, since: revision, gone: revision };
  }

  /** Deletes rows older than the retention time, and returns the new retention. */
  compact(retention: Retention, nowMs: number): Retention | null {
    const cutoffMs = nowMs - (retention.keepMs ?? 0);
    const [oldest] = this.#table.listAfter(retention.gone, 1);
    const { dropsEarlier, ...others } = retention;
    const isEarlier = ({ untilRevision }: ReplacedRowInfo): boolean =>
      dropsEarlier === true && untilRevision <= retention.since;
    if (dropsEarlier === true && (oldest === undefined || !isEarlier(oldest)))
      return this.compact(others, nowMs);
    const isKept = (row: ReplacedRowInfo): boolean => row.untilMs > cutoffMs && !isEarlier(row);
    // The usual case: nothing is old enough, found by reading one row.
    if (oldest !== undefined && isKept(oldest)) return retention;
    const rows = this.#table.listAfter(retention.gone, maxCompactedRows + 1);
    const firstKept = rows.findIndex(isKept);
    const areAllExpired = firstKept === -1 && rows.length <= maxCompactedRows;
    if (areAllExpired && retention.keepMs === null) {
      this.#delete(rows, nowMs);
      this.#table.deleteAll();
      return null;
    }
    // All rows of a revision are deleted together, and the last one listed may have more of them.
    const keptFrom = firstKept === -1 ? rows.at(-1)?.untilRevision : rows[firstKept]!.untilRevision;
    const expired = areAllExpired
      ? rows
      : rows.filter(({ untilRevision }) => untilRevision < keptFrom!);
    this.#delete(expired, nowMs);
    this.#isStuck = expired.length === 0 && rows.length > 0;
    return { ...retention, gone: expired.at(-1)?.untilRevision ?? retention.gone };
  }

  #delete(rows: readonly ReplacedRowInfo[], nowMs: number): void {
    const last = rows.at(-1);
    if (last === undefined) return;
    for (const row of rows)
      if (row.upload !== null && !this.#isUsedLater(row.upload, row))
        this.#uploads.retire(row.upload, nowMs);
    this.#table.deleteUpTo(last.untilRevision);
    this.reset();
  }

  /**
   * True if the row that replaced another one has the same large value, only with another expiry.
   */
  #isUsedLater(upload: string, { key, untilRevision }: ReplacedRowInfo): boolean {
    if (!this.#uploads.isShared(upload)) return false;
    return this.#table.atRevision(untilRevision).get(key)?.large?.upload === upload;
  }
}
