import { expect, test } from "vitest";
import { ClientUnderTest } from "./client-under-test.ts";

test("A failed transaction names each key whose condition failed, once", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put("a", "1");
  const { failed } = await kv
    .txn()
    .check({ key: "a", exists: true, value: "1" })
    .check({ key: "b", exists: true, version: 1 })
    .ifUnchanged("c", null)
    .check({ key: "d", value: { gt: 0 } })
    .put("a", "2")
    .commit();
  expect(failed).toEqual(["b", "d"]);
});
