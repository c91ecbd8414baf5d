import type { PlatformMutant } from "./platform-mutants.ts";
import { structureMutants } from "./structure-mutants.ts";
import { testedMutants } from "./tested-mutants.ts";

/** All mutants that name a test. */
export const allTestedMutants: readonly PlatformMutant[] = [...testedMutants, ...structureMutants];

/** Returns the mutants for one element of MUTANTS=NAME,…. `structures` stands for the mutants of collections and queues. */
export function mutantsNamed(name: string): readonly PlatformMutant[] {
  if (name === "structures") return structureMutants;
  const mutant = allTestedMutants.find((each) => each.name === name);
  if (mutant !== undefined) return [mutant];
  throw new Error(`MUTANTS takes structures and the names of mutants, not "${name}"`);
}
