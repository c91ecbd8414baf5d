import { QuorumKV } from "../../src/client/index.ts";
import { createApp } from "../../src/edge/app.ts";
import type { Region } from "../../src/base/regions.ts";
import type { Code } from "../../test/fixtures/recorded-code.ts";
import { countsOfAll, dollarsOf } from "../../test/world/bill.ts";
import { difference } from "../../test/world/counts.ts";
import { World, type OtherWorker } from "../../test/world/world.ts";
import { plainWorker } from "../scattered/plain-object.ts";
import { type Call, countSequential, recordCalls } from "./calls.ts";
import { type Case, users } from "./cases.ts";

/** The region of the leader and of the plain object. */
const home: Region = "enam";
const regions: readonly Region[] = [home, "wnam", "weur"];
const rootToken = "r".repeat(40);
const setupIsolate = -1;

/** After this time, the namespace sleeps, and all objects are evicted. */
const idleMs = 70_000;

/** A request that wakes its namespace also pays for the heartbeats until the namespace sleeps again. */
const billedAfterMs = 4000;

/** Without `objectClass`, the simulation uses the store's replicas and batchers. */
const storeWorker = { fetch: createApp().fetch } as unknown as OtherWorker;

const workerOf = (code: Code): OtherWorker =>
  ({ fetch: code.default.fetch, objectClass: code.Replica }) as unknown as OtherWorker;

/** One measured request. */
export interface Sample {
  readonly ms: number;
  readonly sequentialCalls: number;
  /** The price of a million such requests. */
  readonly dollars: number;
  /** The Worker's calls, with times from the start of the request. */
  readonly calls: readonly Call[];
}

/** A simulated store for one case, which sends each request from a new isolate. */
export class Trial {
  readonly world: World;
  readonly #case: Case;
  readonly #calls: Call[] = [];
  #token = rootToken;
  #requests = 0;

  constructor(given: Case, seed: number, released?: Code) {
    this.#case = given;
    const BATCHERS = given.store === "batchers" ? "on" : "auto";
    const vars = {
      SLEEP_AFTER_MS: "1000",
      KV_ROOT_TOKEN: rootToken,
      BATCHERS,
      ...(given.store === "auto regions" && { REGIONS: "auto" }),
    };
    const store = released === undefined ? storeWorker : workerOf(released);
    const base = given.store === "plain" ? plainWorker : store;
    const worker = { ...base, fetch: recordCalls(base.fetch, this.#calls) };
    this.world = new World({ seed, regions, worker, vars });
  }

  /** Creates the namespace, its data and the token. */
  async prepare(): Promise<void> {
    const { store, isScoped } = this.#case;
    const fetch = this.#fetchOf(home, setupIsolate);
    const kv = new QuorumKV({ fetch }, { namespace: "shop", warn() {} });
    if (store !== "plain") {
      // Only regions that differ from the default count as chosen.
      const chosen = { regions: [home, ...regions.slice(1).toReversed()] };
      await this.#manage("PUT", "/v1/ns/shop", store === "chosen regions" ? chosen : undefined);
      // Each deletion raises the sequence number by a whole dedup window, as the writes of a namespace in real use do.
      for (let deletions = 0; deletions < 3; deletions++) {
        await this.#manage("DELETE", "/v1/ns/shop?confirm=shop");
        await this.#manage("PUT", "/v1/ns/shop");
      }
      await users(kv).insert("x", { email: "x", visits: 0 });
    }
    await kv.put("n", "0");
    if (!isScoped) return;
    const scope = { namespaces: ["*"], prefixes: [""], can: ["read", "write"], ttl: "1d" };
    const { text } = await this.#manage("POST", "/v1/tokens", scope);
    this.#token = (JSON.parse(text) as { token: string }).token;
  }

  /** Waits until the namespace sleeps, and sends the request of the case from a new isolate. */
  async sample(from: Region): Promise<Sample> {
    const { world } = this;
    const number = ++this.#requests;
    const namespace = this.#case.store === "missing" ? `tenant-${number}` : "shop";
    const fetch = this.#fetchOf(from, number);
    const kv = new QuorumKV({ fetch }, { namespace, warn() {} });
    const post = async (path: string): Promise<void> => {
      const response = await fetch(`/v1/ns/${namespace}${path}`, { method: "POST" });
      if (!response.ok) throw new Error(await response.text());
    };
    await world.pause(idleMs);
    if (this.#case.isLater) {
      await this.#case.send({ kv, number, post });
      await world.pause(1000);
    }
    this.#calls.length = 0;
    const [before, startMs] = [countsOfAll(world), Date.now()];
    await this.#case.send({ kv, number, post });
    const ms = Date.now() - startMs;
    await world.pause(billedAfterMs);
    const calls = this.#calls.map((call) => ({
      ...call,
      startMs: call.startMs - startMs,
      endMs: call.endMs - startMs,
    }));
    const dollars = dollarsOf(difference(countsOfAll(world), before));
    return { ms, sequentialCalls: countSequential(calls, ms), dollars, calls };
  }

  #manage(method: string, path: string, body?: object): Promise<{ readonly text: string }> {
    const headers = { Authorization: `Bearer ${rootToken}` };
    const init = { headers, isolate: setupIsolate, ...(body && { body: JSON.stringify(body) }) };
    return this.world.succeed(home, method, path, init);
  }

  #fetchOf(from: Region, isolate: number): (url: string, init?: RequestInit) => Promise<Response> {
    return (url, init = {}) => {
      const headers = new Headers(init.headers);
      headers.set("Authorization", `Bearer ${this.#token}`);
      const path = url.slice(url.indexOf("/v1/"));
      return this.world.fetch(from, "", path, { ...init, headers, isolate, signal: null });
    };
  }
}
