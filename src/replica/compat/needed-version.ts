/**
 * Says which peer version each command and snapshot chunk needs, for groups whose replicas run
 * different releases. A leader sends a peer only what that peer can apply, because an unknown entry
 * in its log would stop it at every start. A new type of command must be listed here; otherwise it
 * counts as known to the oldest version.
 */

import { type Command, hasLaterConditions, hasLaterOperations } from "../../kv/command.ts";
import { fromBytes } from "../../protocol/codec.ts";
import { type PeerVersion, peerVersions } from "../../protocol/peer.ts";
import type { Message } from "../../raft/messages.ts";
import { chunkVersion } from "../storage/snapshots/chunk.ts";
import { features } from "./features.ts";

/**
 * The first peer version whose replicas can apply each type of command. All releases know the others.
 *
 * A new meaning needs a new type of command or operation, not a new field: a leader of an earlier
 * release passes unknown fields of a client's command on to the log, where only newer replicas
 * would obey them. Fields that the leader itself adds are safe.
 */
const firstVersions: Readonly<Partial<Record<Command["type"], PeerVersion>>> = {
  beginPiece: features.stagedRestore,
  openPiece: features.restoredLeases,
  stageKeys: features.stagedRestore,
  endPiece: features.stagedRestore,
  discardRestore: features.stagedRestore,
  createNamespace: features.namespaceDeletion,
  deleteNamespace: features.namespaceDeletion,
  acquireLock: features.lockCommands,
  renewLock: features.lockCommands,
  releaseLock: features.lockCommands,
};

/** The oldest peer version whose replicas can apply a command. */
export function versionNeeded(command: Command): PeerVersion {
  // The newest features come first, because a command can use several.
  if ("recordLimits" in command) return features.recordLimits;
  if ("recordsSource" in command) return features.restoreSources;
  if ("canJumpShort" in command) return features.shortRevisionJumps;
  if ("dropsEarlier" in command) return features.restartedHistory;
  if (command.type === "transaction") {
    if (hasLaterConditions(command)) return features.rangeConditions;
    if (hasLaterOperations(command)) return features.limitsAndTouch;
  }
  if ("hasDatedId" in command) return features.datedLeaseIds;
  if ("leaseGraceMs" in command) return features.leaseGrace;
  return firstVersions[command.type] ?? features.basics;
}

/**
 * True if a peer that speaks a version can apply the content of a message. It must not get any
 * other message: an entry that it cannot apply would stop it at every start, even after an upgrade
 * of its peers is taken back.
 */
export function canApply(version: number, message: Message): boolean {
  if (version >= peerVersions.at(-1)!) return true;
  if (message.type === "installSnapshotRequest")
    return (chunkVersion(message.data) ?? Infinity) <= version;
  if (message.type !== "appendEntriesRequest") return true;
  return message.entries.every(
    ({ type, data }) =>
      type !== "command" ||
      fromBytes<Command[]>(data).every((command) => versionNeeded(command) <= version),
  );
}
