/** Parallel reads of values of 10 to 200 KB all succeed, and take few requests. test/client/read-bursts.slow.test.ts has the client's rule. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { type Store, withStore } from "../../structures/store.ts";
import { burst } from "../../support/clients/burst.ts";

const valueOf = (key: string, bytes: number): string => key.padEnd(bytes, "x");

/** Fills a store, and runs a test with its keys. */
const withValues = (
  count: number,
  bytes: number,
  work: (store: Store, keys: string[]) => Promise<void>,
  options = {},
) =>
  withStore(
    async (store) => {
      const keys = Array.from({ length: count }, (_, i) => `k${i}`);
      for (const left = [...keys]; left.length > 0;) {
        const txn = store.kv.txn();
        for (const key of left.splice(0, 900_000 / bytes)) txn.put(key, valueOf(key, bytes));
        await txn.commit();
      }
      await work(store, keys);
    },
    { hasLightBodies: true, ...options },
  );

/** Makes parallel gets, and returns the errors and the keys with wrong values. */
const getEach = (kv: QuorumKV, keys: string[], bytes: number) =>
  burst(keys.length, async (i) => {
    if ((await kv.get(keys[i]!)) !== valueOf(keys[i]!, bytes)) throw new Error(keys[i]);
  }).then((errors) => errors.map(String));

test("64 parallel gets of 10 KB take 2 requests", () =>
  withValues(64, 10_000, async (store, keys) => {
    const kv = store.open({ mergeGets: true });
    const read = async () => expect(await getEach(kv, keys, 10_000)).toEqual([]);
    expect(await store.count(read)).toBe(2);
  }));

test("A get of 128 keys of 30 KB takes 4 requests", () =>
  withValues(128, 30_000, async (store, keys) => {
    const read = async () => {
      const values = await store.kv.get(keys);
      expect(keys.filter((key) => values.get(key) !== valueOf(key, 30_000))).toEqual([]);
    };
    expect(await store.count(read)).toBe(4);
  }));

test("200 parallel gets of 100 KB succeed: merged, alone, and through a binding", () =>
  withValues(200, 100_000, async (store, keys) => {
    const merging = store.open({ from: "sam", mergeGets: true });
    const read = async () => expect(await getEach(merging, keys, 100_000)).toEqual([]);
    expect(await store.count(read)).toBe(22);
    const binding = store.world.binding("sam", { signal: null });
    for (const kv of [store.open({ from: "sam" }), new QuorumKV(binding, { namespace: "shop" })])
      expect(await getEach(kv, keys, 100_000)).toEqual([]);
  }));

test.for([true, false])("Gets that take 15 s on a slow link succeed (merged: %s)", (mergeGets) =>
  withValues(90, 50_000, async (store, keys) => {
    const kv = store.open({ from: "sam", mergeGets });
    await kv.get("none");
    for (const region of ["enam", "wnam", "weur"] as const)
      store.world.setRate(region, "sam", 300_000);
    expect(await getEach(kv, keys, 50_000)).toEqual([]);
  }),
);

test("Omitted values are current, also if they grow or are deleted before their request", () =>
  withValues(8, 100_000, async (store, keys) => {
    let sent = 0;
    const kv = store.open({
      mergeGets: true,
      async intercept(_, send) {
        if (++sent === 2) await store.kv.put("k6", "x".repeat(1_100_000));
        if (sent === 2) await store.kv.delete("k7");
        return send();
      },
    });
    const values = await Promise.all(keys.map((key) => kv.get(key)));
    expect(values.slice(5).map((value) => value?.length)).toEqual([100_000, 1_100_000, undefined]);
  }));

test("In an outage, the gets of omitted values do not fail one request after the other", () =>
  withValues(64, 100_000, async (store, keys) => {
    let sent = 0;
    const kv = store.open({
      mergeGets: true,
      retryMs: 1000,
      intercept: (_, send) => (sent++ ? Promise.reject(new TypeError("fetch failed")) : send()),
    });
    const startMs = Date.now();
    expect(await getEach(kv, keys, 100_000)).toHaveLength(62);
    expect(Date.now() - startMs).toBeLessThan(2500);
  }));

test("Omitted values still share requests after other gets were aborted", () =>
  withValues(64, 100_000, async (store, keys) => {
    const controller = new AbortController();
    const kv = store.open({
      mergeGets: true,
      intercept: (_, send) => send().finally(() => controller.abort()),
    });
    const get = (i: number) => kv.get(keys[i]!, i < 12 ? { signal: controller.signal } : {});
    const read = async () => expect(await burst(64, get)).toHaveLength(12);
    expect(await store.count(read)).toBe(7);
  }));
