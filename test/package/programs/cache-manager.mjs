import assert from "node:assert/strict";
import { createCache } from "cache-manager";
import { Keyv } from "keyv5";
import KeyvQuorumKV from "quorumkv/keyv";

/** A cache clears only itself, and computes a value once. */
export default async function (kv) {
  const open = (namespace) =>
    createCache({
      stores: [new Keyv({ store: new KeyvQuorumKV({ client: kv, all: true }), namespace })],
    });
  const [pages, users] = [open("pages"), open("users")];
  let computed = 0;
  const render = async () => `<p>${++computed}`;
  assert.equal(await pages.wrap("home", render, 60_000), "<p>1");
  assert.equal(await pages.wrap("home", render, 60_000), "<p>1");
  await users.mset([{ key: "ann", value: { id: 1 } }]);
  await kv.put("order", "no cache entry");
  const listKeys = async () => (await kv.list()).keys.map(({ name }) => name);
  assert.deepEqual(await listKeys(), ["order", "pages:home", "users:ann"]);
  await pages.clear();
  assert.equal(await pages.get("home"), undefined);
  assert.deepEqual(await users.get("ann"), { id: 1 });
  assert.deepEqual(await listKeys(), ["order", "users:ann"]);
}
