/** Batch writes of the adapters, `rewrite` and a restore from the history send several transactions at once. */
import { expect, test } from "vitest";
import * as z from "zod/mini";
import { asRedis } from "../../src/adapters/redis.ts";
import quorumkvDriver from "../../src/adapters/unstorage.ts";
import { Plan } from "../../src/admin/history/plan.ts";
import { applyPlan } from "../../src/admin/history/restore.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { connectionOf } from "../../src/client/quorumkv.ts";
import { collection, type RewriteResult } from "../../src/structures/collection.ts";
import { previousRelease } from "../support/clusters/rolling-cluster.ts";
import { importRelease } from "../world/releases.ts";
import { codeOf, type Interceptor, type Store, withStore } from "./store.ts";

const names = (count: number, prefix = "k") =>
  Array.from({ length: count }, (_, i) => `${prefix}${10_000 + i}`);
const setItems = (client: QuorumKV, keys: string[], value = "v") =>
  quorumkvDriver({ client, all: true }).setItems(keys.map((key) => ({ key, value })));
const problem = (outcome: string, retryable = false): Response =>
  Response.json({ code: "unavailable", detail: "down", outcome, retryable }, { status: 503 });

const Row = z.object({ n: z.number() });
const rows = collection("rows", Row, { unique: { n: (row) => row.n } });
const add = (by: number) => (old: unknown) => ({ n: (old as { n: number }).n + by });
const numbers = async ({ kv }: Store) =>
  (await rows(kv).list({ limit: 1000 })).items.map(({ value }) => value.n);
const from = (first: number, length: number) => Array.from({ length }, (_, i) => first + i);

/** Stores the numbers from 0. A batch of `rewrite` has 42 records. */
async function fillRows({ kv }: Store, count: number) {
  const items = names(count, "rows/").map((key, n) => ({ key, value: JSON.stringify({ n }) }));
  await quorumkvDriver({ client: kv, all: true }).setItems(items);
  await rows(kv).buildIndexes();
}

async function rewrite(kv: QuorumKV, by: number, limit?: number) {
  let cursor: string | null = null;
  do {
    const page: RewriteResult = await rows(kv).rewrite({ cursor, change: add(by), limit });
    expect(page.failed).toEqual([]);
    ({ cursor } = page);
  } while (cursor !== null);
}

/** Overwrites keys, and returns the function that restores them. */
async function overwrite({ kv, world }: Store, count: number) {
  await world.succeed("enam", "PUT", "/v1/ns/shop/history?keep=1h");
  await setItems(kv, names(count), "old");
  const { revision } = await kv.list({ limit: 1 });
  await setItems(kv, names(count), "new");
  return async (client: QuorumKV) => {
    const connection = connectionOf(client);
    const scope = { revision, prefix: "k", excluded: [], onlyMissing: false };
    const plan = await Plan.create(connection, scope);
    expect((await applyPlan(connection, plan, {})).change).toBe(count);
  };
}

/** Returns the most requests of which each began after the previous one had ended. */
async function roundTripsOf(store: Store, work: (kv: QuorumKV) => Promise<unknown>) {
  let longest = 0;
  const intercept: Interceptor = (_, send) => {
    const place = longest + 1;
    return send().finally(() => (longest = Math.max(longest, place)));
  };
  await work(store.open({ intercept }));
  return longest;
}

test("Writing or deleting 14 transactions of keys takes 4 round trips", () =>
  withStore(async (store) => {
    const keys = names(14 * 128);
    expect(await roundTripsOf(store, (kv) => setItems(kv, keys))).toBeLessThanOrEqual(4);
    const del = async (kv: QuorumKV) =>
      expect(await asRedis(kv, "", { all: true }).del([...keys, "none"])).toBe(keys.length);
    expect(await roundTripsOf(store, del)).toBeLessThanOrEqual(4);
  }));

test("The last write of a key wins, even if an earlier transaction is slow", () =>
  withStore(async (store) => {
    const client = store.open({
      async intercept({ body }, send) {
        if (body.includes("early")) await store.world.pause(100);
        return send();
      },
    });
    const items = names(3 * 128).map((key) => ({ key, value: "v" }));
    items[200] = { key: "twice", value: "early" };
    items[300] = { key: "twice", value: "late" };
    await quorumkvDriver({ client, all: true }).setItems(items);
    expect(await store.kv.get("twice")).toBe("late");
  }));

test("A batch write that fails awaits its round, sends no other, and counts the written keys", () =>
  withStore(async (store) => {
    const failing = (key: string) =>
      store.open({
        intercept: async ({ body }, send) => (body.includes(key) ? problem("not_applied") : send()),
      });
    await expect(setItems(failing("k10000"), names(2000))).rejects.toMatchObject({
      outcome: "not_applied",
    });
    const error = await setItems(failing("k10128"), names(2000)).catch((each: unknown) => each);
    await store.world.pause(5000);
    const written = await store.kv.count({ prefix: "k" });
    expect(error).toMatchObject({ code: "unavailable", outcome: "unknown", details: { written } });
    expect(written).toBe(256);
  }));

test("A batch write with a timeout of 2 s passes a link of 32 KB/s", () =>
  withStore(async (store) => {
    for (const region of ["enam", "wnam", "weur"] as const)
      store.world.setRate("sam", region, 32_000);
    await setItems(store.open({ from: "sam", timeout: "2s" }), names(512), "x".repeat(100));
    expect(await store.kv.count({ prefix: "k" })).toBe(512);
  }));

test("A scan of Redis yields pages of COUNT keys", () =>
  withStore(async ({ kv }) => {
    await setItems(kv, names(250));
    const sizes = (COUNT?: number) =>
      Array.fromAsync(
        asRedis(kv, "", { all: true }).scanIterator({ MATCH: "k*", COUNT }),
        (page) => page.length,
      );
    expect([await sizes(), await sizes(125)]).toEqual([
      [100, 100, 50],
      [125, 125],
    ]);
  }));

test("`scanIterator` yields a rare match without waiting for a full page", () =>
  withStore(async ({ kv }) => {
    await setItems(kv, ["a-rare", ...names(250), "z-rare"]);
    const pages = await Array.fromAsync(
      asRedis(kv, "", { all: true }).scanIterator({ MATCH: "*-rare" }),
    );
    expect(pages).toEqual([["a-rare"], ["z-rare"]]);
  }));

test("A rewrite of 400 records takes at most 16 round trips", () =>
  withStore(async (store) => {
    await fillRows(store, 400);
    expect(await roundTripsOf(store, (kv) => rewrite(kv, 1000))).toBeLessThanOrEqual(16);
    expect(await numbers(store)).toEqual(from(1000, 400));
  }));

test("A rewrite gives a record the unique value that an earlier batch frees", () =>
  withStore(async (store) => {
    await fillRows(store, 130);
    await rewrite(store.kv, -1);
    expect(await numbers(store)).toEqual(from(-1, 130));
  }));

test("A rewrite converts no record twice if a busy one uses up the requests of its page", () =>
  withStore(async (store) => {
    await fillRows(store, 101);
    let writes = 0;
    const kv = store.open({
      async intercept({ body }, send) {
        if (body.includes('"put","key":"rows/10000') && writes++ < 25)
          await rows(store.kv).put("10000", { n: 0 });
        return send();
      },
    });
    await rewrite(kv, 1000, 101);
    expect(await numbers(store)).toEqual(from(1000, 101));
  }));

test("A rewrite does not repeat a batch whose commit has an unknown outcome", () =>
  withStore(async (store) => {
    await fillRows(store, 101);
    let losses = 0;
    const kv = store.open({
      retryMs: 0,
      async intercept({ body }, send) {
        const response = await send();
        const isLost = body.includes('"put","key":"rows/10050') && losses++ === 0;
        return isLost ? problem("unknown", true) : response;
      },
    });
    expect(await codeOf(rewrite(kv, 1000))).toBe("unavailable");
    expect(await numbers(store)).toEqual(from(1000, 101));
  }));

test("Through a binding, or with a timeout, a page of rewrite has 100 records", () =>
  withStore(async (store) => {
    await fillRows(store, 101);
    const bound = new QuorumKV(store.world.binding("enam", { signal: null }), {
      namespace: "shop",
    });
    await rows(bound).rewrite({ change: add(1000) });
    await rows(store.kv).rewrite({ change: add(1000), timeout: "1m" });
    expect(await numbers(store)).toEqual([...from(2000, 100), 100]);
  }));

test("A restore of 10 transactions of overwritten keys takes at most 20 round trips", () =>
  withStore(async (store) => {
    expect(await roundTripsOf(store, await overwrite(store, 1280))).toBeLessThanOrEqual(20);
  }));

test.each([
  ["this release", 20_000, 1],
  ["the previous release", 1500, 3],
])(
  "With a store of %s, a count of %i records takes %i round trips, and leaves out other collections in its folder",
  async (release, records, roundTrips) =>
    withStore(
      async (store) => {
        const nested = ["rows/10500/a", "rows/13900/a", "rows/13900:indexes"];
        await setItems(store.kv, [...names(records, "rows/"), ...nested]);
        const count = async (kv: QuorumKV) => expect(await rows(kv).count()).toBe(records);
        expect(await roundTripsOf(store, count)).toBe(roundTrips);
      },
      release === "this release" ? {} : { worker: await importRelease(previousRelease) },
    ),
);

/** Each prepares the store, and returns the work. */
const operations = {
  "a batch write": async () => (kv: QuorumKV) => setItems(kv, names(5000), "x".repeat(200)),
  "a rewrite": (store: Store) =>
    fillRows(store, 1000).then(() => (kv: QuorumKV) => rewrite(kv, 5000)),
  "a restore": (store: Store) => overwrite(store, 3000),
};

/** Returns the statuses of the failed requests of other clients. */
async function failuresBeside(
  store: Store,
  work: (kv: QuorumKV) => Promise<unknown>,
  failsOver: boolean,
) {
  const { world } = store;
  world.setCapacity({ slowdown: failsOver ? 1 : 4 });
  // No isolate sees two requests of a round, so none can pace them.
  let [requests, commits, open, most] = [0, 0, 0, 0];
  const fetch = (url: string, init?: RequestInit): Promise<Response> => {
    const isCommit = Number((init?.body as string | undefined)?.includes('"put"') ?? false);
    most = Math.max(most, (open += isCommit));
    if (failsOver && isCommit && ++commits === 12) world.strike("1", "dead");
    const binding = world.binding("enam", { isolate: 3 + (requests++ % 30) });
    return binding.fetch(url, init).finally(() => (open -= isCommit));
  };
  const progress = { isOver: false };
  const bulk = work(store.open({ fetch })).finally(() => (progress.isOver = true));
  const others: Promise<{ status: number }>[] = [];
  while (!progress.isOver) {
    others.push(
      world.ask("enam", "PUT", "/keys/small", { body: "x", isolate: 1 }),
      world.ask("enam", "GET", "/keys/a", { isolate: 2 }),
    );
    await world.pause(50);
  }
  await bulk;
  expect(most).toBeGreaterThan(1);
  expect(commits >= 12).toBe(failsOver);
  return (await Promise.all(others)).map(({ status }) => status).filter((status) => status >= 300);
}

/** With a commit of 300 ms, the rounds on slow objects would not grow at all. */
const weather = { jitter: 0, roundTripMs: (a: string, b: string) => (a === b ? 0 : 60) };

for (const [name, prepare] of Object.entries(operations))
  test.each([
    ["On objects that are 4 times slower", false],
    ["During a failover", true],
  ])(`%s, ${name} fails no call of another client`, { tags: "long" }, (_, failsOver) =>
    withStore(
      async (store) => {
        expect(await failuresBeside(store, await prepare(store), failsOver)).toEqual([]);
      },
      { weather, seed: 7 },
    ),
  );
