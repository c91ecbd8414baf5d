import { assert } from "../assert.ts";
import type { NodeId } from "./types.ts";

/** The fixed settings of a replica. Times are in milliseconds, sizes in bytes of entry data. */
export interface RaftConfig {
  readonly id: NodeId;
  /** Seeds the random election timeouts. It should differ between replicas and between restarts. */
  readonly seed: number;
  /** The longest time between two messages from a leader to a follower. */
  readonly heartbeatMs: number;
  /**
   * The range of the random election timeout. Within the minimum after the last message from its
   * leader, a follower also rejects votes for others. A leader that has no contact with a quorum
   * for the minimum steps down.
   */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /**
   * The host reports a follower's contact with its leader as lost after this time without a
   * response: see `isContact`.
   */
  readonly contactTimeoutMs: number;
  /**
   * After this time without a response, a follower is considered down: its snapshot transfer ends,
   * and the log may drop entries that only this follower needs.
   */
  readonly peerTimeoutMs: number;
  /**
   * The group becomes quiescent, without heartbeats and timers, after this time without client
   * activity; 0 disables quiescence.
   */
  readonly quiesceAfterMs: number;
  /**
   * The preferred regions of the leader, by rank: the lowest is best, and regions without a rank
   * come last. A leader transfers its leadership to a healthy replica in a better region, at most
   * once in `peerTimeoutMs`.
   */
  readonly leaderPreferences: ReadonlyMap<string, number>;
  /** The most bytes of entry data in one AppendEntries. A larger entry is sent alone. */
  readonly maxMessageBytes: number;
  /** An AppendEntries with more bytes is _large_: later messages may overtake it on a healthy link. */
  readonly maxSmallBytes: number;
  /** The most AppendEntries with entries in flight to one follower, by number and by bytes. */
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  /**
   * A follower that is not needed for a majority gets new entries once so many, or so many bytes,
   * are waiting.
   */
  readonly maxDeferredEntries: number;
  readonly maxDeferredBytes: number;
  /**
   * New proposals are dropped while more than this is uncommitted. One proposal of any size is
   * always accepted when nothing is uncommitted.
   */
  readonly maxUncommittedBytes: number;
  /** The most bytes of committed entries that the state machine gets at once. */
  readonly maxApplyBytes: number;
  /**
   * The most bytes of durable entries that stay in memory until they are applied and sent to the
   * followers. Entries beyond it are read from storage again.
   */
  readonly logCacheBytes: number;
}

/**
 * Sizes for a Durable Object: about 1 MiB for each message and log row, with few of them in flight
 * (docs/internals/decisions.md).
 */
export const defaultSizes = {
  maxMessageBytes: 1024 * 1024,
  maxSmallBytes: 64 * 1024,
  maxInflightMessages: 2,
  maxInflightBytes: 2 * 1024 * 1024,
  maxDeferredEntries: 16,
  maxDeferredBytes: 256 * 1024,
  maxUncommittedBytes: 8 * 1024 * 1024,
  maxApplyBytes: 1024 * 1024,
  logCacheBytes: 4 * 1024 * 1024,
} as const;

/**
 * Checks that a configuration is safe and can make progress.
 *
 * @throws Error that names the violated rule.
 */
export function checkConfig(config: RaftConfig): void {
  const require = (ok: boolean, rule: string): void => {
    if (!ok) throw new Error(`raft configuration: ${rule}`);
  };
  require(config.heartbeatMs >= 1, "heartbeatMs must be at least 1");
  require(config.electionMinMs >=
    2 * config.heartbeatMs, "electionMinMs must be at least twice heartbeatMs");
  require(config.electionMaxMs > config.electionMinMs, "electionMaxMs must be above electionMinMs");
  require(config.peerTimeoutMs >=
    config.electionMaxMs, "peerTimeoutMs must be at least electionMaxMs");
  require(config.contactTimeoutMs >= 1, "contactTimeoutMs must be at least 1");
  require(config.quiesceAfterMs >= 0, "quiesceAfterMs must be at least 0");
  for (const [name, value] of Object.entries(config)) {
    if (name.startsWith("max"))
      require(typeof value === "number" && value >= 1, `${name} must be at least 1`);
  }
  assert(Number.isSafeInteger(config.seed), "the seed must be an integer");
}
