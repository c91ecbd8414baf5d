import assert from "node:assert/strict";
import { Cacheable } from "cacheable";
import { Keyv } from "keyv5";
import KeyvQuorumKV from "quorumkv/keyv";

/** A second server finds the values of the first, and computes none again. */
export default async function (kv) {
  const openServer = () => {
    const store = new KeyvQuorumKV({ client: kv, base: "cache/" });
    return new Cacheable({ secondary: new Keyv({ store, namespace: "prices" }), ttl: "1h" });
  };
  let computed = 0;
  const compute = async () => ({ price: 10 + ++computed });
  assert.deepEqual(await openServer().getOrSet("offer", compute), { price: 11 });
  const second = openServer();
  assert.deepEqual(await second.getOrSet("offer", compute), { price: 11 });
  await kv.put("order", "no cache entry");
  await second.clear();
  assert.equal(await openServer().get("offer"), undefined);
  assert.equal(await kv.get("order"), "no cache entry");
}
