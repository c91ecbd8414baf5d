/** Compares adapters with the stores that they replace. test/package/integrations.test.ts compares the others. */
import { readFileSync } from "node:fs";
import { Keyv } from "keyv";
import { createStorage, type Storage } from "unstorage";
import { expect, test } from "vitest";
import { quorumkvStorage } from "../../src/adapters/better-auth.ts";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { fastifyStore } from "../../src/adapters/rate-limit.ts";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { userKey } from "../../src/adapters/common/user-key.ts";
import type { QuorumKV } from "../../src/client/index.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { passTime } from "./originals/clock.ts";
import { describeStep, differences, keys, type Step, year } from "./originals/compare.ts";
import { keyvStep } from "./originals/keyv-calls.ts";
import { recording, steps, type Subject } from "./originals/redis-calls.ts";

onRealStores();

test.each([
  { seed: 1, base: "", options: {} },
  { seed: 2, base: "./cache/", options: { namespace: "pages", ttl: 5000 } },
  { seed: 3, base: "", options: { namespace: "a/../b", checkExpired: false } },
])("Keyv 6 has the results of its memory store with %j", async ({ seed, base, options }) => {
  const store = new KeyvQuorumKV({ client: new ClientUnderTest().kv, base, all: true });
  const [original, adapter] = [new Keyv(options), new Keyv({ ...options, store })];
  // Without its own check, Keyv returns a value with a TTL below a second for a whole second.
  const run = { seed, calls: 100, ...(!("checkExpired" in options) && { beforeCall: passTime }) };
  expect(await differences(keyvStep, original, adapter, run)).toEqual([]);
});

const unstorageStep: Step<Storage> = async (storage, pick) => {
  const key = pick([...keys, "a:b:c", "lone \uD800"]);
  const value = () => pick(["text", "", "two\nlines", "5", 0, false, null, { a: [1] }]);
  const options = () =>
    pick([{}, { ttl: 0 }, { ttl: 60 }, { ttl: 20 * year }, { ttl: Infinity }, { ttl: "9999d" }]);
  const calls = {
    setItem: () => storage.setItem(key, value(), options()),
    setItems: () =>
      storage.setItems(
        [key, pick(keys)].map((each) => ({ key: each, value: value(), options: options() })),
      ),
    raw: async () => {
      await storage.setItemRaw(key, Uint8Array.of(10, 0, 255), options());
      const bytes = await storage.getItemRaw<Uint8Array>(key);
      await storage.removeItem(key);
      return [...bytes!];
    },
    meta: async () => {
      if (pick([true, false])) await storage.setMeta(key, { by: "ann" });
      return (await storage.getMeta(key))["by"];
    },
    getItem: () => storage.getItem(key),
    getItems: () => storage.getItems([key, pick(keys)]),
    hasItem: () => storage.hasItem(key),
    removeItem: () => storage.removeItem(key, { removeMeta: pick([true, false]) }),
    getKeys: async () => {
      const depth = pick([{}, { maxDepth: 0 }, { maxDepth: 1 }]);
      return (await storage.getKeys(pick(["", "a", "a:b"]), depth)).toSorted();
    },
    clear: async () => pick([true, false, false]) && storage.clear(),
  };
  return calls[pick(["setItem", ...(Object.keys(calls) as (keyof typeof calls)[])])]();
};

test.each([
  { seed: 1, options: {} },
  { seed: 2, options: { base: "../app", ttl: 20 * year } },
])("unstorage has the results of its memory driver with %j", async ({ seed, options }) => {
  const driver = quorumkvDriver({ client: new ClientUnderTest().kv, ...options, all: true });
  const [original, adapter] = [createStorage(), createStorage({ driver })];
  const step: Step<Storage> = (storage, pick, index) =>
    // unstorage itself refuses dot segments.
    unstorageStep(storage, pick, index).catch((error: unknown) => {
      if (String(error).includes("[unstorage] Invalid key")) return "invalid key";
      throw error;
    });
  expect(await differences(step, original, adapter, { seed, calls: 200 })).toEqual([]);
});

const recorded = JSON.parse(
  readFileSync(`${import.meta.dirname}/originals/redis-results.json`, "utf8"),
) as Record<keyof typeof steps, string>;

test.each<[keyof typeof steps, (kv: QuorumKV) => unknown]>([
  ["redis", (kv) => asRedis(kv)],
  ["upstash", (kv) => asUpstash(kv)],
  ["betterAuth", (kv) => quorumkvStorage(kv, "", { all: true })],
  ["fastifyBackoff", (kv) => new (fastifyStore(kv, "limits/"))({ exponentialBackoff: true })],
])("%s has the results that were recorded with Redis", async (name, open) => {
  const { kv } = new ClientUnderTest();
  const ttlOf = async (key: string): Promise<number | null> => {
    const entry = await kv.entry(await userKey("", key));
    return entry && (entry.expires ?? Infinity) - Date.now() / 1000;
  };
  const subject = { client: open(kv) as never, ttlOf };
  const step = steps[name] as Step<Subject<never>>;
  const expected = recorded[name].split("\t");
  expect(expected).toHaveLength(recording.calls);
  for (const [index, line] of expected.entries()) {
    const { call, result } = await describeStep(step, subject, recording.seed, index);
    expect(result, call).toBe(line);
  }
});
