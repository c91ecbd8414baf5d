/** The consistency levels that cached clients and their adapters request, and the cache status of results. */
import { Keyv } from "keyv";
import { createStorage } from "unstorage";
import { beforeEach, describe, expect, test } from "vitest";
import { quorumkvStorage } from "../../src/adapters/better-auth.ts";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { QuorumKVEvents } from "../../src/adapters/mcp.ts";
import { asMemcached, QuorumKVLimits } from "../../src/adapters/rate-limit.ts";
import { asRedis } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { maxStalenessMs, minStalenessMs } from "../../src/protocol/limits.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

let client: ClientUnderTest;
let kv: QuorumKV;
/** Replace the header KV-Cache of the next responses, in order. */
let statuses: string[];

beforeEach(async () => {
  client = new ClientUnderTest();
  statuses = [];
  const fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    const received = await client.fetch(url, init);
    const response = new Response(received.body, received);
    const status = statuses.shift();
    if (status !== undefined) response.headers.set("KV-Cache", status);
    return response;
  };
  kv = new QuorumKV("http://store.test", { namespace: client.store.namespace, fetch });
  await kv.put("a", "1");
});

/** Returns the distinct consistency levels of the requests that `work` sends, each with its bound. */
async function levelsOf(work: () => Promise<unknown>): Promise<string[]> {
  client.requests.length = 0;
  await work();
  const levels = client.requests.map(({ url }) => {
    const query = new URL(url).searchParams;
    return `${query.get("consistency") ?? "linearizable"} ${query.get("max_staleness") ?? ""}`.trim();
  });
  return [...new Set(levels)];
}

async function collect(items: AsyncIterable<unknown>): Promise<unknown[]> {
  const all: unknown[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const manyKeys = Array.from({ length: 130 }, (_, i) => `key ${i}`);

type Use = (kv: QuorumKV) => Promise<unknown>;

describe("A cached client", () => {
  test.each<[string, Use, string]>([
    ["get", (c) => c.get("a"), "bounded 1s"],
    ["get with a type", (c) => c.get("a", "json"), "bounded 1s"],
    ["get of many keys", (c) => c.get(manyKeys), "bounded 1s"],
    ["getWithMetadata", (c) => c.getWithMetadata("a"), "bounded 1s"],
    ["entry", (c) => c.entry("a"), "bounded 1s"],
    ["has", (c) => c.has("a"), "bounded 1s"],
    ["list", (c) => c.list({ values: true }), "bounded 1s"],
    ["keys", (c) => collect(c.keys()), "bounded 1s"],
    ["entries", (c) => collect(c.entries()), "bounded 1s"],
    ["another namespace", (c) => c.namespace(client.store.namespace).get("a"), "bounded 1s"],
    ["another bound", (c) => c.get("a", { maxStaleness: 5 }), "bounded 5"],
    ["a second cached()", (c) => c.cached("2m").get("a"), "bounded 2m"],
    ["bounded without a bound", (c) => c.get("a", { consistency: "bounded" }), "bounded 1s"],
    ["another level", (c) => c.list({ consistency: "any" }), "any"],
    ["has with a level", (c) => c.has("a", { consistency: "linearizable" }), "linearizable"],
    ["a revision", (c) => c.get("a", { revision: 1 }), "linearizable"],
    ["update", (c) => c.update("a", (old) => `${old}!`), "linearizable"],
    ["a transaction", (c) => c.txn().get("a").commit(), "linearizable"],
    ["a lock", async (c) => (await c.lock("l")).release(), "linearizable"],
    ["a watch", (c) => firstEvent(c), "linearizable"],
    ["uncached()", (c) => c.cached(2).uncached().get("a"), "linearizable"],
    ["session()", (c) => c.session().get("a"), "session"],
    ["the original client", () => kv.get("a"), "linearizable"],
  ])("requests the right level for %s", async (_, use, level) => {
    const cached = kv.cached("1s");
    expect(await levelsOf(() => use(cached))).toEqual([level]);
  });

  async function firstEvent(cached: QuorumKV): Promise<void> {
    const events = cached.watch({ key: "b" });
    await cached.put("b", "1");
    await events.next();
    await events.return();
  }

  test("of a session reads with the bound, and advances the session's bookmark", async () => {
    const session = kv.session();
    const cached = session.cached(1);
    const { revision } = await cached.put("a", "2");
    expect(session.bookmark).toContain(`.${revision}.`);
    expect(await levelsOf(() => cached.get("a"))).toEqual(["bounded 1"]);
    expect(await levelsOf(() => cached.uncached().get("a"))).toEqual(["session"]);
  });

  test("passes its writes on to a new session", async () => {
    const cached = kv.cached(1);
    const { revision } = await cached.put("a", "2");
    expect(cached.session().bookmark).toContain(`.${revision}.`);
  });

  test("checks for a key with a get, which the edge can cache", async () => {
    await kv.put("ab", "");
    const cached = kv.cached(1);
    expect(await Promise.all(["ab", "b", "a"].map((key) => cached.has(key)))).toEqual([
      true,
      false,
      true,
    ]);
    expect(client.requests.at(-1)!.url).toContain("/keys/a?");
  });

  test.each([`${minStalenessMs}ms`, minStalenessMs / 1000, maxStalenessMs / 1000, "1h"])(
    "accepts the bound %j, as the store does",
    async (bound) => {
      expect(await kv.cached(bound).get("a")).toBe("1");
    },
  );

  test.each([
    `${minStalenessMs - 1}ms`,
    `${maxStalenessMs + 1}ms`,
    0,
    -1,
    NaN,
    "soon",
    "",
    undefined,
    null,
  ])("rejects the bound %j at once", (bound) => {
    expect(() => kv.cached(bound as string)).toThrow(
      `maxStaleness must be from 100ms to 1h, in seconds or with a unit, not "${bound}"`,
    );
  });

  test.each<[number | string | undefined, string | null]>([
    [undefined, null],
    [5, "stale-if-error=5"],
    ["1h", "stale-if-error=3600"],
    ["5500ms", "stale-if-error=5.5"],
    ["any", "stale-if-error=any"],
  ])("sends the second bound %j with each request of a read", async (staleIfError, header) => {
    client.requests.length = 0;
    const cached = kv.cached("5s", { staleIfError });
    await Promise.all([cached.get("a"), cached.get(manyKeys), cached.list(), cached.count()]);
    const sent = client.requests.map(({ headers }) => new Headers(headers).get("Cache-Control"));
    expect(new Set(sent)).toEqual(new Set([header]));
  });

  test.each(["4s", "61m", "always", Infinity, null])("rejects the second bound %j", (bound) => {
    expect(() => kv.cached("5s", { staleIfError: bound as string })).toThrow(
      `staleIfError must be "any", or from 5s to 1h, in seconds or with a unit, not "${bound}"`,
    );
  });

  test("rejects an unknown option", () => {
    expect(() => kv.cached("5s", { staleOnError: "1h" } as object)).toThrow("{ staleIfError }");
  });

  test("adds no field to the lists of the adapter for Workers KV", async () => {
    expect(await asKVNamespace(kv.cached("5s")).list()).not.toHaveProperty("ageMs");
  });

  test.each(["hit", "miss"])("reports a %s", async (status) => {
    const cached = kv.cached(1);
    const cacheHit = status === "hit";
    statuses = [status, status, status, status];
    expect(await cached.getWithMetadata("a")).toMatchObject({ value: "1", cacheHit });
    expect(await cached.getWithMetadata("none")).toMatchObject({ value: null, cacheHit });
    expect((await cached.getWithMetadata(["a"])).get("a")).toMatchObject({ cacheHit });
    expect(await cached.list()).toMatchObject({ cacheHit });
  });

  test("gets a key from memory at the second read, and sees its own writes", async () => {
    const cached = kv.cached("1m");
    expect(await cached.getWithMetadata("a")).toMatchObject({ value: "1", cacheHit: false });
    expect(await cached.getWithMetadata("a")).toMatchObject({ value: "1", cacheHit: true });
    await cached.put("a", "2");
    expect(await cached.get("a")).toBe("2");
  });

  test("reports a hit only if all requests of that read were hits", async () => {
    const cached = kv.cached(1);
    statuses = ["miss", "hit", "hit"];
    expect((await cached.getWithMetadata(manyKeys)).get("key 129")!.cacheHit).toBe(false);
    expect((await cached.getWithMetadata("a")).cacheHit).toBe(true);
  });
});

test("Bounded reads of other clients have no cache status", async () => {
  statuses = ["hit", "hit"];
  const level = { consistency: "bounded", maxStaleness: 1 } as const;
  const expected = { value: "1", metadata: null, cacheStatus: null };
  expect(await kv.getWithMetadata("a", level)).toStrictEqual(expected);
  expect(await asKVNamespace(kv).getWithMetadata("a", level as object)).toStrictEqual(expected);
});

describe("asKVNamespace", () => {
  test.each<[object | undefined, string]>([
    [undefined, "bounded 60"],
    [{ cacheTtl: null }, "bounded 60"],
    [{ cacheTtl: 30 }, "bounded 30"],
    [{ cacheTtl: 86_400 }, `bounded ${maxStalenessMs / 1000}`],
    [{ cacheTtl: minStalenessMs / 1000 }, "bounded 0.1"],
    [{ cacheTtl: 0.09 }, "linearizable"],
    [{ cacheTtl: 0 }, "linearizable"],
    [{ cacheTtl: 30, maxStaleness: "1s" }, "bounded 1s"],
    [{ cacheTtl: 30, consistency: "linearizable" }, "linearizable"],
  ])("with cache reads %j as %s", async (options, level) => {
    const namespace = asKVNamespace(kv, { cache: true });
    const levels = await levelsOf(async () => {
      await namespace.get("a", options);
      await namespace.get(["a"], options);
      await namespace.getWithMetadata("a", options);
      await namespace.getWithMetadata(["a"], options);
    });
    expect(levels).toEqual([level]);
  });

  test("takes the default bound from a cached client", async () => {
    const namespace = asKVNamespace(kv.cached("5s"), { cache: true });
    expect(await levelsOf(() => namespace.get("a", "json"))).toEqual(["bounded 5s"]);
    expect(await levelsOf(() => namespace.list())).toEqual(["bounded 5s"]);
    expect(await levelsOf(() => namespace.get("a", { cacheTtl: 30 }))).toEqual(["bounded 30"]);
  });

  test("ignores cacheTtl without cache", async () => {
    const read = (from: QuorumKV) => levelsOf(() => asKVNamespace(from).get("a", { cacheTtl: 30 }));
    expect(await read(kv)).toEqual(["linearizable"]);
    expect(await read(kv.cached(1))).toEqual(["bounded 1"]);
  });

  test("reports the cacheStatus", async () => {
    const namespace = asKVNamespace(kv, { cache: true });
    statuses = ["miss", "hit", "hit"];
    expect([
      await namespace.getWithMetadata("a", "json"),
      await namespace.getWithMetadata("none"),
      await namespace.list(),
    ]).toStrictEqual([
      { value: 1, metadata: null, cacheStatus: "MISS" },
      { value: null, metadata: null, cacheStatus: "HIT" },
      { keys: [{ name: "a" }], list_complete: true, cacheStatus: "HIT" },
    ]);
  });

  test("with cache throws the errors of Workers KV", async () => {
    const namespace = asKVNamespace(kv, { cache: true });
    await expect(namespace.getWithMetadata("")).rejects.toThrow("Key name cannot be empty.");
    await expect(namespace.getWithMetadata("a", "xml" as "text")).rejects.toThrow(
      "Unknown response type",
    );
  });

  test("rejects a bound as cache, and cache with conflicts", () => {
    expect(() => asKVNamespace(kv, { cache: "5s" as never })).toThrow("wrap kv.cached(bound)");
    expect(() => asKVNamespace(kv, { cache: true, conflicts: "refuse" })).toThrow(
      "cannot be combined",
    );
  });
});

test("Keyv reads with maxStaleness, but clears and deletes the newest state", async () => {
  const store = new KeyvQuorumKV({ client: kv, maxStaleness: "2s", all: true });
  const keyv = new Keyv({ store, namespace: "app", throwOnErrors: true });
  await keyv.set("a", "1");
  const read = () =>
    Promise.all([keyv.get("a"), keyv.get(["a", "b"]), keyv.has("a"), store.hasMany(["a"])]);
  expect(await levelsOf(read)).toEqual(["bounded 2s"]);
  expect(await levelsOf(() => keyv.clear())).toEqual(["linearizable"]);
  expect(await levelsOf(() => keyv.delete("a"))).toEqual(["linearizable"]);
  expect(() => new KeyvQuorumKV({ client: kv, maxStaleness: 0, all: true })).toThrow(
    "maxStaleness must be",
  );
});

test("unstorage reads with maxStaleness, but clears the newest state", async () => {
  const storage = createStorage({
    driver: quorumkvDriver({ client: kv, maxStaleness: 2, all: true }),
  });
  const read = () =>
    Promise.all([
      storage.getItem("a"),
      storage.getItems(["a"]),
      storage.getItemRaw("a"),
      storage.hasItem("a"),
      storage.getKeys(),
    ]);
  expect(await levelsOf(read)).toEqual(["bounded 2"]);
  expect(await levelsOf(() => storage.clear())).toEqual(["linearizable"]);
  expect(() => quorumkvDriver({ client: kv, maxStaleness: 0, all: true })).toThrow(
    "maxStaleness must be",
  );
});

test.each<[string, Use]>([
  ["conflicts", (c) => asKVNamespace(c, { conflicts: "refuse" }).getWithMetadata("a")],
  ["better-auth get", (c) => quorumkvStorage(c).get("a")],
  ["better-auth getAndDelete", (c) => quorumkvStorage(c).getAndDelete("a")],
  ["Redis get", (c) => asRedis(c).get("a")],
  ["Redis mGet", (c) => asRedis(c).mGet(["a"])],
  ["Redis scanIterator", (c) => collect(asRedis(c).scanIterator())],
  ["rate limits", (c) => new QuorumKVLimits(c, "limits/").get("a")],
  ["memcached", (c) => new Promise((resolve) => asMemcached(c, "limits/").get("a", resolve))],
  [
    "MCP",
    (c) =>
      new QuorumKVEvents(c, { prefix: "m/" }).replayEventsAfter(`s/${"0".repeat(16)}`, {
        send: async () => {},
      }),
  ],
])("An adapter that needs the newest state ignores the bound of its client: %s", async (_, use) => {
  expect(await levelsOf(() => use(kv.cached("1s")))).toEqual(["linearizable"]);
});
