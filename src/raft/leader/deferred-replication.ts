/**
 * Decides which followers get new entries later, several in one message and one billed row, because
 * the other followers are enough to commit them (docs/internals/raft-rules.md, L15).
 *
 * Entries wait only for a voter that did not complete the last commit, while the faster voters are
 * a quorum with the leader, the configuration is stable and few entries are waiting. Deferring
 * changes only when an entry is sent: a commit still needs a durable copy on a majority.
 */

import type { Context } from "../context.ts";
import { includesMember, isJoint } from "../membership.ts";
import { isQuorum } from "../quorum.ts";
import type { LogIndex, NodeId } from "../types.ts";
import type { Progress } from "./progress.ts";

/** Knows the fastest followers, and decides whether the entries for another one can wait. */
export class DeferredReplication {
  readonly #context: Context;
  readonly #followers: ReadonlyMap<NodeId, Progress>;
  readonly #isUrgent: (node: NodeId) => boolean;
  /** The followers that had the last committed entry when it was committed: the fastest ones. */
  #fastest: readonly NodeId[] = [];

  /** @param isUrgent whether anything but the commit waits for the copy of a follower. */
  constructor(
    context: Context,
    followers: ReadonlyMap<NodeId, Progress>,
    isUrgent: (node: NodeId) => boolean,
  ) {
    this.#context = context;
    this.#followers = followers;
    this.#isUrgent = isUrgent;
  }

  committed(index: LogIndex): void {
    this.#fastest = [...this.#followers.keys()].filter(
      (node) => this.#followers.get(node)!.matchIndex >= index,
    );
  }

  /** True if the entries that were not sent to a follower can wait. */
  canWait(node: NodeId, progress: Progress): boolean {
    if (progress.state !== "replicate" || this.#fastest.includes(node)) return false;
    return !this.#isUrgent(node) && this.#areOthersEnough(node) && this.#areFew(progress.nextIndex);
  }

  #areOthersEnough(node: NodeId): boolean {
    const { config, log, degradedPeers } = this.#context;
    const { configuration, configurationIndex, commitIndex } = log;
    const isChanging = isJoint(configuration) || configurationIndex > commitIndex;
    if (isChanging || !includesMember(configuration.voters, node)) return false;
    const getsEntries = (voter: NodeId): boolean =>
      this.#fastest.includes(voter) &&
      (!degradedPeers.includes(voter) || degradedPeers.includes(node)) &&
      this.#followers.get(voter)?.state === "replicate";
    return isQuorum(configuration, (voter) => voter === config.id || getsEntries(voter));
  }

  #areFew(from: LogIndex): boolean {
    const { config, log } = this.#context;
    const count = log.last.index - from + 1;
    if (count >= config.maxDeferredEntries) return false;
    const entries = log.slice(from, log.last.index, config.maxDeferredBytes);
    return entries.length === count && entries[0]!.data.byteLength <= config.maxDeferredBytes;
  }
}
