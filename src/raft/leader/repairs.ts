/**
 * Sends snapshots to followers whose state has diverged although their log is correct
 * (docs/internals/raft-rules.md, A8 to A11). Replication continues meanwhile, and their acknowledgements
 * count. So these transfers are kept here, at most one for each follower, and not in `Progress`.
 *
 * A repair begins only if a majority has verified the leader's state at or after the divergence.
 * Otherwise the leader could spread a state that is wrong in the same way.
 */

import type { Context } from "../context.ts";
import { isMember } from "../membership.ts";
import type { LogIndex, NodeId } from "../types.ts";
import type { Progress } from "./progress.ts";
import type { SnapshotSender, SnapshotTransfer } from "./snapshot-transfer.ts";

/** The snapshot transfers that repair diverged followers. */
export class Repairs {
  readonly #context: Context;
  readonly #followers: ReadonlyMap<NodeId, Progress>;
  readonly #snapshotSender: SnapshotSender;
  readonly #transfers = new Map<NodeId, SnapshotTransfer>();

  /** @param snapshotSender is shared with replication, so that transfer numbers are unique. */
  constructor(
    context: Context,
    followers: ReadonlyMap<NodeId, Progress>,
    snapshotSender: SnapshotSender,
  ) {
    this.#context = context;
    this.#followers = followers;
    this.#snapshotSender = snapshotSender;
  }

  transferTo(node: NodeId): SnapshotTransfer | undefined {
    return this.#transfers.get(node);
  }

  /** Handles a follower's response, which says whether its state has diverged. */
  handleDivergence(node: NodeId, divergedIndex: LogIndex | null): void {
    this.#followers.get(node)!.divergedIndex = divergedIndex;
    if (divergedIndex === null) return this.end(node);
    const { nowMs, config } = this.#context;
    const transfer = this.transferTo(node);
    if (transfer === undefined) this.#maybeBegin(node, divergedIndex);
    // The follower responds, but the chunk was lost.
    else if (transfer.isRetryDue(nowMs, config.electionMaxMs))
      this.#snapshotSender.sendChunk(node, transfer);
  }

  /** The follower lacks earlier chunks, so a new transfer begins. */
  restart(node: NodeId): void {
    const { divergedIndex } = this.#followers.get(node)!;
    this.end(node);
    if (divergedIndex !== null) this.#maybeBegin(node, divergedIndex);
  }

  /** Ends transfers that make no progress. */
  checkDeadlines(): void {
    const { nowMs, config } = this.#context;
    for (const [node, transfer] of this.#transfers) {
      if (transfer.stalledMs(nowMs) >= config.peerTimeoutMs) this.end(node);
    }
  }

  end(node: NodeId): void {
    this.transferTo(node)?.close();
    this.#transfers.delete(node);
  }

  endAll(): void {
    for (const node of this.#transfers.keys()) this.end(node);
  }

  #maybeBegin(node: NodeId, divergedIndex: LogIndex): void {
    const { audit, log, term } = this.#context;
    // The own state must have been verified since the divergence, or it may be wrong in the same
    // way.
    if (audit.verifiedIndex < divergedIndex) return;
    // Before the first commit of the term, this state may be older than the follower can continue
    // from.
    const isCurrent = log.termAt(log.commitIndex) === term;
    // A removed member needs no repair.
    if (!isMember(log.configuration, node)) return;
    if (!isCurrent || this.#followers.get(node)!.snapshotTransfer !== null) return;
    const transfer = this.#snapshotSender.start();
    this.#transfers.set(node, transfer);
    this.#snapshotSender.sendChunk(node, transfer);
  }
}
