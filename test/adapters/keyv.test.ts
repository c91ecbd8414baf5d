import { Keyv } from "keyv";
import { describe, expect, test, vi } from "vitest";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";

onRealStores();

function open(namespace?: string, client = new ClientUnderTest().kv, base = "") {
  const store = new KeyvQuorumKV({ client, base, all: true });
  return new Keyv({
    store,
    ...(namespace === undefined ? {} : { namespace }),
    throwOnErrors: true,
  });
}

/** The same cases as those of Keyv for its own stores. */
describe.each([undefined, "app"])("The store for Keyv with the namespace %j", (namespace) => {
  test("sets, gets and deletes values", async () => {
    const keyv = open(namespace);
    expect(await keyv.get("a")).toBeUndefined();
    expect(await keyv.set("a", "1")).toBe(true);
    expect(await keyv.get("a")).toBe("1");
    expect([await keyv.has("a"), await keyv.has("b")]).toEqual([true, false]);
    expect([await keyv.delete("a"), await keyv.delete("a")]).toEqual([true, false]);
    expect(await keyv.get("a")).toBeUndefined();
  });

  test.each([[0], [false], [null], ['it\'s "quoted"'], [{ a: [1, { b: 2 }] }], ["🙂"]])(
    "keeps %j as it is",
    async (value) => {
      const keyv = open(namespace);
      await keyv.set("it's a key", value);
      expect(await keyv.get("it's a key")).toEqual(value);
    },
  );

  test("handles several keys at once", async () => {
    const keyv = open(namespace);
    const keys = Array.from({ length: 130 }, (_, i) => `key ${i}`);
    await keyv.setMany(keys.map((key) => ({ key, value: key })));
    expect(await keyv.get([...keys, "none"])).toEqual([...keys, undefined]);
    expect(await keyv.deleteMany(keys.slice(0, 2))).toEqual([true, true]);
    expect(await keyv.get(keys.slice(0, 3))).toEqual([undefined, undefined, "key 2"]);
  });

  test("lets values expire", async () => {
    const keyv = open(namespace);
    await keyv.set("a", "1", 100);
    await keyv.set("b", "2", 60_000);
    expect(await keyv.get("a")).toBe("1");
    vi.setSystemTime(Date.now() + 101);
    expect(await keyv.get("a")).toBeUndefined();
    expect(await keyv.get("b")).toBe("2");
    vi.setSystemTime(Date.now() + 60_000);
    expect(await keyv.get("b")).toBeUndefined();
  });

  test("iterates over all keys", async () => {
    const keyv = open(namespace);
    const entries = Array.from({ length: 130 }, (_, i) => [`key ${i}`, i] as const);
    await keyv.setMany(entries.map(([key, value]) => ({ key, value })));
    const found: unknown[] = [];
    for await (const entry of keyv.iterator()) found.push(entry);
    expect(new Map(found as [string, number][])).toEqual(new Map(entries));
  });
});

test("Namespaces and bases of Keyv are separate", async () => {
  const { kv } = new ClientUnderTest();
  const all = [open("a", kv), open("b", kv), open("a", kv, "other/")];
  for (const [i, keyv] of all.entries()) await keyv.set("key", i);
  expect(await Promise.all(all.map((keyv) => keyv.get("key")))).toEqual([0, 1, 2]);
  await all[0]!.clear();
  expect(await Promise.all(all.map((keyv) => keyv.get("key")))).toEqual([undefined, 1, 2]);
});

const namesOf = async ({ kv }: ClientUnderTest) => (await kv.list()).keys.map(({ name }) => name);

describe("Caches that share a store", () => {
  const openAll = (client: ClientUnderTest) => {
    const store = new KeyvQuorumKV({ client: client.kv, base: "app/" });
    const [pages, users, all] = ["pages", "users", undefined].map((namespace) => {
      return new Keyv({ store, throwOnErrors: true, ...(namespace && { namespace }) });
    });
    return { store, pages: pages!, users: users!, all: all! };
  };
  const manyItems = Array.from({ length: 300 }, (_, i) => ({ key: `key ${i}`, value: i }));

  test("clear only their own keys, with few requests", async () => {
    const client = new ClientUnderTest();
    const { pages, users, all } = openAll(client);
    await pages.setMany(manyItems);
    await users.set("ann", 1);
    await all.set("pages:own", 1);
    await client.kv.put("orders/1", "no cache entry");
    client.requests.length = 0;
    await pages.clear();
    expect(client.requests.length).toBeLessThan(5);
    const others = ["app/pages:own", "app/users::ann", "orders/1"];
    expect(await namesOf(client)).toEqual(others);
    await pages.clear();
    expect(await namesOf(client)).toEqual(others);
    await all.clear();
    expect(await namesOf(client)).toEqual(["orders/1"]);
  });

  test("iterate only over their own keys, and delete none", async () => {
    const client = new ClientUnderTest();
    const { pages, users, all } = openAll(client);
    for (const cache of [pages, users]) await cache.setMany(manyItems.slice(0, 3));
    await all.set("pages:own", 1);
    const before = await namesOf(client);
    const found: unknown[] = [];
    for await (const [key, value] of pages.iterator()) found.push({ key, value });
    expect(found).toEqual(manyItems.slice(0, 3));
    for await (const _ of users.iterator()) break;
    expect(await namesOf(client)).toEqual(before);
  });
});

test("The store itself lists all keys of a namespace, also without a look at the values", async () => {
  const store = new KeyvQuorumKV({ client: new ClientUnderTest().kv, all: true });
  const keys = ["app:1", "app:2", "app:3"];
  await store.setMany(["app2:1", ...keys].map((key) => ({ key, value: "1" })));
  const found: string[] = [];
  for await (const [key] of store.iterator("app")) found.push(key);
  expect(found).toEqual(keys);
});

describe("Many keys", () => {
  const keys = Array.from({ length: 300 }, (_, i) => `key ${i}`);

  test("are written, found and deleted with few requests", async () => {
    const client = new ClientUnderTest();
    const store = new KeyvQuorumKV({ client: client.kv, all: true });
    await store.setMany(keys.map((key) => ({ key, value: key, ttl: 60_000 })));
    expect(await store.getMany(keys)).toEqual(keys);
    const some = ["none", ...keys.slice(1), keys[1]!];
    expect(await store.hasMany(some)).toEqual(some.map((key) => key !== "none"));
    const deleted = await store.deleteMany(some);
    expect(deleted).toEqual([false, ...keys.slice(1).map(() => true), false]);
    expect(client.requests.length).toBe(4 * 3);
    expect(await namesOf(client)).toEqual(["key 0"]);
  });

  test("can have long values, and the last one counts for a repeated key", async () => {
    const client = new ClientUnderTest();
    const store = new KeyvQuorumKV({ client: client.kv, all: true });
    // Each quote takes two bytes in JSON.
    const values = [3_000_000, 400_000, 300_000, 1, 2].map((length) => '"'.repeat(length));
    const items = values.map((value, i) => ({ key: String(i), value }));
    await store.setMany([...items, { key: "1", value: "last" }]);
    expect(await store.getMany(["0", "1", "2", "3", "4"])).toEqual(values.with(1, "last"));
    expect(await store.hasMany([])).toEqual([]);
    expect([await store.setMany([]), await store.deleteMany([])]).toEqual([[], []]);
  });
});

test.each([
  [undefined, undefined],
  [0, undefined],
  [Number.POSITIVE_INFINITY, undefined],
  [20 * 366 * 86_400_000, undefined],
  [1, 1],
  [90_500, 90.5],
])("A time to live of %s ms ends after %s s in the store", async (ttl, seconds) => {
  const { kv } = new ClientUnderTest();
  const store = new KeyvQuorumKV({ client: kv, all: true });
  await store.set("a", "1", ttl);
  await store.setMany([{ key: "b", value: "2", ttl }]);
  const expires = seconds === undefined ? undefined : Date.now() / 1000 + seconds;
  expect((await kv.list()).keys.map(({ expiration }) => expiration)).toEqual([expires, expires]);
});

test("A value with a TTL below a second is missing for has and hasMany once it has expired", async () => {
  const store = new KeyvQuorumKV({ client: new ClientUnderTest().kv, all: true });
  await store.set("a", "1", 100);
  expect([await store.has("a"), await store.hasMany(["a"])]).toEqual([true, [true]]);
  vi.setSystemTime(Date.now() + 101);
  expect([await store.has("a"), await store.hasMany(["a"])]).toEqual([false, [false]]);
});

test("Keys that the store accepts are their own names, as in earlier releases", async () => {
  const client = new ClientUnderTest();
  const keys = ["...", "a/.b/", "x".repeat(2048), "é".repeat(1024), "\uFDD0"];
  await new KeyvQuorumKV({ client: client.kv, all: true }).setMany(
    keys.map((key) => ({ key, value: "1" })),
  );
  expect([...(await client.kv.get(keys)).values()]).toEqual(keys.map(() => "1"));
});

test("The client gets only its own options", async () => {
  const { fetch, store } = new ClientUnderTest();
  const warn = vi.fn<(message: string) => void>();
  const options = { url: "http://store.test", namespace: store.namespace, fetch, warn };
  await new KeyvQuorumKV({ ...options, base: "a/", maxStaleness: 5 }).set("a", "1", 100);
  expect(warn).not.toHaveBeenCalled();
});

test("Values that Keyv does not convert to text are refused", async () => {
  const { kv } = new ClientUnderTest();
  const store = new KeyvQuorumKV({ client: kv, all: true });
  const errors: string[] = [];
  const plain = new Keyv({ store, serialization: false });
  const packed = new Keyv({
    store,
    compression: {
      compress: async (text: string) => new TextEncoder().encode(text),
      decompress: async (bytes: Uint8Array) => new TextDecoder().decode(bytes),
    },
  });
  for (const cache of [plain, packed]) {
    cache.on("error", ({ message }: Error) => errors.push(message));
    expect(await cache.set("a", { b: 1 })).toBe(false);
  }
  expect(errors).toEqual([
    expect.stringContaining("stores text, not values of the type Object"),
    expect.stringContaining("stores text, not values of the type Uint8Array"),
  ]);
});

/** Uses a store as Keyv 5 does, which adds its namespaces to the keys but leaves `clear()` to the store. */
class Keyv5 {
  readonly #store: KeyvQuorumKV;
  readonly #namespace: string | undefined;

  constructor(store: KeyvQuorumKV, namespace?: string) {
    store.on();
    store.namespace = namespace;
    this.#store = store;
    this.#namespace = namespace;
  }

  readonly #name = (key: string): string =>
    this.#namespace === undefined ? key : `${this.#namespace}:${key}`;

  readonly set = (key: string) => this.#store.set(this.#name(key), "1");
  readonly has = (key: string) => this.#store.has(this.#name(key));
  readonly clear = () => this.#store.clear();
}

describe("clear() of Keyv 5", () => {
  const storeOf = (client: ClientUnderTest, base = "") =>
    new KeyvQuorumKV({ client: client.kv, base, all: true });

  test("deletes only the keys of its own namespace and base", async () => {
    const client = new ClientUnderTest();
    await client.kv.put("orders/1", "no cache entry");
    const pages = new Keyv5(storeOf(client), "pages");
    const others = [
      new Keyv5(storeOf(client), "pages2"),
      new Keyv5(storeOf(client, "app/"), "pages"),
      new Keyv5(storeOf(client, "own/")),
    ];
    for (const cache of [pages, ...others]) await cache.set("home");
    await pages.clear();
    expect(await namesOf(client)).toEqual([
      "app/pages:home",
      "orders/1",
      "own/home",
      "pages2:home",
    ]);
    await others.at(-1)!.clear();
    expect(await namesOf(client)).toEqual(["app/pages:home", "orders/1", "pages2:home"]);
  });

  test("fails if several caches share a store, which knows only the last namespace", async () => {
    const client = new ClientUnderTest();
    const store = storeOf(client);
    const caches = [new Keyv5(store, "users"), new Keyv5(store, "pages")] as const;
    for (const cache of caches) {
      await cache.set("1");
      await expect(cache.clear()).rejects.toThrow(
        'caches with the namespaces "users" and "pages" share this store',
      );
    }
    expect(await namesOf(client)).toEqual(["pages:1", "users:1"]);
  });

  test("works for a cache that is opened again", async () => {
    const client = new ClientUnderTest();
    const store = storeOf(client);
    await new Keyv5(store, "users").set("1");
    await new Keyv5(store, "users").clear();
    expect(await namesOf(client)).toEqual([]);
  });

  test("works for a cache that gets its namespace later, as from Cacheable", async () => {
    const client = new ClientUnderTest();
    const store = storeOf(client);
    const cache = new Keyv5(store, "keyv");
    await store.set("keyv:1", "1");
    store.namespace = "people";
    await store.set("people:1", "1");
    await cache.clear();
    expect(await namesOf(client)).toEqual(["keyv:1"]);
  });
});

test("Keyv finds the values of release 0.2 under their keys", async () => {
  const { kv } = new ClientUnderTest();
  const value = '{"value":1}';
  await kv.put("cache/app::a", value);
  expect(await open("app", kv, "cache/").get("a")).toBe(1);
  const store = new KeyvQuorumKV({ client: kv, base: "cache/" });
  await kv.put("cache/app:a", value);
  expect(await store.get("app:a")).toBe(value);
});

test("A token that can only write may set and delete several keys", async () => {
  const client = new ClientUnderTest();
  const store = new KeyvQuorumKV({ client: client.kv, all: true });
  const refused = (): Response =>
    Response.json(
      {
        code: "forbidden",
        detail: "needs the right read",
        outcome: "not_applied",
        retryable: false,
      },
      { status: 403 },
    );
  const keys = ["a", "b"];
  client.faults.push(refused());
  await store.setMany(keys.map((key) => ({ key, value: key })));
  expect(await store.getMany(keys)).toEqual(keys);
  client.faults.push(refused());
  expect(await store.deleteMany(keys)).toEqual([true, true]);
});
