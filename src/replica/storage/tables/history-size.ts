/**
 * Estimates the size of the history from samples of its records. A stored sum would be wrong after a rollback to a
 * release that does not maintain it, and a full scan can take minutes.
 */
import { assert } from "../../../assert.ts";
import { revisionsPerShortJump } from "../../../kv/epochs.ts";

/** Consecutive revisions are divided into this many parts, of which the first rows are read. */
const parts = 32;
const rowsPerPart = 16;

/** The size of the record with the time of a revision. */
const timeBytes = 55;

export interface SizedRow {
  readonly untilRevision: number;
  readonly bytes: number;
}

export interface ReplacedRows {
  /** Yields the rows replaced after a revision, oldest first. */
  after(revision: number): Iterable<SizedRow>;
  /** Returns the last revision before `end` that has replaced a row. */
  lastBefore(end: number): number;
}

/** Returns the size of the rows that were replaced after a revision. */
export function estimateHistoryBytes(rows: ReplacedRows, gone: number): number {
  let total = 0;
  // The revisions that a restore or a rebuild has skipped must not count.
  for (let last = gone; ;) {
    const [first] = rows.after(last);
    if (first === undefined) return Math.round(total);
    const start = first.untilRevision;
    last = rows.lastBefore(start - (start % revisionsPerShortJump) + revisionsPerShortJump);
    assert(last >= start, "the last replaced row must not precede the first");
    total += estimateRange(rows, start - 1, last);
  }
}

function estimateRange(replaced: ReplacedRows, gone: number, last: number): number {
  const step = Math.ceil((last - gone) / parts);
  let total = 0;
  for (let start = gone; start < last; start += step) {
    const end = Math.min(start + step, last);
    let [rows, bytes, sampledTo, latest] = [0, 0, end, start];
    for (const row of replaced.after(start)) {
      if (row.untilRevision > end) break;
      // The sample ends with a whole revision, which has at most 1,500 rows.
      if (rows++ >= rowsPerPart && row.untilRevision > latest) {
        sampledTo = row.untilRevision - 1;
        break;
      }
      bytes += row.bytes + (row.untilRevision > latest ? timeBytes : 0);
      latest = row.untilRevision;
    }
    total += (bytes * (end - start)) / (sampledTo - start);
  }
  return total;
}
