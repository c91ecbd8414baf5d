/**
 * The history of keys. Replaced rows are earlier versions of their keys, in the tree of their
 * generation. Each also has a record, named "replaced/", the revision that replaced it and its key,
 * with the time of the replacement. By that record the row is found once it is too old.
 *
 * Dropping history deletes only the records, and counts the rows as garbage for a later compaction.
 * No record is deleted while a snapshot export is open, because the export finds the replaced rows
 * by their records. `cleanUp` deletes them afterwards.
 */

import type {
  HistoryTable,
  ReplacedRow,
  ReplacedRowInfo,
  Retention,
  RevisionTime,
  TableAtRevision,
} from "../../../kv/history.ts";
import { allKeys } from "../../../kv/key-range.ts";
import { storedBytesOf } from "./generation.ts";
import { estimateHistoryBytes, type SizedRow } from "./history-size.ts";
import { takeFirst } from "./paging.ts";
import { type Records, sortable } from "./records.ts";
import {
  deleteRevisionTime,
  putRevisionTime,
  revisionTimesAfter,
  revisionTimesAround,
} from "./revision-times.ts";
import type { Generations } from "./generations.ts";

const replaced = "replaced/";

/** The most records that one call deletes, which is more than a tick needs. */
const maxDeletedRecords = 4000;

interface ReplacedRecord {
  readonly untilMs: number;
  readonly upload: string | null;
  /** The stored size of the row. Left out by releases up to 0.3. */
  readonly bytes?: number;
}

/** The size that counts for a row whose record has none. */
const assumedRowBytes = 1024;

/** The size of a replaced row's record and of its names, without the key. */
const rowOverheadBytes = 65;

/** The state machine's table of replaced rows. */
export class StoredHistory implements HistoryTable {
  readonly #generations: Generations;
  readonly #isExporting: () => boolean;
  /** True if there may be records whose deletion an export has prevented. */
  #needsCleanup = true;
  /** The last estimate, since a full namespace needs one for each write that it refuses. */
  #estimate = { gone: 0, revision: 0, bytes: 0 };

  /** @param isExporting whether an open snapshot export needs all records to stay. */
  constructor(generations: Generations, isExporting: () => boolean) {
    this.#generations = generations;
    this.#isExporting = isExporting;
  }

  get #records(): Records {
    return this.#generations.records;
  }

  add(row: ReplacedRow): void {
    this.#generations.keepHistoryFrom(row.untilRevision);
    this.#generations.present.addReplaced(row);
    recordReplaced(this.#records, row);
  }

  addAll(untilRevision: number, untilMs: number): void {
    const { present } = this.#generations;
    for (const [key, row] of present.rowsAt(allKeys, Number.MAX_SAFE_INTEGER))
      recordReplaced(this.#records, { key, row, untilRevision, untilMs });
    this.#generations.keepPresent(untilRevision);
  }

  listAfter(untilRevision: number, limit: number): ReplacedRowInfo[] {
    return takeFirst(replacedInfosAfter(this.#records, untilRevision, null), limit);
  }

  addTime(time: RevisionTime): void {
    putRevisionTime(this.#records, time);
  }

  timesAround(atMs: number): readonly [RevisionTime | null, RevisionTime | null] {
    return revisionTimesAround(this.#records, atMs);
  }

  deleteUpTo(untilRevision: number): void {
    // `cleanUp` deletes the records that are left here. During an export, all records stay.
    const isComplete = !this.#isExporting() && this.#deleteSome(untilRevision);
    this.#needsCleanup ||= !isComplete;
  }

  deleteAll(): void {
    this.deleteUpTo(Number.MAX_SAFE_INTEGER);
  }

  /** Returns about how many bytes the history takes at a revision. */
  estimateBytes(retention: Retention, revision: number): number {
    const gone = this.keptAfter(retention);
    if (this.#estimate.gone !== gone || this.#estimate.revision !== revision) {
      const rows = {
        after: (after: number) => this.#sizesAfter(after),
        lastBefore: (end: number): number => {
          const range = { from: replaced, to: replaced + sortable(end) };
          const [last] = this.#records.within(range, "descending");
          return parsePosition(last![0])!.untilRevision;
        },
      };
      this.#estimate = { gone, revision, bytes: estimateHistoryBytes(rows, gone) };
    }
    return this.#estimate.bytes;
  }

  *#sizesAfter(revision: number): Generator<SizedRow, void, undefined> {
    const range = { from: replaced + sortable(revision + 1), to: `${replaced}:` };
    for (const [name, record] of this.#records.within<ReplacedRecord>(range)) {
      const { key, untilRevision } = parsePosition(name)!;
      const { upload, bytes = assumedRowBytes } = record;
      const large = upload === null ? null : this.atRevision(untilRevision - 1).get(key)?.large;
      yield {
        untilRevision,
        bytes: bytes + (large?.size ?? 0) + 2 * key.length + rowOverheadBytes,
      };
    }
  }

  /** The new state may have records whose deletion an export has prevented at its sender. */
  onStateReplaced(): void {
    this.#needsCleanup = true;
  }

  /**
   * Deletes some outdated records, and must be called with each checkpoint. Returns whether records
   * may be left that are not part of the history.
   *
   * @param gone the last revision whose replaced rows are not part of the history.
   */
  cleanUp(gone: number): boolean {
    if (this.#needsCleanup && !this.#isExporting()) this.#needsCleanup = !this.#deleteSome(gone);
    return this.#needsCleanup;
  }

  /** True if `cleanUp` would delete records. */
  canCleanUp(gone: number): boolean {
    if (!this.#needsCleanup || this.#isExporting()) return false;
    const [oldest] = revisionTimesAfter(this.#records, null);
    this.#needsCleanup = this.#hasRecordsIn(0, gone) || (oldest?.revision ?? Infinity) < gone;
    return this.#needsCleanup;
  }

  /**
   * Returns the revision after which replaced rows are needed. A row that was replaced before
   * `since` has no record if the history was off at that time, so `gone` may never pass it.
   */
  keptAfter({ since, gone }: Retention): number {
    return since <= gone || this.#hasRecordsIn(gone, since) ? gone : since;
  }

  #hasRecordsIn(after: number, upTo: number): boolean {
    return (this.listAfter(after, 1)[0]?.untilRevision ?? Infinity) <= upTo;
  }

  /**
   * Deletes some records up to a revision, and returns whether none are left. There can be
   * millions, and each deletion is in memory until a checkpoint.
   */
  #deleteSome(untilRevision: number): boolean {
    let left = maxDeletedRecords;
    const range = { from: replaced, to: replaced + sortable(untilRevision + 1) };
    for (const [name, { bytes = assumedRowBytes }] of this.#records.within<ReplacedRecord>(range)) {
      if (left-- === 0) return false;
      this.#records.delete(name);
      const { key, untilRevision: until } = parsePosition(name)!;
      const { garbage } = this.#generations.at(until - 1).rows;
      garbage.add(key, bytes);
      garbage.addDeadKey(key);
    }
    let timesLeft = maxDeletedRecords;
    for (const time of revisionTimesAfter(this.#records, null)) {
      if (time.revision >= untilRevision) break;
      if (timesLeft-- === 0) return false;
      deleteRevisionTime(this.#records, time);
    }
    return true;
  }

  atRevision(revision: number): TableAtRevision {
    const table = this.#generations.at(revision).at(revision);
    return {
      ...table,
      get: (key) => {
        const row = table.get(key);
        const replacedMs = row && this.#replacedMs(key, revision);
        return replacedMs === null ? row : { ...row!, replacedMs };
      },
    };
  }

  changedAt(key: string, revision: number): number {
    const restored = this.#generations.timeline.findLast(([, until]) => until <= revision);
    const version = this.#generations.at(revision).rows.versionAt(key, revision);
    return Math.max(version ?? 0, restored?.[1] ?? 0);
  }

  /**
   * Returns the time at which the row that a key had at a revision was replaced; null if it is
   * present.
   */
  #replacedMs(key: string, revision: number): number | null {
    const untilRevision = this.#generations.replacedAt(key, revision);
    if (untilRevision === null) return null;
    const from = `${replaced}${sortable(untilRevision)}/${key}`;
    const { value: info } = infosFrom(this.#records, from).next();
    return info?.key === key && info.untilRevision === untilRevision ? info.untilMs : null;
  }
}

/** Yields the rows replaced after a revision, or after a key at the next one. */
export const replacedInfosAfter = (
  records: Records,
  untilRevision: number,
  key: string | null,
): Generator<ReplacedRowInfo, void, undefined> =>
  infosFrom(
    records,
    key === null
      ? replaced + sortable(untilRevision + 1)
      : `${replaced}${sortable(untilRevision)}/${key}\0`,
  );

function* infosFrom(records: Records, from: string): Generator<ReplacedRowInfo, void, undefined> {
  const range = { from, to: `${replaced}:` };
  for (const [name, { untilMs, upload }] of records.within<ReplacedRecord>(range)) {
    const slash = name.indexOf("/", replaced.length);
    const until = Number(name.slice(replaced.length, slash));
    yield { key: name.slice(slash + 1), upload, untilRevision: until, untilMs };
  }
}

/** Records when a row was replaced. */
export function recordReplaced(records: Records, { row, ...info }: ReplacedRow): void {
  const [name, record] = toReplacedRecord({ ...info, upload: row.large?.upload ?? null });
  records.put(name, {
    ...record,
    bytes: storedBytesOf(row, row.value.byteLength),
  } satisfies ReplacedRecord);
}

/** Returns the record of a replaced row. */
export const toReplacedRecord = ({
  key,
  untilRevision,
  untilMs,
  upload,
}: ReplacedRowInfo): readonly [name: string, record: ReplacedRecord] => [
  `${replaced}${sortable(untilRevision)}/${key}`,
  { untilMs, upload },
];

/**
 * Returns the position in a name at which a range of these records begins; null for other records.
 */
export function parsePosition(name: string): Pick<ReplacedRow, "untilRevision" | "key"> | null {
  if (!name.startsWith(replaced)) return null;
  const [revision = ""] = name.slice(replaced.length).split("/", 1);
  const key = name.slice(replaced.length + revision.length + 1);
  return { untilRevision: Number(revision), key };
}
