/**
 * Refuses a snapshot that does not fit beside the present state. Otherwise the storage would become
 * full, the replica would restart without the chunks, and the leader would send them again, all of
 * which is billed. After one refusal, this instance refuses all further chunks, and the replica has itself replaced.
 */

import type { Message } from "../../../raft/messages.ts";

/**
 * A Durable Object stores 10 GB (developers.cloudflare.com, 2026). A state and a snapshot may take
 * this much together; the remainder is for the log and the hard state.
 */
export const snapshotRoomBytes = 9_500_000_000;

/** Checks for each received chunk that the storage has room for it. */
export class SnapshotRoom {
  readonly #usedBytes: () => number;
  readonly #maxBytes: number;
  readonly #onExceeded: () => void;
  #isExceeded = false;

  /** @param onExceeded called once, when a snapshot turns out to be too large. */
  constructor(usedBytes: () => number, maxBytes: number, onExceeded: () => void) {
    this.#usedBytes = usedBytes;
    this.#maxBytes = maxBytes;
    this.#onExceeded = onExceeded;
  }

  /**
   * True if a message may be handled. After a snapshot that was too large, no other is received.
   */
  accepts(message: Message): boolean {
    if (message.type !== "installSnapshotRequest") return true;
    if (!this.#isExceeded && this.#usedBytes() + message.data.byteLength > this.#maxBytes) {
      this.#isExceeded = true;
      this.#onExceeded();
    }
    return !this.#isExceeded;
  }
}
