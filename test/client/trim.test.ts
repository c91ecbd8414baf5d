/** `deletePrefix` with `end` deletes the keys before a key, and never more. */
import { expect, test } from "vitest";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

test("Each request of a deletion keeps the end and all later keys", async () => {
  const { kv } = new ClientUnderTest();
  for (let start = 1000; start < 2100; start += 100) {
    const txn = kv.txn();
    for (let i = start; i < start + 100; i++) txn.put(`log/${i}`, "");
    await txn.commit();
  }
  await kv.put("before", "");
  expect(await kv.deletePrefix("log/", { end: "log/2097" })).toBe(1097);
  expect(await kv.deletePrefix("log/", { end: "log/2097\0" })).toBe(1);
  const { keys } = await kv.list();
  expect(keys.map(({ name }) => name)).toEqual(["before", "log/2098", "log/2099"]);
});

test.each([
  ["log/", { end: undefined }],
  ["log/", { end: null }],
  ["log/", { end: "" }],
  ["log/", { end: 5 }],
  ["log/", { end: "outbox/1" }],
  ["log/", { end: "log/\ud800" }],
  ["log/", Object.create({ end: undefined })],
  ["", { all: true, end: undefined }],
  ["", { all: true, end: "" }],
  ["", { end: "m" }],
])("deletePrefix(%j, %o) throws, and deletes nothing", async (prefix, options) => {
  const { kv } = new ClientUnderTest();
  await kv.put("log/1", "");
  await expect(kv.deletePrefix(prefix, options)).rejects.toMatchObject({
    code: "bad_parameter",
    outcome: "not_applied",
  });
  expect(await kv.count()).toBe(1);
});
