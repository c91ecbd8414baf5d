import assert from "node:assert/strict";
import { Keyv as Keyv6 } from "keyv";
import { Keyv as Keyv5 } from "keyv5";
import KeyvQuorumKV from "quorumkv/keyv";

/** A cache clears only itself, and finds its values. */
export default async function (kv) {
  for (const [version, Keyv] of Object.entries({ v5: Keyv5, v6: Keyv6 })) {
    const open = (name) =>
      new Keyv({
        store: new KeyvQuorumKV({ client: kv, base: `${version}/` }),
        namespace: name,
        throwOnErrors: true,
      });
    const [pages, users] = [open("pages"), open("users")];
    await kv.put(`${version}/other`, "no cache entry");
    await pages.set("home", "<p>", 60_000);
    await users.set("ann", { id: 1 });
    await users.setMany([
      { key: "bob", value: { id: 2 } },
      { key: "eve", value: { id: 3 }, ttl: 60_000 },
    ]);
    assert.deepEqual(await users.getMany(["eve", "nobody", "ann"]), [
      { id: 3 },
      undefined,
      { id: 1 },
    ]);
    assert.equal(await users.delete("eve"), true);
    const entries = [];
    for await (const entry of users.iterator()) entries.push(entry);
    assert.deepEqual(entries, [
      ["ann", { id: 1 }],
      ["bob", { id: 2 }],
    ]);
    await users.clear();
    assert.equal(await users.get("ann"), undefined);
    assert.equal(await pages.get("home"), "<p>");
    assert.equal(await kv.get(`${version}/other`), "no cache entry");
  }
  const openUnprefixed = (namespace, base) =>
    new Keyv5({
      store: new KeyvQuorumKV({ client: kv, base }),
      namespace,
      useKeyPrefix: false,
      throwOnErrors: true,
    });
  const tokens = openUnprefixed("tokens", "a/");
  await tokens.set("ann", "token");
  await assert.rejects(openUnprefixed("nonces", "a/").set("ann", "nonce"), /useKeyPrefix/);
  await openUnprefixed("nonces", "b/").set("ann", "nonce");
  assert.equal(await tokens.get("ann"), "token");
  await tokens.clear();
  assert.equal(await tokens.get("ann"), undefined);
}
