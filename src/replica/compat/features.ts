import type { PeerVersion } from "../../protocol/peer.ts";

/**
 * The first peer version that supports each feature. Release 0.1 speaks version 3, release 0.2
 * version 4, release 0.3 version 6, release 0.4 version 7, and release 0.5 version 8.
 *
 * To add a feature that an older replica would misread, add a version to `peerVersions` and a name
 * here. Then name the commands that need it in needed-version.ts, and the snapshots in
 * storage/snapshots/chunk.ts.
 */
export const features = {
  /** The commands and snapshots that all releases know. */
  basics: 3,
  /** Restores that stage their keys, and replace all keys at once. */
  stagedRestore: 4,
  /** Commands that delete a namespace, and create it again. */
  namespaceDeletion: 4,
  /** Staged restores that also replace the leases. */
  restoredLeases: 5,
  /** The commands `acquireLock`, `renewLock` and `releaseLock`. */
  lockCommands: 5,
  /** Lease ids that contain the time of their creation. */
  datedLeaseIds: 5,
  /** Ticks that prolong all leases after an outage. */
  leaseGrace: 5,
  /** The operations `limitedIncrement` and `touch` in transactions. */
  limitsAndTouch: 6,
  /** Large values that several rows share, as they do after `touch`. */
  sharedLargeValues: 6,
  /** The condition `range` in transactions. */
  rangeConditions: 7,
  /** Restores that raise a high revision by a short jump: see kv/epochs.ts. */
  shortRevisionJumps: 7,
  /** A history that is turned on while an earlier one is still being deleted. */
  restartedHistory: 7,
  /** Followers ask for the expiries that their watches need, so the leader may expire values lazily. */
  lazyExpiry: 7,
  /** Restores that record their source: see kv/dedup/restored-data.ts. */
  restoreSources: 8,
  /** Idempotency records whose limits the leader chooses: see kv/dedup/idempotency.ts. */
  recordLimits: 9,
} as const satisfies Record<string, PeerVersion>;
