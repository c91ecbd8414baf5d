/** A builder keeps its steps after `commit()`, so a loop that fills it again would repeat its earlier writes. */
import { expect, test } from "vitest";
import type { Transaction } from "../../src/client/transaction.ts";
import { ClientUnderTest } from "./client-under-test.ts";

function open() {
  const { kv, faults } = new ClientUnderTest({ retryMs: 0 });
  const txn: Transaction = kv.txn();
  return { kv, txn, faults };
}

const refusal = { code: "bad_parameter", message: expect.stringContaining("could write twice") };
const ifOpen = { key: "open", exists: true };

test.each<[string, (txn: Transaction) => unknown]>([
  ["increment", (txn) => txn.increment("n")],
  ["put", (txn) => txn.put("a", "1")],
  ["check", (txn) => txn.check({ key: "n", exists: true })],
  ["otherwise", (txn) => txn.otherwise()],
])("After a commit, %s throws", async (_, add) => {
  const { txn } = open();
  await txn.get("n").commit();
  expect(() => add(txn)).toThrow("call txn() for each batch");
});

test("A second commit does not undo the write of another client", async () => {
  const { kv, txn } = open();
  await txn.put("a", "1").commit();
  await kv.put("a", "2");
  await expect(txn.commit()).rejects.toMatchObject({ ...refusal, outcome: "applied" });
  expect(await kv.get("a")).toBe("2");
});

test("Reads can be committed again, also concurrently", async () => {
  const { kv, txn } = open();
  await txn.get("a").commit();
  await kv.put("a", "1");
  for (const { results } of await Promise.all([txn.commit(), txn.commit()]))
    expect(results).toMatchObject([{ entry: { value: "1" } }]);
});

test("With an idempotency key, a further commit is a retry", async () => {
  const { kv, faults } = open();
  const txn = kv.txn({ idempotencyKey: "order-1" }).increment("n");
  faults.push("loseResponse");
  await expect(txn.commit()).rejects.toMatchObject({ outcome: "unknown" });
  for (const _ of [1, 2]) expect((await txn.commit()).results[0].value).toBe(1);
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
  const { kv, txn } = open();
  await Promise.allSettled([fill(txn).commit()]);
  await kv.put("open", "1");
  await txn.commit();
  expect(await kv.get("n")).toBe("1");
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
])("An increment that ran %s is not repeated", async (_, commit) => {
  const opened = open();
  await commit(opened);
  await expect(opened.txn.commit()).rejects.toMatchObject(refusal);
  expect(await opened.kv.get("n")).toBe("1");
});

test("An increment in flight is not repeated", async () => {
  const { kv, txn } = open();
  const first = txn.increment("n").commit();
  await expect(txn.commit()).rejects.toMatchObject({ ...refusal, outcome: "unknown" });
  await first;
  expect(await kv.get("n")).toBe("1");
});
