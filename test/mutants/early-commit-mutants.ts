import type { Mutant } from "./mutant.ts";

/** Errors in entries that a follower commits before the leader. */
export const earlyCommitMutants: readonly Mutant[] = [
  {
    name: "read-before-early-commit",
    what: "a read round ignores entries that a follower may have committed",
    in: "Leader.#maybeOpenRound",
    find: "this.visibleIndex",
    replace: "log.commitIndex",
  },
  {
    name: "claim-before-early-commit",
    what: "a leader shows its state without entries that a follower may have committed",
    in: "Reads.#canClaim",
    find: "(visibleIndex)",
    replace: "(log.commitIndex)",
  },
  {
    name: "early-commit-before-durable",
    what: "a follower commits an announced entry before its own copy is durable",
    in: "Follower.#commitOwnCopy",
    find: "log.durableIndex",
    replace: "log.last.index",
  },
  {
    name: "early-commit-of-another-log",
    what: "a follower commits its own entry at an announced index, whatever that is",
    in: "Follower.#commitOwnCopy",
    find: "&& log.termAt(index) === term",
    replace: "",
  },
  {
    name: "early-commit-counts-undurable-copy",
    what: "a leader announces entries that it has not stored durably itself",
    in: "EarlyCommit.#committableBy",
    find: "node ? log",
    replace: "node || voter === this.#context.config.id ? log",
  },
  {
    name: "outcome-of-another-write",
    what: "a follower returns the result of another write of the same entry",
    in: "EarlyResultWait.onApplied",
    find: "[i]",
    replace: "[0]",
  },
];
