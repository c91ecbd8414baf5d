import { replicaPaths } from "../../protocol/replica-call.ts";
import { isFull } from "../../protocol/watch/capacity.ts";
import type { NodeId } from "../../raft/types.ts";
import type { StatusCall } from "../peers/status-call.ts";
import type { Clock } from "../ports.ts";

/** The time for which refusals share one result, in ms. */
const maxAgeMs = 5000;

/**
 * Finds the peers that have no room for a watch. A full replica names them in its refusals, so
 * that an edge need not call each of them for each client.
 */
export class FullPeers {
  readonly #call: StatusCall;
  readonly #clock: Clock;
  #last: { readonly atMs: number; readonly ids: Promise<NodeId[]> } | null = null;

  constructor(call: StatusCall, clock: Clock) {
    this.#call = call;
    this.#clock = clock;
  }

  /** A peer that does not respond is left out, since the edge may reach it. */
  among(peers: readonly NodeId[]): Promise<NodeId[]> {
    const atMs = this.#clock.nowMs();
    if (this.#last === null || atMs - this.#last.atMs >= maxAgeMs)
      this.#last = { atMs, ids: this.#ask(peers) };
    return this.#last.ids;
  }

  async #ask(peers: readonly NodeId[]): Promise<NodeId[]> {
    const call = { path: replicaPaths.status, method: "GET" } as const;
    const statuses = await Promise.all(peers.map((id) => this.#call(id, call)));
    return peers.filter((_, i) => statuses[i]?.type === "status" && isFull(statuses[i].watches));
  }
}
