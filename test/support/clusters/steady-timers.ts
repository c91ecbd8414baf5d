/**
 * For tests in which the leader must stay. A follower suspects its leader after a quarter of the election timeout, which
 * is here much longer than the pauses of a busy machine.
 */
export const steadyTimers = { ELECTION_MIN_MS: "60000", ELECTION_MAX_MS: "70000" } as const;
