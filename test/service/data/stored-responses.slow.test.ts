/** `ns compact` confirms an erasure only if no stored response can have a deleted value. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { rootToken } from "../../world/access-control.ts";
import { Tenants } from "../../world/tenants.ts";

const connect = ({ fetch }: Tenants): QuorumKV =>
  new QuorumKV("http://store.test", { fetch, token: rootToken, namespace: "shop" });

test.each([
  ["a small value that a transaction has taken", "secret", {}],
  [
    "a large value that a transaction with a key has taken",
    "s".repeat(5000),
    { idempotencyKey: "i" },
  ],
])("A compaction confirms nothing while a response has %s", (_, value, options) =>
  new Tenants().run(["shop"], async (store) => {
    const kv = connect(store);
    await kv.put("k", value);
    await kv.txn(options).get("k").delete("k").commit();
    await kv.put("later", "1", { idempotencyKey: "later" });
    const { code, stderr } = await store.cli("ns compact shop");
    expect(code).toBe(1);
    const [, until] = /stored responses .* until (\S+);/.exec(stderr)!;
    await store.world.pause(Date.parse(until!) - Date.now());
    expect((await store.cli("ns compact shop")).code).toBe(0);
  }),
);

test("Stored responses without values do not prevent the confirmation", () =>
  new Tenants().run(["shop"], async (store) => {
    const kv = connect(store);
    await kv.put("k", "secret", { idempotencyKey: "put" });
    await kv.txn({ idempotencyKey: "txn" }).get("missing").delete("k").commit();
    expect((await store.cli("ns compact shop")).code).toBe(0);
  }));
