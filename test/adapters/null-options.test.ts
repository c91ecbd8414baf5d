import { expect, test } from "vitest";
import { asMemcached, fastifyStore, QuorumKVLimits } from "../../src/adapters/rate-limit.ts";
import { asRedis, asUpstash } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";

onRealStores();

test("null counts as no options", async () => {
  const [{ kv }, none] = [new ClientUnderTest(), null as never];
  await asKVNamespace(kv, none).put("a", "1", none);
  await asUpstash(kv, "u/", none).set("b", "1", none);
  await quorumkvDriver({ client: kv, all: true }).setItem("c", "1", none);
  expect(await Array.fromAsync(asRedis(kv).scanIterator(none))).toEqual([["a", "c", "u/b"]]);
  expect(() => new QuorumKVLimits(kv, "l/", none)).not.toThrow();
  expect(() => [asMemcached(kv, "m/", none), fastifyStore(kv, "f/", none)]).not.toThrow();
});
