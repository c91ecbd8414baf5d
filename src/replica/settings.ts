import { dedupWindowSize } from "../kv/dedup/dedup-window.ts";
import type { Settings } from "../protocol/settings.ts";
import { defaultSizes, type RaftConfig } from "../raft/config.ts";
import { logLimits, type LogLimits } from "./storage/log-compaction.ts";

export interface DriverLimits {
  readonly log: LogLimits;
  /** Commands whose results are kept for retries: see kv/dedup/dedup-window.ts. */
  readonly dedupWindow: number;
  /** All replicas of a group must use the same number, because they compare the state hashes of the same entries. */
  readonly entriesPerConsistencyCheck: number;
  /** Entries with clients' writes that may be in flight at the same time: see GroupCommit. */
  readonly maxInFlightEntries: number;
  /** After a linearizable read, a leader lets no follower commit before it for this long, in ms. */
  readonly earlyCommitPauseMs: number;
  /** The size at which the leader refuses writes that add data (`STORAGE_BYTES`). */
  readonly maxStorageBytes: number;
  /** The retention time that a new namespace gets (`DEFAULT_HISTORY`), in ms; null or left out for none. */
  readonly defaultHistoryMs?: number | null;
}

/** This interval finds a divergence soon, at the cost of one row written per so many entries. */
export const defaultConsistencyCheck: Pick<DriverLimits, "entriesPerConsistencyCheck"> = {
  entriesPerConsistencyCheck: 256,
};

/**
 * The core sends a follower no more entries ahead of its responses, so more would only cost rows.
 */
export const defaultMaxInFlightEntries = defaultSizes.maxInflightMessages;

/**
 * An early commit saves a write about one round trip between regions, but reads that arrive in that time
 * wait for half of it. With more than about 25 reads a second, this delays them by more than it saves.
 */
export const defaultEarlyCommitPauseMs = 50;

export const toRaftConfig = (settings: Settings, id: string): RaftConfig => ({
  id,
  // Each instance has its own seed, so that replicas do not campaign at the same time again and
  // again.
  seed: crypto.getRandomValues(new Uint32Array(1))[0]!,
  heartbeatMs: settings.heartbeatMs,
  electionMinMs: settings.electionMinMs,
  electionMaxMs: settings.electionMaxMs,
  contactTimeoutMs: settings.contactTimeoutMs,
  peerTimeoutMs: 10 * settings.electionMaxMs,
  quiesceAfterMs: settings.quiesceAfterMs,
  leaderPreferences: new Map(settings.preferredLeaderRegions.map((region, rank) => [region, rank])),
  ...defaultSizes,
});

export const toDriverLimits = ({ maxLogBytes, maxStorageBytes }: Settings): DriverLimits => ({
  // A log that fills the storage by itself would refuse all writes.
  log: logLimits(Math.min(maxLogBytes, maxStorageBytes / 4)),
  maxStorageBytes,
  dedupWindow: dedupWindowSize,
  ...defaultConsistencyCheck,
  maxInFlightEntries: defaultMaxInFlightEntries,
  earlyCommitPauseMs: defaultEarlyCommitPauseMs,
});
