import type { PlatformMutant } from "./platform-mutants.ts";
import { structureMutants } from "./structure-mutants.ts";
import { testedMutants } from "./tested-mutants.ts";

/** All mutants that name a test. */
export const allTestedMutants: readonly PlatformMutant[] = [...testedMutants, ...structureMutants];

/**
 * Returns the mutants for one element of MUTANTS=NAME,…. `structures` stands for the mutants of collections and queues,
 * and `2/3` for the second of three parts.
 */
export function mutantsNamed(name: string): readonly PlatformMutant[] {
  if (name === "structures") return structureMutants;
  const [, part = 1, parts = 0] = (/^([1-9])\/([1-9])$/.exec(name) ?? []).map(Number);
  if (part <= parts) {
    // The mutants of a test file stay together, because they share their control.
    const byFile = Map.groupBy(allTestedMutants, ({ caughtBy }) => caughtBy);
    const largestFirst = [...byFile.values()].toSorted((a, b) => b.length - a.length);
    return largestFirst.filter((_, i) => i % parts === part - 1).flat();
  }
  const mutant = allTestedMutants.find((each) => each.name === name);
  if (mutant !== undefined) return [mutant];
  throw new Error(
    `MUTANTS takes structures, a part such as 2/3 and the names of mutants, not "${name}"`,
  );
}
