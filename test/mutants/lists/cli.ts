import type { Mutant } from "../mutant.ts";

export const mutants: readonly Mutant[] = [
  {
    name: "ls-prints-spaces",
    what: "xargs splits a listed key into other keys",
    in: "spellKey",
    find: "!unsafe.test(key)",
    replace: "true",
    caughtBy: "test/cli/terminal/scripts.test.ts",
    named: "deletes only the key",
  },
  {
    name: "undo-forgets-exclusion",
    what: "the commands that continue and undo a restore also change the excluded keys",
    in: "Report.#commandFor",
    find: 'quoteOption("--exclude", each)',
    replace: '"--ignore-indexes"',
    caughtBy: "test/cli/restore/logs.slow.test.ts",
    named: "leaves the prefixes out",
  },
];
