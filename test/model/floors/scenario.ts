/** Broken rules, for which a search must find a counterexample. */
export type Mistake =
  | "no-tick"
  | "tick-behind-floor"
  | "mark-at-floor"
  | "present-state-without-mark"
  | "floor-at-proposal"
  | "old-leader-accepts"
  | "old-edge-ignores-time"
  | "edge-adds-time"
  | "edge-drops-time"
  | "time-only-in-retry"
  | "ambiguous-edge-changes-time"
  | "ambiguous-client-changes-time"
  | "ambiguous-edge-raises-floor"
  | "lost-guess-forgotten"
  | "deletion-resets-time"
  | "creates-despite-expiry"
  | "creates-at-old-leader";

/** The bounds of a search. */
export interface Scenario {
  /** The owner of the time floor. A client owns it if it sends a request id, and only such a client retries. */
  readonly owner: "edge" | "client";
  /** The number of records in the dedup window. */
  readonly window: number;
  /** The number of other writes, deletions and creations. */
  readonly others: number;
  /** Each reading of a clock is any time from 0 to this one. With 0, no write has a time floor, as in release 0.7. */
  readonly maxTime: number;
  /**
   * True if an edge can begin or continue a request after its client has given up on the response. Otherwise only the
   * calls that the edge has sent by then can still arrive.
   */
  readonly hasLateEdges?: boolean;
  /** True if an edge uses only the floor of a client that sends a request id, and never a newer one. */
  readonly keepsClientFloor?: boolean;
  readonly mistake?: Mistake;
}

export const clockReadings = ({ maxTime }: Scenario): number[] =>
  Array.from({ length: maxTime + 1 }, (_, time) => time);
