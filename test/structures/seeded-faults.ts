/** The faults of the seeded test: lost messages, killed leaders, and changes that the store has dropped. */
import type { QuorumKV } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import type { Random } from "../../src/raft/random.ts";
import type { Interceptor, Store } from "./store.ts";

export class Faults {
  /** While this is false, no message is lost. */
  isOn = true;
  readonly #store: Store;
  readonly #random: Random;
  readonly #note: (event: string) => void;
  /** Each function breaks an open watch. */
  readonly #watches = new Set<() => void>();
  #refusesWatches = false;

  /** @param note counts an event. */
  constructor(store: Store, random: Random, note: (event: string) => void) {
    this.#store = store;
    this.#random = random;
    this.#note = note;
  }

  /** Returns a client with the production timeout, whose connection is unreliable. */
  open(role: string, from: Region): QuorumKV {
    const intercept: Interceptor = async ({ method, path }, send) => {
      if (path.includes("/watch")) return this.#watch(role, send);
      const luck = this.isOn ? this.#random.between(0, 99) : 99;
      if (luck === 0) throw this.#lose("lost request");
      const response = await send();
      if (luck > 4) return response;
      // A response that outlasts the timeout leaves the outcome unknown. The client retries after the other losses.
      if (luck < 3) await this.#store.world.pause(2500);
      throw this.#lose(method === "GET" ? "lost response to a read" : "lost response to a write");
    };
    return this.#store.open({ from, timeout: "2s", intercept });
  }

  #lose(event: string): Error {
    this.#note(event);
    return new TypeError("fetch failed");
  }

  async #watch(role: string, send: () => Promise<Response>): Promise<Response> {
    const response = this.#refusesWatches ? null : await send();
    if (response === null || this.#refusesWatches) {
      await response?.body?.cancel();
      throw new TypeError("fetch failed");
    }
    if (response.status === 410) this.#note(`compacted for a ${role}`);
    if (!response.ok) return response;
    const connection = new TransformStream<Uint8Array, Uint8Array>({
      start: (stream) => void this.#watches.add(() => stream.error(new TypeError("terminated"))),
      transform: (bytes, stream) => {
        // The changes before the gap come first.
        if (Buffer.from(bytes).includes('"type":"compacted"'))
          this.#note(`compacted for a ${role}`);
        stream.enqueue(bytes);
      },
    });
    return new Response(response.body!.pipeThrough(connection), response);
  }

  /** Lets the leader crash or hang for longer than an election takes. */
  async killLeader(): Promise<void> {
    const { world } = this.#store;
    for (const id of ["1", "2", "3"]) {
      const status = await world.describe(world.replica(id));
      if (status.type !== "status" || status.role !== "leader") continue;
      const fate = this.#random.between(0, 1) === 0 ? "dead" : "silent";
      this.#note("killed leader");
      world.strike(id, fate);
      await world.pause(this.#random.between(4000, 6000));
      world.strike(id, null);
      return;
    }
  }

  /**
   * Disconnects all watches while `meanwhile` runs, and makes the store drop changes that they have missed. Replicas do
   * not store the changes of a log entry above 512 KiB, and a deployment empties their memory.
   */
  async compact(meanwhile: () => Promise<void>): Promise<void> {
    const { kv, world } = this.#store;
    this.#refusesWatches = true;
    for (const disconnect of this.#watches) disconnect();
    this.#watches.clear();
    for (let n = 0; n < 3; n++) {
      const txn = kv.txn();
      for (let i = 0; i < 100; i++) txn.put(`~/${n}/${i}`.padEnd(2000, "x"), "");
      await txn.commit();
    }
    await kv.deletePrefix("~/");
    await meanwhile();
    await world.pause(1000);
    world.deploy();
    this.#refusesWatches = false;
  }
}
