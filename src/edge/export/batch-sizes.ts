/**
 * Sizes each transaction of an import by the duration of the previous one. Large transactions save round trips. But they can
 * time out on a slow link, and a replica serves no other client while it applies one.
 */
import type { TransactionOperation } from "../../kv/command.ts";
import { maxTransactionOperations } from "../../protocol/limits.ts";
import { sizeOfItem } from "./format.ts";

export type Put = Extract<TransactionOperation, { readonly type: "put" }>;

/** The maximum size of the values of one transaction, in bytes. */
const maxValueBytes = 512 * 1024;

/** Only the edge limits a client's transaction to 128 operations, so replicas accept more. */
const minKeys = maxTransactionOperations;
export const maxKeys = 5 * minKeys;

/** The maximum size of a transaction with more than `minKeys`, by `sizeOfItem`. */
const maxBytes = 512 * 1024;

/** Shares of the timeout: by default, up to 300 ms count as latency, and a transaction may take 150 ms longer than that. */
const shares = { latency: 0.06, work: 0.03 } as const;

export class BatchSizes {
  readonly #timeoutMs: number;
  /** The part of a duration that does not depend on the size: at most the shortest duration. */
  #latencyMs: number;
  #allowed = { keys: minKeys, bytes: 0 };
  #taken = { keys: 0, bytes: 0 };

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs;
    this.#latencyMs = shares.latency * timeoutMs;
  }

  /** Removes the puts of the next transaction from the beginning of `waiting`, and returns them. */
  take(waiting: Put[]): Put[] {
    let [keys, bytes, valueBytes] = [0, 0, 0];
    for (const put of waiting) {
      const size = sizeOfItem(put.key, put);
      valueBytes += put.value.byteLength;
      if (keys > 0 && valueBytes > maxValueBytes) break;
      if (keys >= minKeys && (keys >= this.#allowed.keys || bytes + size > this.#allowed.bytes))
        break;
      keys++;
      bytes += size;
    }
    this.#taken = { keys, bytes };
    return waiting.splice(0, keys);
  }

  /**
   * @param elapsedMs the duration of the transaction that was taken last.
   * @param wasAlone true if the group is known to have executed no other write meanwhile.
   */
  adapt(elapsedMs: number, wasAlone: boolean): void {
    this.#latencyMs = Math.min(this.#latencyMs, elapsedMs);
    const fitting = (shares.work * this.#timeoutMs) / Math.max(1, elapsedMs - this.#latencyMs);
    // The apparent latency may be the wait for other imports, which all grow at once.
    const growth = Math.min(fitting, wasAlone ? 5 : 1.5);
    const { keys, bytes } = this.#taken;
    this.#allowed = {
      keys: Math.min(maxKeys, growth * keys),
      bytes: Math.min(maxBytes, growth * bytes),
    };
  }
}
