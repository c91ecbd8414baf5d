/** Broken rules, for which a search must find a counterexample. */
export const mistakes = [
  "continues-without-rest",
  "sends-entry-at-rest",
  "sends-round-at-rest",
  "follower-rests",
  "continues-in-newer-term",
  "continues-older-term",
  "continues-longer-log",
  "rounds-begin-again",
  "rests-uncommitted",
  "reads-ignore-quiet-entry",
  "sleeping-read-asks-one",
  "quiet-entry-sent-first",
  "quiet-without-majority",
  "votes-after-loss",
] as const;

/** Confirmed by rounds of the leader (R1), by the edge (R9), or by a sleeping group (R18). */
export const readKinds = ["rounds", "edge", "sleeping"] as const;

/** The bounds of a search. */
export interface Scenario {
  readonly replicas: number;
  readonly terms: number;
  /** The length of the longest log. All replicas begin with one entry. */
  readonly entries: number;
  /** Reads do not affect each other, so a search has one kind. */
  readonly reads?: (typeof readKinds)[number];
  readonly mistake?: (typeof mistakes)[number];
}

/** The number of read rounds in a term. One precedes a restart, and one follows it. */
export const maxRounds = 2;
