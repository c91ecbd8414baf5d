/** Iteration finds what an adapter has written, whatever the prefix. */
import { Keyv, KeyvBridgeAdapter } from "keyv";
import { expect, onTestFinished, test, vi } from "vitest";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { asRedis } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";

onRealStores();

const keys = ["..", "a::b"];
const keysIn = (entries: AsyncIterable<unknown[]>) => Array.fromAsync(entries, ([key]) => key);

/** Returns a store as Keyv 5 prepares it. With `useKeyPrefix: false`, Keyv then passes its keys unchanged. */
const ofKeyv5 = (client: QuorumKV, base: string, namespace = "keyv") =>
  Object.assign(new KeyvQuorumKV({ client, base, all: true }).on(), { namespace });

const adapters: Record<string, (client: QuorumKV, base: string) => Promise<unknown[]>> = {
  async "Keyv 6"(client, base) {
    const keyv = new Keyv({
      store: new KeyvQuorumKV({ client, base, all: true }),
      namespace: "n:",
    });
    await keyv.setMany(keys.map((key) => ({ key, value: 1 })));
    return keysIn(keyv.iterator());
  },
  async "Keyv 6 with a namespaceSeparator"(client, base) {
    const open = (namespace: string) => {
      const store = new KeyvQuorumKV({ client, base, all: true });
      return new Keyv({
        store: new KeyvBridgeAdapter(store, { namespaceSeparator: "/" }),
        namespace,
      });
    };
    await open("n2").set("c", 1);
    await open("n").setMany(keys.map((key) => ({ key, value: 1 })));
    return keysIn(open("n").iterator());
  },
  async "Keyv 5 with useKeyPrefix: false"(client, base) {
    await client.put(`${base}order`, { expires: 1 });
    await ofKeyv5(client.session(), base, "other").set("c", "1");
    await ofKeyv5(client, base).setMany(keys.map((key) => ({ key, value: "1" })));
    return keysIn(ofKeyv5(client, base).iterator("keyv"));
  },
  async unstorage(client, base) {
    const driver = quorumkvDriver({ client, base, all: true });
    await driver.setItems(keys.map((key) => ({ key, value: "1" })));
    return driver.getKeys();
  },
  async Redis(client, base) {
    const redis = asRedis(client, base, { all: true });
    for (const key of keys) await redis.set(key, "1");
    return (await Array.fromAsync(redis.scanIterator())).flat();
  },
};

test.each(Object.entries(adapters))("%s lists its keys", async (_, writeAndList) => {
  const { kv } = new ClientUnderTest();
  for (const base of ["", "x/", "y*:", "ü/."])
    expect(new Set(await writeAndList(kv, base))).toEqual(new Set(keys));
});

test("Keyv 5 searches beyond a page of other keys only after a write without a prefix, and warns otherwise", async () => {
  const { kv } = new ClientUnderTest();
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const list = kv.list.bind(kv);
  vi.spyOn(kv, "list").mockImplementation((options) => list({ ...options, limit: 1 }));
  const writer = ofKeyv5(kv, "");
  await kv.put("a", "no cache entry");
  await writer.set("b", "1");
  expect(await Array.fromAsync(writer.iterator("keyv"))).toEqual([["b", "1"]]);
  expect(await keysIn(ofKeyv5(kv, "").iterator("keyv"))).toEqual([]);
  expect(warn.mock.calls).toEqual([[expect.stringContaining("useKeyPrefix")]]);
});

test("Keyv 5 finds keys without a prefix beside one that looks prefixed", async () => {
  const { kv } = new ClientUnderTest();
  for (const key of ["user:1", "b"]) await ofKeyv5(kv, "", "user").set(key, "1");
  expect(await keysIn(ofKeyv5(kv, "", "user").iterator("user"))).toEqual(["user:1", "b"]);
});
