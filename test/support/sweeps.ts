/** Divides the tests of the project `sweeps` between .ci/run and .ci/soak. */

export interface Case {
  /** The titles of the test and its suites, joined by " > ". */
  readonly name: string;
  readonly isForSoak: boolean;
}

/** The sample has one in so many cases. */
const stride = 5;

/**
 * Returns the cases of a file that .ci/run runs: those that a mutant names, and a fifth of the others. Five consecutive
 * cases, as in a table of faults, have one in each sample, and five consecutive seeds reach all cases.
 *
 * @param named the parts of names with which mutants select tests of this file.
 */
export function sampleOf<Each extends Case>(
  cases: readonly Each[],
  named: readonly string[],
  seed: number,
): ReadonlySet<Each> {
  const isChosen = ({ name, isForSoak }: Each, i: number): boolean =>
    named.some((part) => name.includes(part)) || (!isForSoak && i % stride === seed % stride);
  return new Set(cases.filter(isChosen));
}
