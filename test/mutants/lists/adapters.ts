import type { Mutant } from "../mutant.ts";

export const mutants: readonly Mutant[] = [
  {
    name: "keyv-reads-other-namespace",
    what: "a cache returns the value of another namespace",
    in: "KeyvQuorumKV",
    find: "writer !== reader",
    replace: "false",
    caughtBy: "test/adapters/key-prefix.test.ts",
    named: "in another process",
  },
  {
    name: "prefix-needs-no-separator",
    what: "an adapter accepts a prefix that matches the keys of others",
    in: "checkPrefix",
    find: "options?.all === true",
    replace: "true",
    caughtBy: "test/adapters/key-prefix.test.ts",
    named: "only with all: true",
  },
];
