import { createStorage } from "unstorage";
import { describe, expect, test, vi } from "vitest";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { maxWaitMs } from "../support/eventually.ts";

onRealStores();

/** An empty storage, with the client behind it. */
function open({ base = "" } = {}) {
  const { kv } = new ClientUnderTest();
  const storage = createStorage({ driver: quorumkvDriver({ client: kv, base, all: true }) });
  return { kv, storage };
}

test("A raw item that is undefined is removed, also with the options of a write", async () => {
  const { storage } = open();
  await storage.setItemRaw("a", new Uint8Array(1), { ttl: 60 });
  await storage.setItemRaw("a", undefined, { ttl: 60 });
  expect(await storage.getKeys()).toEqual([]);
  await expect(storage.removeItem("a", { ifRevision: 1 })).rejects.toThrow("has no option");
});

test("The options of other drivers are ignored, but not a condition of the client", async () => {
  const { storage } = open();
  const foreign = { tags: ["a"], ttl: 600, type: "text", consistency: "strong", access: "public" };
  await storage.setItem("a", "x", foreign);
  await storage.setItems([{ key: "b", value: "y", options: foreign }], foreign);
  expect(await storage.getItem("a", foreign)).toBe("x");
  expect(await storage.getItems(["b"], foreign)).toEqual([{ key: "b", value: "y" }]);
  expect(await storage.getItemRaw("a", foreign)).toHaveLength(1);
  expect(await storage.hasItem("a", foreign)).toBe(true);
  expect(await storage.getMeta("a", foreign)).toMatchObject({ ttl: 600 });
  await storage.removeItem("a", foreign);
  expect(await storage.getKeys("", foreign)).toEqual(["b"]);
  await expect(storage.setItem("b", "z", { ifRevision: 0 })).rejects.toThrow("has no option");
  await storage.clear("", foreign);
  expect(await storage.getKeys()).toEqual([]);
});

/** The same cases as those of unstorage for its own drivers. */
describe.each(["", "app", "app:"])("The driver for unstorage with the base %j", (base) => {
  test("has no keys at first", async () => {
    const { storage } = open({ base });
    expect(await storage.hasItem("a:b")).toBe(false);
    expect(await storage.getItem("a:b")).toBeNull();
    expect(await storage.getItemRaw("a:b")).toBeNull();
    expect(await storage.getKeys()).toEqual([]);
    await storage.clear();
  });

  test("stores, lists and deletes items", async () => {
    const { storage } = open({ base });
    for (const key of ["a:1", "a:b:2", "ab", "c?q=1"])
      await storage.setItem(key, `value of ${key}`);
    expect(await storage.hasItem("a:1")).toBe(true);
    // Query strings are no part of a key.
    expect(await storage.getItem("c?q=2")).toBe("value of c?q=1");
    expect((await storage.getKeys()).toSorted()).toEqual(["a:1", "a:b:2", "ab", "c"]);
    expect((await storage.getKeys("a")).toSorted()).toEqual(["a:1", "a:b:2"]);
    expect((await storage.getKeys(undefined, { maxDepth: 1 })).toSorted()).toEqual([
      "a:1",
      "ab",
      "c",
    ]);
    await storage.removeItem("a:1");
    expect(await storage.getItem("a:1")).toBeNull();
    // unstorage itself clears only whole drivers.
    await storage.getMount().driver.clear!("a:", {});
    expect((await storage.getKeys()).toSorted()).toEqual(["ab", "c"]);
    await storage.clear();
    expect(await storage.getKeys()).toEqual([]);
  });

  test("keeps the types of values", async () => {
    const { storage } = open({ base });
    for (const value of [0, false, true, "text", { a: [1] }, ["b"]]) {
      await storage.setItem("value.json", value);
      expect(await storage.getItem("value.json")).toEqual(value);
    }
    await storage.setItem("value.json", { toJSON: () => "itself" });
    expect(await storage.getItem("value.json")).toBe("itself");
    const bytes = new Uint8Array([0, 1, 255]);
    await storage.setItemRaw("raw.bin", bytes);
    expect(await storage.getItemRaw("raw.bin")).toEqual(bytes);
  });

  test("reads and writes several items at once", async () => {
    const { storage } = open({ base });
    const items = Array.from({ length: 130 }, (_, i) => ({ key: `n:${i}`, value: i }));
    await storage.setItems(items);
    const keys = [...items.map(({ key }) => key), "none"];
    expect(await storage.getItems(keys)).toEqual([...items, { key: "none", value: null }]);
  });

  test("lets items expire", async () => {
    const { storage } = open({ base });
    await storage.setItem("a", "1", { ttl: 60 });
    expect(await storage.getMeta("a")).toMatchObject({ ttl: 60, version: 1 });
    vi.setSystemTime(Date.now() + 61_000);
    expect(await storage.getItem("a")).toBeNull();
  });

  test("reports changes", async () => {
    const { storage } = open({ base });
    const seen: string[] = [];
    await storage.setItem("a", "0");
    const unwatch = await storage.watch((event, key) => void seen.push(`${event} ${key}`));
    await vi.waitFor(async () => {
      await storage.setItem("b:c", "1");
      expect(seen).toContain("update b:c");
    }, maxWaitMs);
    await storage.removeItem("b:c");
    await vi.waitFor(() => expect(seen).toContain("remove b:c"), maxWaitMs);
    await unwatch();
  });
});

test("The driver accepts the options of that for Workers KV, and a default time to live", async () => {
  const { kv } = new ClientUnderTest();
  const storage = createStorage({ driver: quorumkvDriver({ client: kv, ttl: "1h", all: true }) });
  const nowS = Date.now() / 1000;
  await storage.setItem("a", "1", { expirationTtl: 60, metadata: { by: "ann" } });
  await storage.setItem("b", "1", { expiration: nowS + 90 });
  await storage.setItem("c", "1", { ttl: 120 });
  await storage.setItem("d", "1");
  const found = (await kv.list()).keys.map(({ expiration, metadata }) => [expiration, metadata]);
  expect(found).toEqual([
    [nowS + 60, { by: "ann" }],
    [nowS + 90, undefined],
    [nowS + 120, undefined],
    [nowS + 3600, undefined],
  ]);
});

test.each([
  ["no time to live, for ttl: 0", { ttl: 0 }, null],
  ["a second, for a shorter ttl", { ttl: 0.2 }, 1],
  ["the default, for ttl: null", { ttl: null }, 3600],
  ["expirationTtl, for ttl: undefined", { ttl: undefined, expirationTtl: 60 }, 60],
])("An item has %s", async (_name, options, seconds) => {
  const { kv } = new ClientUnderTest();
  const storage = createStorage({ driver: quorumkvDriver({ client: kv, ttl: 3600, all: true }) });
  await storage.setItem("a", "1", options);
  await storage.setItemRaw("b", new Uint8Array([255]), options);
  await storage.setItems([
    { key: "c", value: "1", options },
    { key: "d", value: "1", options },
  ]);
  const expected = seconds === null ? undefined : Date.now() / 1000 + seconds;
  const found = (await kv.list()).keys.map(({ expiration }) => expiration);
  expect(found).toEqual([expected, expected, expected, expected]);
});

test.each([
  { ttl: 20 * 365 * 86_400 },
  { ttl: "9999d" },
  { expirationTtl: 2 ** 31 - 1 },
  { expiration: Date.UTC(9999, 11, 31) / 1000 },
])("An item with %j does not expire", async (options) => {
  const { kv } = new ClientUnderTest();
  await quorumkvDriver({ client: kv, ttl: 60, all: true }).setItem("a", "1", options);
  expect(await kv.entry("a")).toMatchObject({ value: "1", expires: null });
});

test("A watch reports long keys, and ends when the storage is disposed", async () => {
  const client = new ClientUnderTest();
  const storage = createStorage({ driver: quorumkvDriver({ client: client.kv, all: true }) });
  const key = "k".repeat(3000);
  const seen: unknown[] = [];
  await storage.watch((event, name) => void seen.push([event, name === key]));
  await storage.setItem(key, "1");
  await expect.poll(() => seen, { timeout: 30_000 }).toEqual([["update", true]]);
  await storage.removeItem(key);
  await expect.poll(() => seen.at(1), { timeout: 30_000 }).toEqual(["remove", true]);
  await storage.dispose();
  await expect.poll(() => client.store.watches.isWatched, { timeout: 30_000 }).toBe(false);
});

test("The client gets its own options and no others, also with a binding", async () => {
  const { fetch, store, faults } = new ClientUnderTest();
  const warn = vi.fn<(message: string) => void>();
  const options = { namespace: store.namespace, warn, retryMs: 0, base: "a", ttl: 9, driver: "x" };
  for (const source of [{ url: "http://store.test", fetch }, { binding: { fetch } }]) {
    faults.push("loseRequest");
    const read = quorumkvDriver({ ...options, ...source, all: true }).getItem("a");
    await expect(read).rejects.toMatchObject({ code: "connection_failed" });
  }
  expect(warn).not.toHaveBeenCalled();
});

test("A default of 0 stands for no time to live", async () => {
  const { kv } = new ClientUnderTest();
  await createStorage({ driver: quorumkvDriver({ client: kv, ttl: 0, all: true }) }).setItem(
    "a",
    "1",
  );
  expect((await kv.entry("a"))?.expires).toBeNull();
});

test("An expirationTtl of 0 is an error, as in Workers KV", async () => {
  const { kv } = new ClientUnderTest();
  const storage = createStorage({ driver: quorumkvDriver({ client: kv, all: true }) });
  await expect(storage.setItem("a", "1", { expirationTtl: 0 })).rejects.toThrow("ttl");
});

test("Many items are written, read and cleared with few requests", async () => {
  const client = new ClientUnderTest();
  const storage = createStorage({ driver: quorumkvDriver({ client: client.kv, base: "app" }) });
  const items = Array.from({ length: 300 }, (_, i) => ({ key: `n:${i}`, value: { i } }));
  await storage.setItems(items, { metadata: { by: "ann" } });
  expect(await storage.getItems(items.map(({ key }) => key))).toEqual(items);
  expect((await client.kv.getWithMetadata("app:n:299")).metadata).toEqual({ by: "ann" });
  await storage.clear();
  expect(client.requests.length).toBe(3 + 3 + 1 + 1);
  expect((await client.kv.list()).keys).toEqual([]);
});

describe("The option binding of the driver", () => {
  const bindingTo = ({ fetch }: ClientUnderTest) => ({ fetch });

  test("accepts a service binding", async () => {
    const client = new ClientUnderTest();
    const { namespace } = client.store;
    const driver = quorumkvDriver({ binding: bindingTo(client), namespace, all: true });
    await createStorage({ driver }).setItem("a", "1");
    expect(await client.kv.get("a")).toBe("1");
  });

  test("finds the bindings of the development servers of Nitro and Nuxt by their name", async () => {
    const client = new ClientUnderTest();
    const options = JSON.parse(`{"binding":"KV","namespace":"${client.store.namespace}"}`);
    const storage = createStorage({ driver: quorumkvDriver({ ...options, all: true }) });
    vi.stubGlobal("__env__", { KV: bindingTo(client) });
    try {
      await storage.setItem("a", "1");
    } finally {
      vi.unstubAllGlobals();
    }
    expect(await client.kv.get("a")).toBe("1");
  });

  test("reports a missing binding at once", async () => {
    const storage = createStorage({ driver: quorumkvDriver({ binding: "KV", all: true }) });
    await expect(storage.getItem("a")).rejects.toThrow('there is no service binding "KV": add it');
  });
});

test.each(["a", "a:"])(
  "The driver lists and clears only the keys below the base %j",
  async (within) => {
    const { kv } = new ClientUnderTest();
    const keys = ["a:1", "ab:1", "app2:a:1", "app:a:1", "app:a:b:2", "app:ab:1"];
    for (const key of keys) await kv.put(key, "1");
    const driver = quorumkvDriver({ client: kv, base: "app" });
    expect(await driver.getKeys(within)).toEqual(["a:1", "a:b:2"]);
    await driver.clear(within);
    const left = async () => (await kv.list()).keys.map(({ name }) => name);
    expect(await left()).toEqual(["a:1", "ab:1", "app2:a:1", "app:ab:1"]);
    await driver.clear();
    expect(await left()).toEqual(["a:1", "ab:1", "app2:a:1"]);
    await quorumkvDriver({ client: kv, all: true }).clear(within);
    expect(await left()).toEqual(["ab:1", "app2:a:1"]);
  },
);
