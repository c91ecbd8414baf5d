/**
 * Keeps the batches that one read or write has sent to the entry replicas while it knew no group. If there is none, their responses
 * replace a round of status calls or reservations (docs/internals/edge-rules.md, B1 and B5).
 *
 * Invariant: each call began after this object was made, so its response is evidence for that read or write.
 */
import type { ClientBatchResult } from "../../protocol/client.ts";
import type { StatusResult } from "../../protocol/management.ts";

export class FirstCalls {
  /** True once the write is sure to create a missing namespace, and may do so. */
  reserves = false;
  readonly #calls = new Map<string, { response: Promise<ClientBatchResult>; reserves: boolean }>();
  /** To be called for each response of a replica without a group. */
  readonly noteEmpty: (id: string) => void;

  constructor(onEmpty: (id: string) => void) {
    this.noteEmpty = onEmpty;
  }

  add(id: string, response: Promise<ClientBatchResult>): void {
    if (!this.#calls.has(id)) this.#calls.set(id, { response, reserves: this.reserves });
  }

  /** Resolves to the status of a replica without a group, and otherwise to null. Each call serves once, so a retry asks again. */
  take(id: string, needsReservation: boolean): Promise<StatusResult | null> | null {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    if (call === undefined || (needsReservation && !call.reserves)) return null;
    const statusIn = ({ isEmpty, reservation }: ClientBatchResult): StatusResult | null =>
      reservation ?? (isEmpty === true && !needsReservation ? { type: "uninitialised" } : null);
    return call.response.then(statusIn, () => null);
  }
}
