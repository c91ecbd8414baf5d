/** Decides whether a run of walks passes. */

/** A request has failed, was late or has had a needless hedge, and the store has recovered. Any other finding counts as one of safety. */
const availabilityKinds = /^(availability|slow|cancelled|hedges): /;

export const isAvailabilityFinding = (finding: string): boolean => availabilityKinds.test(finding);

export interface Verdict {
  /** The number of walks with a safety finding. */
  readonly unsafe: number;
  /** The number of walks that fail only for availability. */
  readonly unavailable: number;
  readonly passes: boolean;
}

/** @param findings of each walk. */
export function judge(findings: readonly (readonly string[])[], maxUnavailable: number): Verdict {
  const failed = findings.filter(({ length }) => length > 0);
  const unavailable = failed.filter((each) => each.every(isAvailabilityFinding)).length;
  const unsafe = failed.length - unavailable;
  return { unsafe, unavailable, passes: unsafe === 0 && unavailable <= maxUnavailable };
}
