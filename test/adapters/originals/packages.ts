/** Compares adapters with the memory stores of packages that this repository does not depend on. */
import { describe, expect, test, vi } from "vitest";
import KeyvQuorumKV from "../../../src/adapters/keyv.ts";
import { QuorumKVEvents } from "../../../src/adapters/mcp.ts";
import { asMemcached, fastifyStore, QuorumKVLimits } from "../../../src/adapters/rate-limit.ts";
import { ClientUnderTest } from "../../client/client-under-test.ts";
import { onRealStores } from "../../edge/store-under-test.ts";
import { passTime } from "./clock.ts";
import { differences, keys, type Step } from "./compare.ts";
import { keyvStep } from "./keyv-calls.ts";

/** Imports a package. Its types are not installed. */
type Load = (name: string) => Promise<any>;

/** `ADAPTER_CALLS` makes the runs longer. */
const run = { seed: 1, calls: Number(process.env["ADAPTER_CALLS"] ?? 120), beforeCall: passTime };

const limitKeys = ["ann", "ann", "ann", "", undefined, 7, keys[4], keys[7]];

const storeStep: Step<QuorumKVLimits> = async (store, pick) => {
  const key = pick(limitKeys) as string;
  const method = pick(["increment", "increment", "refund", "get", "resetKey", "resetAll"]);
  if (method === "resetAll") return pick([true, false, false]) && store.resetAll();
  if (method === "resetKey") return store.resetKey(key);
  if (method === "get") {
    const state = await store.get(key);
    // The memory store of hono-rate-limiter also returns windows that have ended.
    return state && state.resetTime.getTime() > Date.now() ? state : undefined;
  }
  const state = { ...(await store.increment(key)) };
  if (method === "refund") for (let i = pick([1, 2]); i > 0; i--) await store.decrement(key);
  return state;
};

async function startFastify(load: Load, options: object): Promise<any> {
  const app = (await load("fastify")).default();
  const plugin = (await load("@fastify/rate-limit")).default;
  const keyGenerator = (request: any): unknown => request.headers.client;
  const ok = async (): Promise<string> => "ok";
  const limit = { max: 2, timeWindow: 5000 };
  await app.register(async (scope: any) => {
    await scope.register(plugin, { ...limit, keyGenerator, ...options, max: 1 });
    scope.get("/scope", ok);
  });
  await app.register(async (scope: any) => {
    await scope.register(plugin, { ...limit, keyGenerator, ...options });
    const route = (url: string, rateLimit: unknown, more = {}): void =>
      scope.get(url, { config: { rateLimit }, ...more }, ok);
    scope.get("/global", ok);
    route("/own", { max: 1, timeWindow: "1 minute", ban: 2 });
    route("/own", { max: 1 }, { constraints: { version: "2.0.0" } });
    route("/functions", { max: async () => 1, timeWindow: async () => 3000 });
    route("/endless", { max: 1, timeWindow: "20 years" });
    route("/group", { groupId: "mail", allowList: ["bobmail"], continueExceeding: true });
    route("/hook1", false, { preHandler: scope.rateLimit({ max: 1 }) });
    route("/hook2", false, { preHandler: scope.rateLimit({ max: 1 }) });
    route("/hook3", false, { preHandler: scope.rateLimit({ max: 3, timeWindow: 60_000 }) });
    const check = scope.createRateLimit({ max: 1 });
    scope.get("/manual", { config: { rateLimit: false } }, (request: any) =>
      check(request, JSON.parse(request.headers.options)),
    );
  });
  return app;
}

const fastifyStep: Step<any> = async (app, pick) => {
  const routes = ["scope", "global", "own", "functions", "group", "hook1", "hook2", "hook3"];
  const url = `/${pick([...routes, "endless", "manual", "manual"])}`;
  const headers = {
    ...pick([{ client: "ann" }, { client: "ann" }, { client: "bob" }, {}]),
    ...(url === "/own" && pick([{}, { "accept-version": "2.0.0" }])),
    options: JSON.stringify(pick([{}, {}, { increment: false }, { refund: true }])),
  };
  const response = await app.inject({ url, headers });
  if (response.statusCode >= 404 && response.statusCode !== 429) throw new Error(response.body);
  const { "x-ratelimit-remaining": remaining, "x-ratelimit-reset": reset } = response.headers;
  // An endless window has no end in the store.
  return [response.statusCode, remaining, url !== "/endless" && [reset, response.body]];
};

/** -1 stands for no expiry. */
const hasExpired = ({ msBeforeNext }: any): boolean => msBeforeNext <= 0 && msBeforeNext !== -1;

const flexibleStep: Step<any> = async (limiter, pick) => {
  const key = pick(limitKeys);
  const points = pick([1, 1, 2]);
  const calls = {
    consume: () => limiter.consume(key, points, pick([{}, { customDuration: 9 }])),
    penalty: () => limiter.penalty(key, points),
    reward: () => limiter.reward(key, points),
    block: () => limiter.block(key, pick([0, 4])),
    set: () => limiter.set(key, points, pick([0, 4])),
    get: () => limiter.get(key),
    delete: async () => void (await limiter.delete(key)),
  };
  const method = pick(["consume", "consume", ...(Object.keys(calls) as (keyof typeof calls)[])]);
  const [isAllowed, state] = await calls[method]().then(
    (result: unknown) => [true, result],
    (refusal: unknown) => (refusal instanceof Error ? Promise.reject(refusal) : [false, refusal]),
  );
  // RateLimiterMemcache returns null for 0 points, and RateLimiterMemory returns records that have expired.
  const isEmpty = method === "get" && (!state?.consumedPoints || hasExpired(state));
  return isEmpty ? null : [isAllowed, state?.consumedPoints, state?.msBeforeNext];
};

interface EventLog {
  readonly store: QuorumKVEvents;
  readonly ids: string[];
}

const eventStep: Step<EventLog> = async ({ store, ids }, pick, index) => {
  if (ids.length === 0 || pick([true, true, false])) {
    const message = pick([{ method: "progress" }, { method: "log" }, { result: {} }]);
    return ids.push(await store.storeEvent(pick(["1", "2", "a/b"]), { ...message, id: index }));
  }
  const sent: unknown[] = [];
  const send = async (id: string, message: object) => void sent.push([ids.indexOf(id), message]);
  const from = pick([1, 2, 5, 20, 1000]);
  return [await store.replayEventsAfter(ids.at(-from) ?? "unknown", { send }), sent];
};

export function compareWithPackages(load: Load): void {
  describe("the results of the package's own memory store", () => {
    onRealStores();

    test.each([{}, { namespace: "pages", ttl: 5000 }])("Keyv 5 with %j", async (options) => {
      const { Keyv } = await load("keyv5");
      const store = new KeyvQuorumKV({ client: new ClientUnderTest().kv, all: true });
      const [original, adapter] = [new Keyv(options), new Keyv({ ...options, store })];
      expect(await differences(keyvStep, original, adapter, run)).toEqual([]);
    });

    test.each(["express-rate-limit", "hono-rate-limiter"])("%s", async (name) => {
      const original = new (await load(name)).MemoryStore();
      const adapter = new QuorumKVLimits(new ClientUnderTest().kv, "limits/");
      for (const store of [original, adapter]) store.init({ windowMs: 5000 });
      // Its timer runs by the real clock.
      clearInterval(original.interval);
      expect(await differences(storeStep, original, adapter, run)).toEqual([]);
    });

    test.each([{}, { continueExceeding: true }])("@fastify/rate-limit with %j", async (options) => {
      const store = fastifyStore(new ClientUnderTest().kv, "limits/");
      const original = await startFastify(load, options);
      const adapter = await startFastify(load, { ...options, store });
      expect(await differences(fastifyStep, original, adapter, run)).toEqual([]);
    });

    test.each([{ duration: 5 }, { duration: 0 }, { duration: 5, blockDuration: 8 }])(
      "rate-limiter-flexible with %j",
      async (durations) => {
        const { RateLimiterMemcache, RateLimiterMemory } = (await load("rate-limiter-flexible"))
          .default;
        const options = { points: 2, ...durations };
        const storeClient = asMemcached(new ClientUnderTest().kv, "limits/");
        const original = new RateLimiterMemory(options);
        const adapter = new RateLimiterMemcache({ ...options, storeClient });
        // The timers of the original would delete its records by the real clock.
        vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"], now: Date.now() });
        expect(await differences(flexibleStep, original, adapter, run)).toEqual([]);
      },
    );

    test("@modelcontextprotocol/sdk", async () => {
      const path = "@modelcontextprotocol/sdk/examples/shared/inMemoryEventStore.js";
      const original = { store: new (await load(path)).InMemoryEventStore(), ids: [] };
      const store = new QuorumKVEvents(new ClientUnderTest({ warn: () => {} }).kv, {
        prefix: "mcp/",
      });
      expect(await differences(eventStep, original, { store, ids: [] }, run)).toEqual([]);
      store.close();
    });
  });
}
