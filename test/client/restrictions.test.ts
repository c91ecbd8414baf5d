/** An argument that narrows a call takes effect, or the call fails. The calls are those of JavaScript, without types. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { asRedis } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { asKVNamespace } from "../../src/adapters/workers-kv.ts";
import { Namespaces } from "../../src/client/namespaces.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();
beforeEach(() => void vi.spyOn(console, "warn").mockReturnValue());
afterEach(() => void vi.restoreAllMocks());

const conditions = [
  { nx: true },
  { XX: true },
  { onlyIf: {} },
  { if_match: "1" },
  { cas: 0 },
  { overwrite: false },
  { dryRun: true },
  { versionstamp: null },
  { revision: 1 },
  { condition: "NX" },
];
const allConditions = [...conditions, { ifRevision: 0 }, { ifUnchanged: null }];
const ranges = [{ start: "a" }, { end: "b" }, { match: "a*" }, { filter: () => false }];
const selections = ["a", ["a"], /a/, Promise.resolve({ prefix: "a" }), () => false];

const driver = (client: any): any => quorumkvDriver({ client });
const namespace = (kv: any): any => asKVNamespace(kv);

test.each<[string, (kv: any, given: any, client: ClientUnderTest) => unknown, unknown[]]>([
  ["put", (kv, given) => kv.put("a", 1, given), [...conditions, "NX", { idempotency_key: "a" }]],
  ["delete", (kv, given) => kv.delete("a", given), conditions],
  [
    "deletePrefix",
    (kv, given) => kv.deletePrefix("a", given),
    [...allConditions, ...ranges, ...selections],
  ],
  ["update", (kv, given) => kv.update("a", () => "1", given), allConditions],
  [
    "increment",
    (kv, given) => kv.increment("a", 1, given),
    [...allConditions, { maximum: 1 }, { limit: 1 }],
  ],
  ["touch", (kv, given) => kv.touch("a", { ttl: 5, ...given }), [...allConditions, { GT: true }]],
  ["lock", (kv, given) => kv.lock("a", given), [{ ifAvailable: true }]],
  ["get", (kv, given) => kv.get("a", given), [{ revison: 1 }, { rev: 1 }, { asOf: 1 }]],
  ["list", (kv, given) => kv.list(given), selections],
  ["count", (kv, given) => kv.count(given), [...selections, { cursor: "a" }]],
  [
    "watch",
    (kv, given) => kv.watch(given),
    [...selections, ...ranges, 7, { keys: ["a"] }, { prefx: "a" }, { since: 1 }],
  ],
  ["txn", (kv, given) => kv.txn(given), conditions],
  ["txn().put", (kv, given) => kv.txn().put("a", "1", given), allConditions],
  ["txn().delete", (kv, given) => kv.txn().delete("a", given), allConditions],
  ["txn().deletePrefix", (kv, given) => kv.txn().deletePrefix("a", given), ranges],
  ["txn().check", (kv, given) => kv.txn().check(given, given), [{ key: "a", exists: true }]],
  [
    "txn().commit",
    (kv, given) => kv.txn().delete("a").commit(given),
    [...allConditions, { idempotencyKey: "a" }],
  ],
  [
    "Namespaces.delete",
    (_, given, { fetch }) => new Namespaces("http://store.test", { fetch }).delete("a", given),
    [{ ifEmpty: true }, { prefix: "a" }, "key"],
  ],
  ["asKVNamespace", (kv, given) => asKVNamespace(kv, given), [{ conflict: "refuse" }]],
  ["put of Workers KV", (kv, given) => namespace(kv).put("a", "1", given), allConditions],
  ["delete of Workers KV", (kv, given) => namespace(kv).delete("a", given), allConditions],
  [
    "list of Workers KV",
    (kv, given) => namespace(kv).list(given),
    [...selections, ...ranges, { prefx: "a" }],
  ],
  ["setItem", (kv, given) => driver(kv).setItem("a", "1", given), allConditions],
  [
    "setItems",
    (kv, options) => driver(kv).setItems([{ key: "a", value: "1", options }]),
    allConditions,
  ],
  ["removeItem", (kv, given) => driver(kv).removeItem("a", given), allConditions],
  ["clear", (kv, given) => driver(kv).clear("", given), [...ranges, { prefix: "a" }]],
  ["set of Redis", (kv, given) => asRedis(kv).set("a", "1", given), [{ matchValue: "1" }]],
  ["scanIterator", (kv, given) => asRedis(kv).scanIterator(given).next(), selections],
])("%s refuses a restriction that it cannot apply, before any request", async (_, call, cases) => {
  const client = new ClientUnderTest();
  for (const given of cases) {
    const attempt = async () => call(client.kv, given, client);
    await expect(attempt(), JSON.stringify(given)).rejects.toThrow(/has no option|takes|needs/);
  }
  expect(client.requests).toEqual([]);
});

test("The store refuses a condition in the options of a transaction", async () => {
  const { kv } = new ClientUnderTest({ warn: () => {} });
  for (const options of [{ ifRevision: 1 }, { ifUnchanged: null }] as object[])
    await expect(kv.txn(options).put("a", "1").commit()).rejects.toMatchObject({ status: 400 });
});

test("Arguments that restrict nothing are accepted", async () => {
  const { kv } = new ClientUnderTest({ warn: () => {} });
  for (const options of [
    { Nx: false },
    { nx: null },
    { xx: undefined },
    { overwrite: true },
    { iframe: 1 },
  ])
    await kv.put("a", "1", options as object);
  const [listed] = (await kv.list({ prefix: undefined })).keys;
  await kv.put("b", "1", listed);
  await namespace(kv).put("c", "1", await kv.entry("a"));
  await driver(kv).setItem("d", "1", await driver(kv).getMeta("a"));
  expect(await kv.count()).toBe(4);
  // These pass an index after the key.
  await Promise.all(["a", "b"].map(namespace(kv).delete));
  const txn = kv.txn();
  ["c", "d"].forEach(txn.delete.bind(txn));
  await txn.commit();
  expect(await kv.count()).toBe(0);
});

test("An empty pattern matches only the empty key", async () => {
  const redis = asRedis(new ClientUnderTest().kv);
  for (const key of ["", "a"]) await redis.set(key, "1");
  expect(await Array.fromAsync(redis.scanIterator({ MATCH: "" }))).toEqual([[""]]);
});
