/** For tests that wait for election timeouts. The defaults of local clusters are longer. */
export const shortTimers = {
  HEARTBEAT_MS: "50",
  ELECTION_MIN_MS: "250",
  ELECTION_MAX_MS: "500",
} as const;
