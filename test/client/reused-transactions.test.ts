/** A builder keeps its steps after `commit()`, so a loop that fills it again would repeat its earlier writes. */
import { expect, test } from "vitest";
import type { Transaction } from "../../src/client/transaction.ts";
import { ClientUnderTest } from "./client-under-test.ts";

function open() {
  const warnings: string[] = [];
  const { kv, faults } = new ClientUnderTest({ retryMs: 0, warn: (text) => warnings.push(text) });
  const txn: Transaction = kv.txn();
  return { kv, txn, faults, warnings };
}

const refusal = {
  code: "bad_parameter",
  outcome: "not_applied",
  message: expect.stringContaining("repeat an increment"),
};
const warning = expect.stringContaining("after commit()");
const ifOpen = { key: "open", exists: true };

test.each<[string, (txn: Transaction) => unknown]>([
  ["increment", (txn) => txn.increment("n")],
  ["put", (txn) => txn.put("a", "1")],
  ["check", (txn) => txn.check({ key: "n", exists: true })],
  ["otherwise", (txn) => txn.otherwise()],
])("After a committed increment, %s warns, and each later commit throws", async (_, add) => {
  const { kv, txn, warnings } = open();
  await txn.increment("n").commit();
  add(txn);
  expect(warnings).toEqual([warning]);
  await expect(txn.commit()).rejects.toMatchObject(refusal);
  await expect(txn.commit()).rejects.toMatchObject(refusal);
  expect(await kv.get("n")).toBe("1");
});

test("Other operations are sent again, with one warning for each batch", async () => {
  const { txn, warnings } = open();
  await txn.put("a", "1").increment("n", 0).commit();
  await txn.put("b", "1").delete("c").commit();
  expect((await txn.increment("n").commit()).results).toHaveLength(5);
  expect((await txn.commit()).results[4]).toMatchObject({ value: 2 });
  expect(warnings).toEqual([warning, warning]);
});

test("An unchanged transaction can be committed again, also concurrently", async () => {
  const { kv, txn, warnings } = open();
  await txn.increment("n").commit();
  await Promise.all([txn.commit(), txn.commit()]);
  expect([await kv.get("n"), warnings]).toEqual(["3", []]);
});

test.each<[string, (txn: Transaction) => Transaction]>([
  ["a failed condition", (txn) => txn.check(ifOpen).increment("n")],
  ["the other branch", (txn) => txn.check(ifOpen).increment("n").otherwise().get("n")],
  [
    "a condition that held",
    (txn) => txn.check({ key: "open", exists: false }).otherwise().increment("n"),
  ],
  ["a refused operation", (txn) => txn.increment("n").increment("open", -1, { min: 0 })],
])("An increment that did not run because of %s can be sent again", async (_, fill) => {
  const { kv, txn, warnings } = open();
  await Promise.allSettled([fill(txn).commit()]);
  await kv.put("open", "1");
  await txn.get("a").commit();
  expect([await kv.get("n"), warnings]).toEqual(["1", [warning]]);
});

test.each<[string, (opened: ReturnType<typeof open>) => Promise<unknown>]>([
  ["in otherwise()", ({ txn }) => txn.check(ifOpen).otherwise().increment("n").commit()],
  [
    "with an unknown outcome",
    async ({ kv, txn, faults }) => {
      await kv.put("a", "1");
      faults.push("loseResponse");
      await expect(txn.increment("n").commit()).rejects.toMatchObject({ outcome: "unknown" });
    },
  ],
  [
    "before a result that is not JSON",
    async ({ txn }) => {
      txn.increment("n").put("a", "{").get("a", "json");
      await expect(txn.commit()).rejects.toMatchObject({ outcome: "applied" });
    },
  ],
  [
    "before a commit whose condition failed",
    async ({ txn }) => {
      await txn.check({ key: "n", exists: false }).increment("n").commit();
      await txn.commit();
    },
  ],
])("An increment that ran %s is not repeated", async (_, commit) => {
  const opened = open();
  await commit(opened);
  await expect(opened.txn.get("n").commit()).rejects.toMatchObject(refusal);
  expect(await opened.kv.get("n")).toBe("1");
});

test("An increment in flight is not repeated", async () => {
  const { kv, txn } = open();
  const first = txn.increment("n").commit();
  await expect(txn.increment("n").commit()).rejects.toMatchObject(refusal);
  await first;
  expect(await kv.get("n")).toBe("1");
});

test("An increment that is added during a commit is not part of that commit", async () => {
  const { kv, txn } = open();
  const first = txn.put("a", "1").commit();
  txn.increment("n");
  await first;
  await txn.commit();
  expect(await kv.get("n")).toBe("1");
});
