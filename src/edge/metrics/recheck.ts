import type { Deadline } from "../../base/deadline.ts";

/** Keeps a scrape of a full page below the 1,000 subrequests of the Free plan. */
const maxRechecks = 20;

/** So many failures that recur show a real outage, which more calls would only confirm. */
const maxConfirmed = 2;

/**
 * Examines failed namespaces again, one at a time, and returns the corrected results. A scrape starts many objects at
 * once, which can make healthy ones late, and must not raise an alert for that.
 *
 * @param lastStart no examination begins after this. The remaining failures then stand.
 */
export async function recheckAlone<Result>(
  results: readonly Result[],
  hasFailed: (result: Result) => boolean,
  examine: (index: number) => Promise<Result>,
  lastStart: Deadline,
): Promise<Result[]> {
  const corrected = [...results];
  const failed = results.flatMap((result, i) => (hasFailed(result) ? [i] : []));
  // The first namespace is the least suspect, since its calls have waited for no connection.
  if (failed[0] === 0) failed.push(failed.shift()!);
  let confirmed = 0;
  for (const i of failed.slice(0, maxRechecks)) {
    if (lastStart.isOver || confirmed === maxConfirmed) break;
    corrected[i] = await examine(i);
    if (hasFailed(corrected[i])) confirmed++;
  }
  return corrected;
}
