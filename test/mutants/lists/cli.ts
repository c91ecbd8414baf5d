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
];
