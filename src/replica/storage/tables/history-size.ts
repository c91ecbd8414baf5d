/**
 * Estimates the size of the history from samples of its records. A stored sum would be wrong after a rollback to a
 * release that does not maintain it, and a full scan can take minutes.
 */

/** The revisions are divided into this many parts, of which the first rows are read. */
const parts = 32;
const rowsPerPart = 16;

export interface SizedRow {
  readonly untilRevision: number;
  readonly bytes: number;
}

/**
 * Returns the size of the rows that the revisions after `gone`, up to `last`, have replaced.
 *
 * @param rowsAfter yields the rows replaced after a revision, oldest first.
 */
export function estimateHistoryBytes(
  rowsAfter: (revision: number) => Iterable<SizedRow>,
  gone: number,
  last: number,
): number {
  const step = Math.ceil((last - gone) / parts);
  let total = 0;
  for (let start = gone; start < last; start += step) {
    const end = Math.min(start + step, last);
    let [rows, bytes, sampledTo, latest] = [0, 0, end, start];
    for (const row of rowsAfter(start)) {
      if (row.untilRevision > end) break;
      // The sample ends with a whole revision, which has at most 1,500 rows.
      if (rows++ >= rowsPerPart && row.untilRevision > latest) {
        sampledTo = row.untilRevision - 1;
        break;
      }
      bytes += row.bytes;
      latest = row.untilRevision;
    }
    total += (bytes * (end - start)) / (sampledTo - start);
  }
  return Math.round(total);
}
