import { describe, expect, test, vi } from "vitest";
import {
  asMemcached,
  type FastifyStore,
  fastifyStore,
  type MemcachedClient,
  QuorumKVLimits,
  rateLimitBinding,
} from "../../src/adapters/rate-limit.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores, startMs } from "../edge/store-under-test.ts";

onRealStores();

const pass = (ms: number): void => void vi.setSystemTime(Date.now() + ms);

/** Sends 20 requests at once, and returns the number of those that are allowed. */
async function countAllowed(isAllowed: () => Promise<boolean>): Promise<number> {
  const allowed = await Promise.all(Array.from({ length: 20 }, isAllowed));
  return allowed.filter(Boolean).length;
}

describe("The store for rate limiters", () => {
  function open(windowMs = 60_000) {
    const client = new ClientUnderTest();
    const limits = new QuorumKVLimits(client.kv, "limits/");
    limits.init({ windowMs });
    return { client, limits };
  }

  test("lets 5 of 20 simultaneous requests pass a limit of 5", async () => {
    const { limits } = open();
    const isAllowed = async () => (await limits.increment("ann")).totalHits <= 5;
    expect(await countAllowed(isAllowed)).toBe(5);
    expect(await limits.increment("bob")).toMatchObject({ totalHits: 1 });
  });

  test("counts in windows that begin with the first request", async () => {
    const { limits } = open(1500);
    const resetTime = new Date(startMs + 1500);
    expect(await limits.increment("ann")).toEqual({ totalHits: 1, resetTime });
    pass(1400);
    expect(await limits.increment("ann")).toEqual({ totalHits: 2, resetTime });
    expect(await limits.get("ann")).toEqual({ totalHits: 2, resetTime });
    pass(100);
    expect(await limits.get("ann")).toBeUndefined();
    expect(await limits.increment("ann")).toEqual({
      totalHits: 1,
      resetTime: new Date(startMs + 3000),
    });
  });

  test("rounds the shortest windows up to a second", async () => {
    const { limits } = open(100);
    expect((await limits.increment("ann")).resetTime).toEqual(new Date(startMs + 1000));
  });

  test("counts a request once if its response is lost", async () => {
    const { client, limits } = open();
    await limits.increment("ann");
    client.faults.push("loseResponse");
    const counted = limits.increment("ann");
    // Two calls that begin together can reach the store in either order.
    while (client.faults.length > 0 || (await limits.get("ann"))?.totalHits === 1)
      await new Promise((resolve) => setTimeout(resolve, 1));
    // The retry comes after this one.
    await limits.increment("ann");
    const resetTime = new Date(startMs + 60_000);
    expect(await counted).toEqual({ totalHits: 2, resetTime });
    expect(await limits.increment("ann")).toEqual({ totalHits: 4, resetTime });
  });

  test("takes requests back, but not below zero or after the window", async () => {
    const { limits } = open();
    await limits.increment("ann");
    await limits.increment("ann");
    await limits.decrement("ann");
    expect(await limits.get("ann")).toMatchObject({ totalHits: 1 });
    for (let i = 0; i < 2; i++) await limits.decrement("ann");
    expect(await limits.get("ann")).toMatchObject({ totalHits: 0 });
    pass(60_000);
    await limits.decrement("ann");
    expect(await limits.get("ann")).toBeUndefined();
  });

  test("resets one key", async () => {
    const { limits } = open();
    await limits.increment("ann");
    await limits.increment("bob");
    await limits.resetKey("ann");
    expect(await limits.get("ann")).toBeUndefined();
    expect(await limits.get("bob")).toMatchObject({ totalHits: 1 });
  });

  test("counts keys that are too long, which could otherwise pass limiters that ignore errors", async () => {
    const { limits } = open();
    const key = "x".repeat(10_000);
    await limits.increment(key);
    expect(await limits.increment(key)).toMatchObject({ totalHits: 2 });
    expect(await limits.increment(`${key}y`)).toMatchObject({ totalHits: 1 });
  });

  test("refuses a second window, but not a second limiter with the same one", () => {
    const { limits } = open(86_400_000);
    limits.init({ windowMs: 86_400_000 });
    expect(() => limits.init({ windowMs: 10_000 })).toThrow(
      "limiters with windows of 86400000 and 10000 ms share one store",
    );
  });

  test.each([
    ["own/", { windowMs: 10_000, limit: 5 }, 1],
    ["own/", { windowMs: 60_000, limit: 9 }, 2],
  ])("with the prefix %j, a second store with %j counts to %i", async (prefix, options, hits) => {
    const { kv } = new ClientUnderTest();
    const [first, second] = [new QuorumKVLimits(kv, prefix), new QuorumKVLimits(kv, prefix)];
    first.init({ windowMs: 60_000, limit: 5 });
    second.init(options);
    await first.increment("ann");
    expect(await kv.get(`${prefix}ann`)).toBe("1");
    const resetTime = new Date(startMs + options.windowMs);
    expect(await second.increment("ann")).toEqual({ totalHits: hits, resetTime });
  });

  test("counts in a window beyond the store's longest TTL", async () => {
    const { limits } = open(Number.MAX_SAFE_INTEGER);
    await limits.increment("ann");
    expect(await limits.increment("ann")).toEqual({ totalHits: 2, resetTime: new Date(8.64e15) });
  });

  test("leaves errors to the limiter", async () => {
    const client = new ClientUnderTest({ retryMs: 0 });
    client.faults.push("loseRequest");
    const counted = new QuorumKVLimits(client.kv, "limits/").increment("ann");
    await expect(counted).rejects.toMatchObject({ code: "connection_failed" });
  });
});

describe("The rate limiting binding", () => {
  test("lets 5 of 20 simultaneous calls pass a limit of 5, in each period", async () => {
    const binding: RateLimit = rateLimitBinding(new ClientUnderTest().kv, {
      limit: 5,
      period: 10,
      prefix: "limits/",
    });
    const isAllowed = async () => (await binding.limit({ key: "ann" })).success;
    expect(await countAllowed(isAllowed)).toBe(5);
    expect(await binding.limit({ key: "bob" })).toEqual({ success: true });
    pass(9_999);
    expect(await countAllowed(isAllowed)).toBe(0);
    pass(1);
    expect(await countAllowed(isAllowed)).toBe(5);
  });

  test("allows calls while the counter is below the limit, even if delta passes it", async () => {
    const binding = rateLimitBinding(new ClientUnderTest().kv, {
      limit: 5,
      period: 10,
      prefix: "limits/",
    });
    const allows = async (delta: number) => (await binding.limit({ key: "ann", delta })).success;
    expect([await allows(4), await allows(3), await allows(1)]).toEqual([true, true, false]);
    await expect(binding.limit({ key: "ann", delta: -4 })).rejects.toThrow(
      "delta must be positive",
    );
  });

  test("counts separately for each limit and prefix", async () => {
    const { kv } = new ClientUnderTest();
    const all = [
      rateLimitBinding(kv, { limit: 1, period: 10, prefix: "limits/" }),
      rateLimitBinding(kv, { limit: 1, period: 60, prefix: "limits/" }),
      rateLimitBinding(kv, { limit: 2, period: 10, prefix: "limits/" }),
      rateLimitBinding(kv, { limit: 1, period: 10, prefix: "sign-in/" }),
    ];
    const results = await Promise.all(all.map((binding) => binding.limit({ key: "ann" })));
    expect(results.map(({ success }) => success)).toEqual([true, true, true, true]);
    expect(await all[0]!.limit({ key: "ann" })).toEqual({ success: false });
  });

  test("allows nothing with the limit 0", async () => {
    const binding = rateLimitBinding(new ClientUnderTest().kv, {
      limit: 0,
      period: 10,
      prefix: "limits/",
    });
    expect(await binding.limit({ key: "ann" })).toEqual({ success: false });
  });

  test.each([
    { limit: Number.NaN, period: 60 },
    { limit: 5 },
    { period: 60 },
    { limit: 5, period: 0 },
  ])("refuses %j, which would allow or refuse everything", (settings) => {
    const { kv } = new ClientUnderTest();
    expect(() => rateLimitBinding(kv, settings as never)).toThrow("limit must be a whole number");
  });

  test("leaves errors to the caller", async () => {
    const client = new ClientUnderTest({ retryMs: 0 });
    client.faults.push("loseRequest");
    const binding = rateLimitBinding(client.kv, { limit: 5, period: 10, prefix: "limits/" });
    await expect(binding.limit({ key: "a" })).rejects.toMatchObject({ code: "connection_failed" });
  });
});

describe("The store for @fastify/rate-limit", () => {
  const count = (store: FastifyStore, key: string, timeWindow = 60_000) =>
    new Promise<{ readonly current: number; readonly ttl: number }>((resolve, reject) => {
      const callback: Parameters<FastifyStore["incr"]>[1] = (error, result) =>
        error === null ? resolve(result!) : reject(error);
      store.incr(key, callback, timeWindow);
    });

  test("counts exactly, in windows that begin with the first request", async () => {
    const store = new (fastifyStore(new ClientUnderTest().kv, "limits/"))({});
    expect(await countAllowed(async () => (await count(store, "ann")).current <= 5)).toBe(5);
    pass(59_000);
    expect(await count(store, "ann")).toEqual({ current: 21, ttl: 1000 });
    pass(1000);
    expect(await count(store, "ann", 5000)).toEqual({ current: 1, ttl: 5000 });
  });

  test("counts alone for a route with its own options", async () => {
    const store = new (fastifyStore(new ClientUnderTest().kv, "limits/"))({});
    const child = store.child({ routeInfo: { method: "GET", url: "/orders" } });
    await count(store, "ann");
    expect(await count(child, "ann")).toMatchObject({ current: 1 });
    expect(await count(store, "ann")).toMatchObject({ current: 2 });
  });

  test("counts alone for each limiter without a route, and together with the same one of other servers", async () => {
    const client = new ClientUnderTest();
    const startServer = () => {
      const store = new (fastifyStore(client.kv.namespace(client.store.namespace), "limits/"))({});
      return [100, 3, 3].map((max) => store.child({ max, timeWindow: 60_000, routeInfo: {} }));
    };
    const counts: number[] = [];
    for (const limiter of [...startServer(), ...startServer()]) {
      counts.push((await count(limiter, "ann")).current);
    }
    expect(counts).toEqual([1, 1, 1, 2, 2, 2]);
    // The key of earlier releases.
    expect(await client.kv.get("limits/ /ann")).toBe("2");
  });

  test("counts together for limiters that are created for each request", async () => {
    const store = new (fastifyStore(new ClientUnderTest().kv, "limits/"))({});
    const request = () => count(store.child({ max: 3, routeInfo: {} }), "ann");
    await request();
    expect(await request()).toMatchObject({ current: 2 });
  });

  test("counts alone for alike limiters with stores of their own, in whichever order they are created", async () => {
    const { kv } = new ClientUnderTest();
    const startServer = (...prefixes: string[]) => {
      const plugin = new (fastifyStore(kv, "limits/"))({});
      return prefixes.map((prefix) =>
        plugin.child({ max: 3, routeInfo: {}, store: fastifyStore(kv, prefix) }),
      );
    };
    const [signIn] = startServer("sign-in/", "search/");
    const [otherSearch, otherSignIn] = startServer("search/", "sign-in/");
    await count(signIn!, "ann");
    expect(await count(otherSearch!, "ann")).toMatchObject({ current: 1 });
    expect(await count(otherSignIn!, "ann")).toMatchObject({ current: 2 });
  });

  test("counts alone for each registration with another rule", async () => {
    const Store = fastifyStore(new ClientUnderTest().kv, "limits/");
    await count(new Store({ max: 100, timeWindow: 60_000 }), "ann");
    expect(await count(new Store({ max: 3, timeWindow: 60_000 }), "ann")).toMatchObject({
      current: 1,
    });
  });

  test("passes on errors", async () => {
    const client = new ClientUnderTest({ retryMs: 0 });
    const Store = fastifyStore(client.kv, "limits/");
    client.faults.push("loseRequest");
    await expect(count(new Store({}), "a")).rejects.toMatchObject({ code: "connection_failed" });
  });
});

describe("The client for RateLimiterMemcache", () => {
  type Call = (
    client: MemcachedClient,
    callback: (error: unknown, result?: unknown) => void,
  ) => void;

  const ask = (client: MemcachedClient, call: Call): Promise<unknown> =>
    new Promise((resolve, reject) => {
      call(client, (error, result) => (error === undefined ? resolve(result) : reject(error)));
    });

  test("creates a counter once, and then adds to it", async () => {
    const client = asMemcached(new ClientUnderTest().kv, "limits/");
    const add: Call = (each, callback) => each.add("ann", 1, 10, callback);
    const incr: Call = (each, callback) => each.incr("ann", 2, callback);
    expect(await ask(client, incr)).toBe(false);
    expect(await countAllowed(async () => (await ask(client, add)) === true)).toBe(1);
    expect(await ask(client, incr)).toBe(3);
    expect(await ask(client, (each, callback) => each.get("ann", callback))).toBe(3);
    pass(10_000);
    expect(await ask(client, incr)).toBe(false);
    expect(await ask(client, (each, callback) => each.get("ann", callback))).toBe(false);
  });

  test("replaces and deletes counters, and passes on errors", async () => {
    const under = new ClientUnderTest({ retryMs: 0 });
    const client = asMemcached(under.kv, "limits/");
    const del: Call = (each, callback) => each.del("ann", callback);
    expect(await ask(client, (each, callback) => each.set("ann", 7, 0, callback))).toBe(true);
    expect(await under.kv.entry("limits/ann")).toMatchObject({ value: "7", expires: null });
    expect([await ask(client, del), await ask(client, del)]).toEqual([true, false]);
    under.faults.push("loseRequest");
    await expect(ask(client, del)).rejects.toMatchObject({ code: "connection_failed" });
  });
});
