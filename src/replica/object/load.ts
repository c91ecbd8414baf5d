/**
 * Measures the load of a replica, and decides whether it is _busy_. Edges then send their requests through batchers
 * (src/batcher).
 *
 * The decision depends on the _demand_: the calls that edges would make without batchers. The calls that arrive would
 * fall as soon as batchers are used, and turn them off again.
 */
import { isClientCommand } from "../../kv/command.ts";
import type { ClientBatch } from "../../protocol/client.ts";
import {
  averageMs,
  busyDemand,
  calmDemand,
  DemandMeter,
  type ReplicaLoad,
} from "../../protocol/load.ts";
import { RateMeter } from "../../protocol/rate-meter.ts";

/** The load since this instance has started. A busy object is never evicted. */
export class LoadMeter {
  readonly #calls = new RateMeter(averageMs);
  readonly #writes = new RateMeter(averageMs);
  readonly #directCalls = new RateMeter(averageMs);
  /** Idempotency keys are kept for a day, so a short burst hardly matters. */
  readonly #idempotentWrites = new RateMeter(60_000);
  readonly #demand = new DemandMeter();
  /** The time of the last call of each batcher, oldest first. */
  readonly #batchers = new Map<string, number>();
  #isBusy = false;

  /** Counts any call, also one of a peer. */
  noteCall(): void {
    this.#calls.add();
  }

  noteBatch({ requests, batcher }: ClientBatch): void {
    // An empty batch accompanies a request to another replica, and counts there.
    this.#demand.add(batcher === undefined ? Math.min(requests.length, 1) : requests.length);
    const writes = requests.filter(isClientCommand);
    this.#writes.add(writes.length);
    this.#idempotentWrites.add(
      writes.filter(({ idempotency }) => idempotency !== undefined).length,
    );
    if (batcher === undefined && requests.length > 0) this.#directCalls.add();
    if (batcher === undefined) return;
    this.#forgetIdleBatchers();
    this.#batchers.delete(batcher);
    this.#batchers.set(batcher, Date.now());
  }

  noteLeaderCheck(): void {
    this.#demand.add(1);
  }

  /** The field that tells an edge to use batchers; empty unless the replica is busy. */
  get signal(): { readonly demand?: number } {
    const demand = this.#demand.perSecond;
    this.#isBusy = demand >= (this.#isBusy ? calmDemand : busyDemand);
    return this.#isBusy ? { demand: Math.round(demand) } : {};
  }

  get report(): ReplicaLoad {
    this.#forgetIdleBatchers();
    return {
      callsPerSecond: Math.round(this.#calls.perSecond),
      requestsPerSecond: Math.round(this.#demand.average.perSecond),
      writesPerSecond: Math.round(this.#writes.perSecond),
      directCallsPerSecond: Math.round(this.#directCalls.perSecond),
      idempotentWritesPerSecond: Math.round(10 * this.#idempotentWrites.perSecond) / 10,
      batchers: [...this.#batchers.keys()],
    };
  }

  #forgetIdleBatchers(): void {
    for (const [name, atMs] of this.#batchers) {
      if (Math.abs(Date.now() - atMs) < averageMs) return;
      this.#batchers.delete(name);
    }
  }
}
