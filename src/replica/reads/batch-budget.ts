/**
 * Limits the size and the CPU time of the reads of one batch, which a replica executes without a pause. Beyond the limits
 * it drops the expensive reads, and their edges send them again. So a large value does not fail the small ones behind it.
 */
import { nextKey } from "../../kv/key-range.ts";
import type { KvTable } from "../../kv/table.ts";
import type { ClientResult, ReadRequest } from "../../protocol/client.ts";
import { costOf, isExpensive, isScan, resultBytes } from "../../protocol/cost.ts";
import { maxBatchBytes } from "../../protocol/limits.ts";
import { keysOfRead } from "./query.ts";

/** See src/protocol/cost.ts. */
const maxCost = 50_000;

/** Values up to this size are not dropped. All such values of a batch have at most 1 MiB. */
const maxSmallBytes = 4096;

const dropped = { type: "dropped" } as const;

export class BatchBudget {
  readonly #table: Pick<KvTable, "scan">;
  #bytes = 0;
  #cost = 0;

  constructor(table: Pick<KvTable, "scan">) {
    this.#table = table;
  }

  /** Returns the result of `execute`, or `dropped`. The first read of a batch is never dropped. */
  spend(request: ReadRequest, execute: () => ClientResult): ClientResult {
    if (!this.#hasRoomFor(request)) return dropped;
    const result = execute();
    this.#bytes += resultBytes(result);
    this.#cost += costOf(request, result);
    return result;
  }

  #hasRoomFor(request: ReadRequest): boolean {
    if (this.#cost > maxCost && isExpensive(request)) return false;
    if (this.#cost <= maxCost && this.#bytes <= maxBatchBytes) return true;
    // The table knows the sizes of values without reading them, but only of the present ones.
    if (isScan(request) || request.type === "lease" || "at" in request) return false;
    const sizeOf = (key: string): number =>
      this.#table.scan({ from: key, to: nextKey(key) }, "ascending", 1)[0]?.[1].size ?? 0;
    return keysOfRead(request).reduce((sum, key) => sum + sizeOf(key), 0) <= maxSmallBytes;
  }
}
