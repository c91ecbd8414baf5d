/** Counts, folders, and reads at a time. */
import { expect, test, vi } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { onRealStores, startMs } from "../edge/store-under-test.ts";
import { ClientUnderTest } from "./client-under-test.ts";
import { jsonResult } from "./store-response.ts";

onRealStores();

test("count and delimiter describe a folder", async () => {
  const { kv } = new ClientUnderTest();
  for (const key of ["a/1", "a/b/1", "a/b/2", "a/c/1", "b"]) await kv.put(key, "1");
  const ranges = [{}, { prefix: "a/" }, { start: "a/b/2", end: "b" }, { prefix: "none" }];
  expect(await Promise.all(ranges.map((range) => kv.count(range)))).toEqual([5, 4, 2, 0]);
  const folder = await kv.list({ prefix: "a/", delimiter: "/" });
  expect([folder.keys.length, ...folder.prefixes]).toEqual([1, "a/b/", "a/c/"]);
  expect(await kv.list()).not.toHaveProperty("prefixes");
});

test.each([{}, { at: "1m ago" }])("count adds up its requests at one revision (%j)", async (at) => {
  const queries: object[] = [];
  const fetch = async (url: string): Promise<Response> => {
    const isFirst = queries.push(Object.fromEntries(new URL(url).searchParams)) === 1;
    return jsonResult({
      count: isFirst ? 100_000 : 5,
      cursor: isFirst ? "c" : null,
      revision: 7,
    });
  };
  expect(await new QuorumKV({ fetch }).count({ prefix: "a", ...at })).toBe(100_005);
  const query = { count: "true", prefix: "a" };
  expect(queries).toEqual([
    { ...query, ...at },
    { ...query, cursor: "c", revision: "7" },
  ]);
});

/** Returns a client at the third minute. "a" and "b" were "old" in the first minute, and "a" is "new" now. */
async function withHistory(old = "old"): Promise<ClientUnderTest> {
  const client = new ClientUnderTest();
  const { kv, store } = client;
  await kv.put("a", "first");
  await client.fetch(`http://store.test/v1/ns/${store.namespace}/history?keep=1h`, {
    method: "PUT",
  });
  for (const key of ["a", "b"]) await kv.put(key, old);
  vi.setSystemTime(startMs + 60_000);
  await kv.txn().put("a", "new").delete("b").commit();
  vi.setSystemTime(startMs + 120_000);
  return client;
}

const time = new Date(startMs + 30_000);

test.each([time, time.toISOString(), time.getTime() / 1000, "90s ago"])(
  "All reads show the state at %j",
  async (at) => {
    const client = await withHistory();
    for (const kv of [client.kv, client.kv.cached(1), client.kv.session()]) {
      expect(await kv.get("a", { at })).toBe("old");
      expect([...(await kv.get(["a", "b"], { at })).values()]).toEqual(["old", "old"]);
      expect([await kv.has("b", { at }), await kv.count({ at })]).toEqual([true, 2]);
      const values: string[] = [];
      for await (const { value } of kv.entries({ at, pageSize: 1 })) values.push(value);
      expect(values).toEqual(["old", "old"]);
    }
  },
);

test("Later requests of a call keep the revision of the first, while the time moves on", async () => {
  const old = "x".repeat(1_100_000);
  const client = await withHistory(old);
  const fetch = (url: string, init?: RequestInit): Promise<Response> =>
    client.fetch(url, init).finally(() => vi.setSystemTime(startMs + 200_000));
  const kv = new QuorumKV({ url: "http://store.test", namespace: client.store.namespace, fetch });
  const options = { at: "90s ago" };
  const keys = [...Array.from({ length: 128 }, (_, i) => `k${i}`), "a"];
  expect((await kv.get(keys, options)).get("a")?.length).toBe(old.length);
  vi.setSystemTime(startMs + 120_000);
  const { keys: listed } = await kv.list({ ...options, values: true });
  expect(listed.map(({ value }) => value.length)).toEqual([old.length, old.length]);
});

test("A read at a time never falls back to the present", async () => {
  const client = await withHistory();
  const problem = { code: "compacted", outcome: "not_applied", retryable: false, detail: "" };
  client.faults.push(null, Response.json(problem, { status: 410 }));
  const keys = Array.from({ length: 129 }, (_, i) => `k${i}`);
  await expect(client.kv.get(keys, { at: time })).rejects.toMatchObject({ code: "compacted" });
});

test.each([
  [{ at: new Date(Number.NaN) }, "bad_parameter"],
  [{ at: "yesterday" }, "bad_parameter"],
  [{ at: time, revision: 1 }, "bad_parameter"],
  [{ at: new Date(0) }, "compacted"],
])("%j is an error", async (options, code) => {
  const { kv } = await withHistory();
  await expect(kv.get("a", options)).rejects.toMatchObject({ code });
  await expect(kv.get(["a"], options)).rejects.toMatchObject({ code });
});
