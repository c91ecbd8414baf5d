/**
 * Tracks which chunk of which snapshot transfer this replica expects (docs/internals/raft-rules.md, S4). The
 * host stores the chunks. After a restart the progress is lost, and the leader begins a new
 * transfer.
 *
 * A transfer is identified by its term and its number. Its chunks are accepted in order and each
 * once; otherwise delayed or duplicated chunks could mix the states of two snapshots.
 */

import type { InstallSnapshotRequest, InstallSnapshotResult } from "../messages.ts";
import { type LogIndex, type Term, asTerm } from "../types.ts";

/** The progress of the snapshot that this replica is receiving. */
export class IncomingSnapshot {
  #term: Term = asTerm(0);
  #transferNumber = 0;
  /** The number of the next chunk; -1 if the transfer was abandoned. */
  #nextChunk = 0;
  /** The last entry that the snapshot includes. */
  #index: LogIndex | null = null;

  /**
   * The index after which the log must continue once the snapshot is installed; null without a
   * transfer.
   */
  get index(): LogIndex | null {
    return this.#index;
  }

  complete(): void {
    this.#index = null;
  }

  /** Ends an unfinished transfer that the log has overtaken. The host may then delete its chunks. */
  abandonIfCommitted(commitIndex: LogIndex): void {
    if (this.#index === null || this.#index > commitIndex) return;
    this.#index = null;
    // A delayed chunk must not continue the transfer.
    this.#nextChunk = -1;
  }

  /**
   * Accepts chunks in order. Returns "new" for a chunk to store, otherwise the response to it. A
   * transfer of a newer term, or a newer one of the same leader, replaces the current one; a
   * delayed chunk of an older transfer does not.
   */
  acceptChunk({
    term,
    shipment,
    chunk,
    snapshot,
  }: InstallSnapshotRequest):
    | Extract<InstallSnapshotResult, { type: "stored" | "restart" }>
    | "new" {
    const isNewer = term > this.#term || shipment > this.#transferNumber;
    if (isNewer && chunk === 0) {
      this.#term = term;
      this.#transferNumber = shipment;
      this.#nextChunk = 0;
      this.#index = snapshot.index;
    }
    const isKnown =
      term === this.#term && shipment === this.#transferNumber && chunk <= this.#nextChunk;
    if (!isKnown) return { type: "restart" };
    if (chunk < this.#nextChunk) return { type: "stored" };
    this.#nextChunk++;
    return "new";
  }
}
