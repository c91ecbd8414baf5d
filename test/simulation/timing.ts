import type { RaftConfig } from "../../src/raft/config.ts";
import type { Random } from "../../src/raft/random.ts";
import { regionOf } from "../support/raft/members.ts";

/** The timers of simulated replicas, in ms. */
export interface Timing {
  readonly core: Pick<
    RaftConfig,
    | "heartbeatMs"
    | "electionMinMs"
    | "electionMaxMs"
    | "contactTimeoutMs"
    | "peerTimeoutMs"
    | "quiesceAfterMs"
    | "leaderPreferences"
  >;
  /** The time for which a replica waits for the response to a call. */
  readonly callMs: number;
}

/**
 * Draws the timers of a local cluster or wider ones. Some call timeouts are longer than an
 * election, so that a response can arrive in a later term.
 */
export function drawTiming(random: Random, sleepsSoon = false): Timing {
  const among = (...values: readonly number[]): number =>
    values[random.between(0, values.length - 1)]!;
  const electionMinMs = among(100, 150, 150, 300);
  const electionMaxMs = electionMinMs + among(50, 150, 800);
  // In some simulations replica 2 is preferred as the leader. Each replica is in a region of its own.
  const isRanked = random.between(0, 3) === 0;
  const leaderPreferences = new Map(isRanked ? [[regionOf("2"), 0]] : []);
  const peerTimeoutMs = electionMaxMs * (isRanked ? 2 : among(2, 10));
  // Mostly short enough for groups to become quiescent during a run.
  const quiesceAfterMs = sleepsSoon ? among(10, 10, 50) : among(0, 10, 50, 100, 300, 1000);
  const core = {
    heartbeatMs: 50,
    electionMinMs,
    electionMaxMs,
    contactTimeoutMs: electionMinMs / 2,
    peerTimeoutMs,
    quiesceAfterMs,
    leaderPreferences,
  };
  return { core, callMs: among(electionMaxMs, electionMaxMs, 1500) };
}
