/** Decides whether `npm run bench -- first --check` passes. */

/** The median times of one case from one region. */
export interface Comparison {
  readonly about: string;
  readonly from: string;
  readonly ms: number;
  readonly releasedMs: number;
}

/** Two builds draw different jitter and flushes, so a request that took 300 ms in the release may take 325 ms. */
const maxMsOf = ({ releasedMs }: Comparison): number => 1.05 * releasedMs + 10;

/** Returns a line for each request that has become slower. Each region counts alone, since a mean would hide a single slow one. */
export const regressionsIn = (comparisons: readonly Comparison[]): string[] =>
  comparisons
    .filter((each) => each.ms > maxMsOf(each))
    .map(
      ({ about, from, ms, releasedMs }) =>
        `Slower: ${about}, from ${from}: ${ms} ms instead of ${releasedMs}`,
    );
