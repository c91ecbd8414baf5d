/**
 * The record of which namespaces the scheduled backups have covered: backed up, or found unchanged.
 *
 * The bucket alone cannot tell whether a backup is overdue. A namespace that was idle for a month and has just got a
 * write has an old backup and unsaved changes, although the schedule works. The record also spares the status of the
 * store one list of the bucket for each namespace.
 */

/** The longest time for which a change may be in no backup, in ms, as in docs/monitoring/alerts.yml. */
export const maxUnsavedMs = 2 * 86_400_000;

/** The namespaces that one event has covered. */
export interface CoveredRange {
  /** The beginning of the event, as Unix time in ms. The backups have all earlier writes. */
  readonly atMs: number;
  /** Both names are included. If `last` is before `first`, the range continues at the first name of the store. */
  readonly first: string;
  readonly last: string;
  readonly except: readonly string[];
}

/** These limits keep the record below 100 KB. The bucket decides about a namespace that the record leaves out. */
const maxRanges = 30;
const maxExceptions = 40;

/** Returns the record with the range of a new event first. */
export const addRange = (
  earlier: readonly CoveredRange[],
  range: CoveredRange,
): readonly CoveredRange[] =>
  [range, ...earlier]
    .filter(({ atMs, except }) => except.length <= maxExceptions && isRecent(atMs))
    .slice(0, maxRanges);

export const isRecent = (atMs: number): boolean => Math.abs(Date.now() - atMs) < maxUnsavedMs;

/** True if the backups have all changes of a namespace that are older than `maxUnsavedMs`. */
export const isCovered = (ranges: readonly CoveredRange[], name: string): boolean =>
  ranges.some(({ atMs, first, last, except }) => {
    const isInRange = first <= last ? first <= name && name <= last : first <= name || name <= last;
    return isInRange && isRecent(atMs) && !except.includes(name);
  });
