import type { Mutant } from "../mutant.ts";

export const mutants: readonly Mutant[] = [
  {
    name: "effects-not-reported",
    what: "a failed request reports the outcome of its last step",
    in: "RequestEffects.correct",
    find: "effects.size === 0",
    replace: "effects.size >= 0",
    caughtBy: "test/service/writes/not-applied.slow.test.ts",
    named: "names the creation: put with an Idempotency-Key",
  },
  {
    name: "possible-effect-forgotten",
    what: "a step without a response counts as not applied",
    in: "RequestEffects.track",
    find: "this.addPossible(effect);",
    replace: ";",
    caughtBy: "test/service/writes/not-applied.slow.test.ts",
    named: "change of the title",
  },
  {
    name: "deadline-keeps-timer",
    what: "the timer of a finished call keeps a batcher billed",
    in: "Deadline.during",
    find: "if (timer !== null) clearTimeout(timer);",
    replace: "",
    caughtBy: "test/service/load/bill.slow.test.ts",
    named: "No timer keeps",
  },
  {
    name: "planned-revocation-ignored",
    what: "an interrupted deletion revokes nothing",
    in: "revokedMsOf",
    find: "planned !== undefined &&",
    replace: "false &&",
    caughtBy: "test/service/tokens/reused-name.slow.test.ts",
    named: "interrupted after its commit",
  },
  {
    name: "deletion-undoes-revocation",
    what: "a later deletion makes revoked tokens valid again",
    in: "revokedMsOf",
    find: ": revokedMs",
    replace: ": undefined",
    caughtBy: "test/service/tokens/deletions.slow.test.ts",
    named: "stay revoked",
  },
];
