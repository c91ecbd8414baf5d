/**
 * Tells the core which of its write batches are durable (the input `persisted`). At most one flush
 * is awaited at a time. It confirms only the batches that were written before it began, and the
 * next flush covers all later ones.
 *
 * Batches that nothing waits for are reported together, which saves flushes. After a failed flush
 * nothing more is reported: a notification covers all earlier batches, so it would include the lost one.
 */

import type { PersistBatch } from "../../raft/io.ts";
import type { Storage } from "../ports.ts";

interface DurabilityListener {
  /** Called when this batch and all earlier ones are durable. */
  readonly onDurable: (batch: number) => void;
  readonly onError: (error: unknown) => void;
}

/**
 * Batches that nothing depends on are reported together, when they reach this number or this size:
 * the core keeps their entries in memory until then.
 */
const maxUnreportedBatches = 16;
const maxUnreportedBytes = 256 * 1024;

/** Waits for flushes of the storage, and reports the batches that they cover. */
export class DurabilityTracker {
  readonly #storage: Pick<Storage, "durable">;
  readonly #listener: DurabilityListener;
  #writtenBatch = 0;
  /** The newest batch that must be reported without delay. */
  #awaitedBatch = 0;
  #reportedBatch = 0;
  /** The size of the entries written since the last flush began. */
  #unreportedBytes = 0;
  /**
   * True while a flush is awaited. It stays set after a failure, so that nothing more is reported.
   */
  #isSyncing = false;

  constructor(storage: Pick<Storage, "durable">, listener: DurabilityListener) {
    this.#storage = storage;
    this.#listener = listener;
  }

  /** @param isAwaited true if anything depends on the notification that this batch is durable. */
  async recordWrite(
    { batch: written, entries }: Pick<PersistBatch, "batch" | "entries">,
    isAwaited: boolean,
  ): Promise<void> {
    this.#writtenBatch = written;
    for (const { data } of entries) this.#unreportedBytes += data.byteLength;
    const isDue =
      written - this.#reportedBatch >= maxUnreportedBatches ||
      this.#unreportedBytes >= maxUnreportedBytes;
    if (isAwaited || isDue) await this.reportWhenDurable();
  }

  /** Reports the last batch as soon as it is durable. Call this when something depends on it. */
  async reportWhenDurable(): Promise<void> {
    this.#awaitedBatch = this.#writtenBatch;
    if (this.#isSyncing || this.#reportedBatch >= this.#awaitedBatch) return;
    this.#isSyncing = true;
    while (this.#reportedBatch < this.#awaitedBatch) {
      const batch = this.#writtenBatch;
      this.#unreportedBytes = 0;
      try {
        await this.#storage.durable();
      } catch (error) {
        this.#listener.onError(error);
        return;
      }
      this.#reportedBatch = batch;
      this.#listener.onDurable(batch);
    }
    this.#isSyncing = false;
  }
}
