/** The kinds of traffic, and the check that the store holds exactly the writes that it has acknowledged. */
import { countHit } from "../../src/adapters/rate-limit/counter.ts";
import type { QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import type { World } from "./world.ts";
import { zipfKey } from "./zipf.ts";

export interface Operation {
  /** The key that the operation writes; null for a read. */
  readonly written: string | null;
  readonly isLinearizable: boolean;
  /** True for the get of a small value. */
  readonly isGet?: boolean;
  readonly send: (kv: QuorumKV) => Promise<unknown>;
}

/** The number of keys that exist before the traffic begins, and of the counters of rate limits. */
const keys = 1000;
const value = "x".repeat(100);
const anyKey = (draw: () => number): number => Math.floor(draw() * keys);

const put = (key: string): Operation => ({
  written: key,
  isLinearizable: true,
  send: (kv) => kv.put(key, value),
});

const get = (key: number, maxStaleness?: string): Operation => ({
  written: null,
  isLinearizable: maxStaleness === undefined,
  isGet: true,
  send: async (kv) => {
    const found = await (maxStaleness === undefined ? kv : kv.cached(maxStaleness)).get(`k${key}`);
    if (found !== value) throw new Error(`k${key} has the value ${found}`);
  },
});

/** The window outlasts every run, so that no counter expires before the check. */
const limit = (name: string): Operation => ({
  written: name,
  isLinearizable: true,
  send: (kv) => countHit(kv, { name, windowMs: 3_600_000 }, {}),
});

/** Returns the operation with the number `n`. `draw` returns a random number between 0 and 1. */
export type Load = (n: number, draw: () => number, perSecond: number) => Operation;

export const trafficLoads = {
  mixed: (n, draw) => (draw() < 0.1 ? put(`p${n}`) : get(anyKey(draw))),
  puts: (n) => put(`p${n}`),
  gets: (_, draw) => get(anyKey(draw)),
  limits: (_, draw) => limit(`r${anyKey(draw)}`),
  cached: (n, draw, perSecond) =>
    n % Math.ceil(perSecond) === 0 ? put(`k${zipfKey(draw())}`) : get(zipfKey(draw()), "1s"),
  "cached-gets": (_, draw) => get(zipfKey(draw()), "1s"),
} satisfies Record<string, Load>;

interface ListPage {
  readonly keys: readonly { readonly name: string; readonly version: number }[];
  readonly cursor: string | null;
}

/** Counts the writes of each key of a namespace by their outcome. The version of a key shows how many the store has applied. */
export class WriteLedger {
  readonly #writes = new Map<string, { certain: number; possible: number }>();
  readonly #namespace: string;

  constructor(namespace = "shop") {
    this.#namespace = namespace;
  }

  /** Creates the keys that the loads read. */
  async fill(kv: QuorumKV): Promise<void> {
    for (let first = 0; first < keys; first += 100) {
      const names = Array.from({ length: 100 }, (_, i) => `k${first + i}`);
      const txn = kv.txn();
      for (const name of names) txn.put(name, value);
      await txn.commit();
      for (const name of names) this.note(name, null);
    }
  }

  /** @param error is null for an acknowledged write. */
  note(key: string, error: QuorumKVError | null): void {
    const outcome = error?.outcome ?? "applied";
    const writes = this.#writes.get(key) ?? { certain: 0, possible: 0 };
    this.#writes.set(key, writes);
    if (outcome === "applied") writes.certain++;
    if (outcome !== "not_applied") writes.possible++;
  }

  /** Describes each key with a lost write, a write that was applied twice, or a stored `not_applied` one. */
  async findViolations(world: World, init?: RequestInit): Promise<string[]> {
    const versions = new Map<string, number>();
    // The lists of the client have no versions.
    for (let query: string | null = ""; query !== null;) {
      const path = `/v1/ns/${this.#namespace}/keys?limit=1000${query}`;
      const { text } = await world.succeed("enam", "GET", path, init);
      const page = JSON.parse(text) as ListPage;
      for (const { name, version } of page.keys) versions.set(name, version);
      query = page.cursor === null ? null : `&cursor=${encodeURIComponent(page.cursor)}`;
    }
    return [...this.#writes].flatMap(([key, { certain, possible }]) => {
      const version = versions.get(key) ?? 0;
      if (version >= certain && version <= possible) return [];
      return [`${key} was written ${version} times instead of ${certain} to ${possible}`];
    });
  }
}
