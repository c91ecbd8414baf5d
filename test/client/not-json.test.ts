/** The error for a stored value that is not JSON has its key, so that a reader can continue. */
import { expect, test } from "vitest";
import { history } from "../../src/client/history.ts";
import type { QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import { transact } from "../../src/structures/collection.ts";
import { onRealStores } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";

onRealStores();

const [key, prefix, type] = ["log/0000000000000001", "log/", "json"] as const;

test.each<[string, (kv: QuorumKV) => Promise<unknown>]>([
  ["get", (kv) => kv.get(key, type)],
  ["merged gets", (kv) => Promise.all(["a", "b", "c", key].map((each) => kv.get(each, type)))],
  ["a get of several keys", (kv) => kv.get([key], type)],
  ["entry", (kv) => kv.entry(key, { type })],
  ["update", (kv) => kv.update(key, () => 1, { type })],
  ["list", (kv) => kv.list({ values: true, type })],
  ["entries", (kv) => kv.entries({ type }).next()],
  ["watch", (kv) => kv.watch({ from: 0, type }).next()],
  ["follow", (kv) => kv.follow({ prefix, type }).next()],
  ["txn", (kv) => kv.txn().get(key, { type }).commit()],
  ["transact", (kv) => transact(kv, (tx) => tx.get(key, type))],
  ["history", (kv) => history(kv, key, { type }).next()],
])("%s names the key", async (_, read) => {
  const client = new ClientUnderTest();
  const url = `http://store.test/v1/ns/${client.store.namespace}/history?keep=1h`;
  await client.fetch(url, { method: "PUT" });
  await client.kv.put(key, "a note");
  await expect(read(client.kv)).rejects.toMatchObject({ code: "bad_value", details: { key } });
});

test("update names the key of a value that is not text", async () => {
  const { kv } = new ClientUnderTest();
  await kv.put(key, Uint8Array.of(255));
  const update = kv.update(key, (old) => `${old}!`);
  await expect(update).rejects.toMatchObject({ code: "bad_value", details: { key } });
});

async function withLog(): Promise<QuorumKV> {
  const { kv } = new ClientUnderTest();
  for (const value of ["1", "a note", "x".repeat(100_000), "2", "3"])
    await kv.append(prefix, value);
  return kv;
}

function keyOf(error: unknown): string {
  const { key: found } = (error as QuorumKVError).details;
  if (typeof found !== "string") throw error;
  return found;
}

test.each([
  ["follow", (kv: QuorumKV, after: string | null) => kv.follow({ prefix, after, type })],
  [
    "entries",
    (kv: QuorumKV, after: string | null) =>
      kv.entries({ prefix, start: after && `${after}\0`, type }),
  ],
])("A reader of %s that continues after the key gets each other entry once", async (_, read) => {
  const kv = await withLog();
  const values: unknown[] = [];
  for (let after: string | null = null, round = 0; round < 3; round++) {
    try {
      for await (const { value } of read(kv, after)) if (values.push(value) === 3) break;
    } catch (error) {
      after = keyOf(error);
    }
  }
  expect(values).toEqual([1, 2, 3]);
});

test("A reader of list gets the other entries from the ranges before and after the key", async () => {
  const kv = await withLog();
  const read = (start: string | null, end: string | null): Promise<unknown[]> =>
    kv.list({ prefix, start, end, values: true, type }).then(
      ({ keys }) => keys.map(({ value }) => value),
      async (error: unknown) => [
        ...(await read(start, keyOf(error))),
        ...(await read(`${keyOf(error)}\0`, end)),
      ],
    );
  expect(await read(null, null)).toEqual([1, 2, 3]);
});
