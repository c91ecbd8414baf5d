/** An adapter stays within its own keys, or is refused at construction. */
import { describe, expect, test } from "vitest";
import { quorumkvStorage } from "../../src/adapters/better-auth.ts";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { QuorumKVEvents } from "../../src/adapters/mcp.ts";
import * as limits from "../../src/adapters/rate-limit.ts";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";

onRealStores();

const client = new QuorumKV("http://store.test", { fetch: () => expect.unreachable() });

describe.each<[string, (prefix: any, options?: object) => unknown]>([
  ["unstorage", (base, options) => quorumkvDriver({ client, base, ...options })],
  ["Keyv", (base, options) => new KeyvQuorumKV({ client, base, ...options })],
  ["Redis", (...given) => asRedis(client, ...given)],
  ["Upstash", (...given) => asUpstash(client, ...given)],
  ["better-auth", (...given) => quorumkvStorage(client, ...given)],
  ["MCP", (prefix, options) => new QuorumKVEvents(client, { prefix, ...options })],
  ["express-rate-limit", (...given) => new limits.QuorumKVLimits(client, ...given)],
  ["Fastify", (...given) => limits.fastifyStore(client, ...given)],
  ["memcached", (...given) => limits.asMemcached(client, ...given)],
  [
    "the binding",
    (prefix, options) =>
      limits.rateLimitBinding(client, { limit: 1, period: 1, prefix, ...options }),
  ],
])("The adapter for %s", (name, create) => {
  test.each([undefined, null, 5, ""])("refuses the prefix %j", (prefix) => {
    expect(() => create(prefix)).toThrow("prefix");
    if (prefix !== "") expect(() => create(prefix, { all: true })).toThrow("prefix");
  });

  // The driver adds its separator.
  test.skipIf(name === "unstorage").each(["user", "t1", "café"])(
    "accepts the prefix %s only with all: true",
    (prefix) => {
      expect(() => create(prefix)).toThrow("end it with a separator");
      expect(() => create(prefix, { all: true })).not.toThrow();
    },
  );

  test.each(["a/", "a:", "a-"])("accepts the prefix %s, but no unknown option", (prefix) => {
    expect(() => create(prefix)).not.toThrow();
    for (const option of ["namespace", "keyPrefix"])
      expect(() => create(prefix, { [option]: "a" })).toThrow(`has no option "${option}"`);
  });
});

test("Keyv and unstorage need a base or all: true", () => {
  // @ts-expect-error
  expect(() => new KeyvQuorumKV({ client })).toThrow("{ all: true }");
  // @ts-expect-error
  expect(() => quorumkvDriver({ client })).toThrow("{ all: true }");
});

test("all: true finds the keys that were stored without a prefix or a separator", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("users", "1");
  const found = await Promise.all([
    new KeyvQuorumKV({ client: kv, all: true }).get("users"),
    new KeyvQuorumKV({ client: kv, base: "user", all: true }).get("s"),
    quorumkvDriver({ client: kv, all: true }).getItem("users"),
    quorumkvStorage(kv, "", { all: true }).get("users"),
    asRedis(kv, "user", { all: true }).get("s"),
  ]);
  expect(found).toEqual(["1", "1", "1", "1", "1"]);
});

const unset = undefined as never;

test.each<[string, () => unknown]>([
  ["NX", () => asRedis(client).set("a", "1", { NX: unset })],
  ["condition", () => asRedis(client).set("a", "1", { condition: unset })],
  ["nx", () => asUpstash(client).set("a", "1", { nx: unset })],
  ["MATCH", () => asRedis(client).scanIterator({ MATCH: unset }).next()],
  ["conflicts", () => asKVNamespace(client, { conflicts: unset })],
  [
    "key",
    () =>
      limits.rateLimitBinding(client, { limit: 1, period: 1, prefix: "a/" }).limit({ key: unset }),
  ],
])("The option %s must not be undefined", async (name, call) => {
  await expect(async () => call()).rejects.toThrow(
    new RegExp(`${name} of \\w+ cannot be undefined`),
  );
});

test.each(["", "\ud83d"])("A rate limit binding counts the key %j", async (key) => {
  const settings = { limit: 1, period: 60, prefix: "a/" };
  const binding = limits.rateLimitBinding(new ClientUnderTest().kv, settings);
  for (const success of [true, false]) expect(await binding.limit({ key })).toEqual({ success });
});

describe("Keyv 5 with useKeyPrefix: false", () => {
  /** Prepares a store as Keyv 5 does, which then passes its keys unchanged. */
  const attach = (store: KeyvQuorumKV, namespace: string) =>
    Object.assign(store.on(), { namespace });
  const open = (kv: QuorumKV, namespace: string, base = "a/") =>
    attach(new KeyvQuorumKV({ client: kv, base }), namespace);

  test("refuses a second namespace with the same store or base", async () => {
    const { kv } = new ClientUnderTest();
    const tokens = open(kv, "tokens");
    await tokens.set("ann", "token");
    for (const nonces of [open(kv, "nonces"), attach(open(kv, "tokens", "b/"), "nonces")]) {
      await expect(nonces.set("ann", "nonce")).rejects.toThrow("useKeyPrefix");
      await expect(nonces.delete("ann")).rejects.toThrow("useKeyPrefix");
    }
    expect(await open(kv, "tokens").get("ann")).toBe("token");
  });

  test("does not return the value of another namespace in another process", async () => {
    const { kv, store, fetch } = new ClientUnderTest();
    await open(kv, "tokens").set("ann", "token");
    const nonces = open(
      new QuorumKV("http://store.test", { fetch, namespace: store.namespace }),
      "nonces",
    );
    await expect(nonces.get("ann")).rejects.toThrow("useKeyPrefix");
    await expect(nonces.getMany(["ann"])).rejects.toThrow("useKeyPrefix");
    await expect(nonces.has("ann")).rejects.toThrow("useKeyPrefix");
    await expect(nonces.hasMany(["ann"])).rejects.toThrow("useKeyPrefix");
  });

  test("clears only its own keys", async () => {
    const { kv } = new ClientUnderTest();
    await kv.put("a/order", "1");
    await open(kv, "tokens").set("ann", "token");
    await open(kv, "tokens").clear();
    expect((await kv.list()).keys.map(({ name }) => name)).toEqual(["a/order"]);
  });
});
