/**
 * Divides the tests of the project `sweeps` between .ci/run and .ci/soak.
 *
 * A _sweep_ is the cases that one call of `test` in the source defines: by `test.each`, `describe.each` or a loop.
 * The plain tests of a file together are one more sweep.
 */

export interface Case {
  /** The titles of the test and its suites, joined by spaces. */
  readonly name: string;
  /** The place in the source that defines the test. */
  readonly place: string;
  readonly isForSoak: boolean;
}

/** The sample has one in so many cases of a sweep. */
const stride = 5;

/**
 * Returns the cases of a file that .ci/run runs: those that a mutant names, and at least one of each sweep.
 *
 * @param named the parts of names with which mutants select tests of this file.
 */
export function sampleOf<Each extends Case>(
  cases: readonly Each[],
  named: readonly string[],
  seed: number,
): ReadonlySet<Each> {
  const places = Map.groupBy(cases, ({ place }) => place);
  const sweeps = Map.groupBy(
    cases.filter(({ isForSoak }) => !isForSoak),
    ({ place }) => (places.get(place)!.length > 1 ? place : null),
  );
  const chosen = [...sweeps.values()].flatMap((sweep) => {
    const step = Math.min(stride, sweep.length);
    return sweep.filter((_, i) => i % step === seed % step);
  });
  return new Set([
    ...chosen,
    ...cases.filter(({ name }) => named.some((part) => name.includes(part))),
  ]);
}
