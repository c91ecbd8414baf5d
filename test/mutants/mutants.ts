/** Loads the lists of mutants. `lists/routing.ts` changes `src/routing`, and those of its subfolders that have no list. */
import { readdirSync } from "node:fs";
import { basename, join } from "node:path";
import type { Mutant } from "./mutant.ts";

/** By the name of the file, without its extension. */
export const lists = new Map<string, readonly Mutant[]>();
for (const file of readdirSync(join(import.meta.dirname, "lists/"))) {
  const name = basename(file, ".ts");
  lists.set(name, (await import(`./lists/${name}.ts`)).mutants);
}

export const allMutants = [...lists.values()].flat();

/** `npm run sim:mutants` runs these, and tested-mutants.test.ts the others. */
export const simulatorMutants = allMutants.filter(({ caughtBy }) => caughtBy === undefined);

/** Returns the mutant of this name, or the mutants of a source folder and its subfolders, such as `routing`. */
export function mutantsNamed(name: string): readonly Mutant[] {
  const named = [...lists].flatMap(([list, mutants]) =>
    `${list}-`.startsWith(`${name}-`) ? mutants : mutants.filter((each) => each.name === name),
  );
  if (named.length > 0) return named;
  throw new Error(`"${name}" names neither a mutant nor a list in test/mutants/lists`);
}
