/** Conditions, and JSON in transactions and watches. */
import { expect, expectTypeOf, test } from "vitest";
import type { Condition } from "../../src/client/index.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

test.each<[Condition, boolean]>([
  [{ key: "n", version: 2 }, true],
  [{ key: "n", version: 1 }, false],
  [{ key: "none", version: 0 }, true],
  [{ key: "n", version: { gt: 2 } }, false],
  [{ key: "n", revision: { gte: 2, lt: 3 } }, true],
  [{ key: "n", createRevision: { gt: 1 } }, false],
  [{ key: "n", value: { gte: 5 }, version: { lte: 2 } }, true],
  [{ key: "n", value: { lt: 5 } }, false],
  [{ key: "none", value: { lt: 1 } }, true],
  [{ key: "n", value: 5 }, true],
  [{ key: "n", value: 0 }, false],
  [{ key: "seat", value: { free: true } }, true],
  [{ key: "seat", value: { free: false } }, false],
  [{ key: "range", value: '{"gt":1}' }, true],
  [{ key: "flag", value: false }, true],
  [{ key: "n", value: new Uint8Array([53]) }, true],
])("The condition %j is %s", async (condition, holds) => {
  const { kv } = new ClientUnderTest();
  for (const value of [4, 5]) await kv.put("n", value);
  await kv.txn().put("seat", { free: true }).put("range", { gt: 1 }).put("flag", false).commit();
  expect((await kv.txn().check(condition).put("done", "1").commit()).succeeded).toBe(holds);
});

test.each([{ ge: 1 }, { $gt: 1 }, { eq: 1 }, { gt: undefined }, { lt: 1.5 }])(
  "The wrong comparison %j is an error, and not a condition that fails",
  async (value) => {
    const transaction = new ClientUnderTest().kv.txn().check({ key: "n", value }).delete("n");
    await expect(transaction.commit()).rejects.toMatchObject({ code: "bad_body" });
  },
);

test("A comparison with NaN is an error", () => {
  const condition = { key: "n", value: { gt: Number.NaN } };
  expect(() => new ClientUnderTest().kv.txn().check(condition)).toThrow('NaN at "gt"');
});

test("Each get of a transaction has its own type, in either branch", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("a", { n: 1 });
  const { results } = await kv
    .txn()
    .get<{ n: number }>("a", "json")
    .get("a")
    .get("a", { type: "text" })
    .get("a", "arrayBuffer")
    .get("none", "json")
    .commit();
  expectTypeOf(results[0].entry!.value).toEqualTypeOf<{ n: number } | null>();
  expectTypeOf(results[2].entry!.value).toEqualTypeOf<string | null>();
  expectTypeOf(results[3].entry!.value).toEqualTypeOf<ArrayBuffer | null>();
  const text = '{"n":1}';
  const values = [{ n: 1 }, text, text, new TextEncoder().encode(text).buffer];
  expect(results).toMatchObject([
    ...values.map((value) => ({ entry: { value } })),
    { entry: null },
  ]);
  const failing = kv.txn().check({ key: "a", exists: false }).get("a").otherwise().get("a", "json");
  expect((await failing.commit()).results).toMatchObject([{ entry: { value: { n: 1 } } }]);
});

test("A value that is not JSON does not hide that the transaction was applied", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("a", "text");
  await expect(kv.txn().get("a", "json").increment("n").commit()).rejects.toMatchObject({
    code: "bad_value",
    outcome: "applied",
    message: expect.stringContaining('(key "a")'),
  });
  expect(await kv.get("n")).toBe("1");
});

test("A watch parses JSON, and names a key whose value is none", async () => {
  const { kv } = new ClientUnderTest();
  const { revision: from } = await kv.put("first", "1");
  await kv.put("a", { n: 1 });
  await kv.delete("a");
  await kv.put("long", { text: "x".repeat(70_000) });
  await kv.put("b", "text");
  const watch = kv.watch<{ n: number }>({ from, type: "json" });
  const { value: event } = await watch.next();
  expectTypeOf(event!.value).toEqualTypeOf<{ n: number } | undefined>();
  expect(event).toMatchObject({ key: "a", value: { n: 1 } });
  expect((await watch.next()).value).toEqual({
    type: "delete",
    key: "a",
    revision: from + 2,
    last: true,
  });
  expect((await watch.next()).value).toMatchObject({
    key: "long",
    value: { text: "x".repeat(70_000) },
  });
  const error = { code: "bad_value", message: expect.stringContaining('(key "b")') };
  await expect(watch.next()).rejects.toMatchObject(error);
});

test.each(["stream", "buffer"])("The type %s is refused at once", (type) => {
  const { kv } = new ClientUnderTest();
  expect(() => kv.txn().get("a", type as never)).toThrow("arrayBuffer");
  expect(() => kv.watch({ type: type as never })).toThrow("arrayBuffer");
});
