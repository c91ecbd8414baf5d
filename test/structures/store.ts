/** Clients of a simulated store, for the tests of collections and queues. */
import { AsyncLocalStorage } from "node:async_hooks";
import { QuorumKV, type QuorumKVOptions } from "../../src/client/index.ts";
import type { Region } from "../../src/base/regions.ts";
import { inWorld } from "../world/in-world.ts";
import type { World, WorldOptions } from "../world/world.ts";

/** Can delay, replace or lose a request or its response. */
export type Interceptor = (request: Sent, send: () => Promise<Response>) => Promise<Response>;

export interface Sent {
  readonly method: string;
  readonly path: string;
  readonly body: string;
}

export interface ClientOptions extends Partial<QuorumKVOptions> {
  readonly from?: Region;
  readonly intercept?: Interceptor;
}

const clockLead = new AsyncLocalStorage<number>();

/** Runs code whose `Date.now` is wrong by this much. The store's clocks stay right. */
export const withClockLead = <T>(ms: number, work: () => T): T => clockLead.run(ms, work);

export class Store {
  readonly world: World;
  /** The requests of all clients. */
  readonly requests: Sent[] = [];
  readonly kv: QuorumKV;

  constructor(world: World) {
    this.world = world;
    this.kv = this.open();
  }

  /** Returns a new client of the namespace `shop`. */
  open({ from = "enam", intercept, ...options }: ClientOptions = {}, Client = QuorumKV): QuorumKV {
    const fetch = (url: string, init: RequestInit = {}): Promise<Response> => {
      const { pathname, search } = new URL(url);
      const body = typeof init.body === "string" ? init.body : "";
      const request = { method: init.method ?? "GET", path: pathname + search, body };
      this.requests.push(request);
      const send = () =>
        withClockLead(0, () => this.world.fetch(from, request.method, request.path, init));
      return intercept ? intercept(request, send) : send();
    };
    // Clients with the same URL share their retry budget and sequence number.
    const url = `https://${crypto.randomUUID()}.example`;
    return new Client({ url, namespace: "shop", fetch, warn: () => {}, ...options });
  }

  /** Returns the number of requests that are sent while `work` runs. */
  async count(work: () => Promise<unknown>): Promise<number> {
    const before = this.requests.length;
    await work();
    return this.requests.length - before;
  }

  /** Stores one value under many keys, in few requests. */
  async putAll(keys: readonly string[], value: string | object): Promise<void> {
    for (let start = 0; start < keys.length; start += 128) {
      const txn = this.kv.txn();
      for (const key of keys.slice(start, start + 128)) txn.put(key, value);
      await txn.commit();
    }
  }

  async names(prefix: string): Promise<string[]> {
    return (await Array.fromAsync(this.kv.keys({ prefix: prefix || null }))).map(
      ({ name }) => name,
    );
  }
}

/** Runs a test in simulated time, in which replica 1 in `enam` leads, and a write takes 300 ms. */
export function withStore<T>(
  work: (store: Store) => Promise<T>,
  options: Partial<WorldOptions> = {},
): Promise<T> {
  return inWorld(options, async (world) => {
    const { now } = Date;
    Date.now = () => now() + (clockLead.getStore() ?? 0);
    performance.now = () => world.agenda.nowMs;
    try {
      return await work(new Store(world));
    } finally {
      Date.now = now;
      Reflect.deleteProperty(performance, "now");
    }
  });
}

/** Returns the code of the error with which a call fails. */
export const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "no error",
    (error: unknown) => (error as { code?: string }).code ?? String(error),
  );
