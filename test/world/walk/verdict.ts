/** Decides whether a run of walks passes. */
import type { WalkResult } from "./walk.ts";

/** The name under which a walk counts the puts that it checks for hedges. */
export const checkedPutsName = "checks of hedges";

/**
 * Chance makes about 0.4 % of the puts without a fault late enough for a hedge. The limit is rounded up to whole puts, so that one
 * such hedge does not fail a short run.
 */
const maxHedgedPercent = 2;

/**
 * `availability`: a request has failed or was late, and the store has recovered. `price`: a put has had a needless hedge.
 * Any other finding counts as one of `safety`.
 */
type Concern = "safety" | "availability" | "price";

export function concernOf(finding: string): Concern {
  if (finding.startsWith("hedges: ")) return "price";
  return /^(availability|slow|cancelled): /.test(finding) ? "availability" : "safety";
}

/** Returns undefined for a walk without findings. */
export const gravestConcernOf = (findings: readonly string[]): Concern | undefined =>
  (["safety", "availability", "price"] as const).find((each) =>
    findings.map(concernOf).includes(each),
  );

export interface Verdict {
  /** The number of walks with a safety finding. */
  readonly unsafe: number;
  /** The number of walks that fail only for availability. */
  readonly unavailable: number;
  readonly puts: { readonly checked: number; readonly hedged: number; readonly maxHedged: number };
  /** True if no further walks can make the run pass. They can still lower the share of hedged puts. */
  readonly hasFailedForGood: boolean;
  readonly passes: boolean;
}

export function judge(
  walks: readonly Pick<WalkResult, "findings" | "counts">[],
  maxUnavailable: number,
): Verdict {
  const count = (concern: Concern): number =>
    walks.filter(({ findings }) => gravestConcernOf(findings) === concern).length;
  const [unsafe, unavailable] = [count("safety"), count("availability")];
  const checked = walks.reduce((sum, { counts }) => sum + (counts[checkedPutsName] ?? 0), 0);
  const hedged = walks
    .flatMap(({ findings }) => findings)
    .filter((each) => concernOf(each) === "price").length;
  const maxHedged = Math.ceil((checked * maxHedgedPercent) / 100);
  const hasFailedForGood = unsafe > 0 || unavailable > maxUnavailable;
  const passes = !hasFailedForGood && hedged <= maxHedged;
  return { unsafe, unavailable, puts: { checked, hedged, maxHedged }, hasFailedForGood, passes };
}
