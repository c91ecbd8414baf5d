// @module-tag long
/** The Worker of docs/reference/details/watches.md on workerd. The tests continue each other. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorumKV, type Transaction } from "../../src/client/index.ts";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

interface Message {
  readonly type: "change" | "copied";
  readonly key: string;
  readonly value: string | null;
  readonly revision: number;
  readonly tooLarge?: true;
}

/** The behaviour of the binding during a run. */
interface Plan {
  /** The run fails after this many calls of the store and the webhook together. */
  readonly subrequests?: number;
  /** The store moves the position, but neither that response nor any later one arrives. */
  readonly losesCommit?: boolean;
}

const root = join(import.meta.dirname, "../..");
const token = "root-token-".padEnd(40, "x");
const received: Message[] = [];
/** The next calls of the webhook respond with the results of these functions. */
const responses: (() => Promise<number>)[] = [];
/** The default limit of `express.json()`. */
const maxBodyBytes = 102_400;
let miniflare: Miniflare;
let url: string;
let kv: QuorumKV;

const page = readFileSync(join(root, "docs/reference/details/watches.md"), "utf8");
const recipe = /^```ts\n(.*?)^```$/ms.exec(page)![1]!.replace("20_000", "200_000");

/** Runs the trigger with a `Plan`. Returns the most bytes that the run has read from the store between two calls of the webhook. */
const observed = `
  ${recipe.replace("export default", "const feed =")}
  let plan = {}, calls = 0, bytes = 0, mostBytes = 0;
  function count() {
    if (++calls > plan.subrequests) throw new Error("Too many subrequests.");
  }
  const fetch = (...request) => (count(), (bytes = 0), globalThis.fetch(...request));
  const observe = (store) => ({
    async fetch(url, init) {
      // The client does not retry this error, so the run ends at once.
      if (++calls > plan.subrequests) return Response.json({ code: "forbidden" }, { status: 403 });
      const response = await store.fetch(url, init);
      const body = await response.arrayBuffer();
      mostBytes = Math.max(mostBytes, (bytes += body.byteLength));
      if (plan.losesCommit && String(init?.body).includes('"op":"put"')) {
        plan = { subrequests: 0 };
        throw new Error("Network connection lost.");
      }
      return new Response(body, response);
    },
  });
  export default {
    scheduled: (controller, env) => ((plan = {}), feed.scheduled(controller, env)),
    async fetch(request, env) {
      [plan, calls, bytes, mostBytes] = [await request.json(), 0, 0, 0];
      const isOk = await feed.scheduled({}, { KV: observe(env.KV) }).then(() => true, () => false);
      return Response.json({ isOk, mostBytes });
    },
  };`;

/** The recipe with the page's function for a Queue. */
const forQueue = recipe.replace(
  /^async function send\(.*?^}$/ms,
  () => /^```js\n(.*?)^```$/ms.exec(page)?.[1] ?? "",
);

const consumer = `export default {
  queue: ({ messages }, env) => env.TEST.fetch("http://test", { method: "POST", body: JSON.stringify(messages.map(({ body }) => body)) }),
};`;
const queued: Message[] = [];

async function bundle(contents: string) {
  const { outputFiles } = await build({
    stdin: { contents, loader: "ts", resolveDir: root },
    alias: { quorumkv: join(root, "src/client/index.ts") },
    external: ["cloudflare:workers"],
    bundle: true,
    format: "esm",
    write: false,
  });
  return [{ type: "ESModule" as const, path: "feed.mjs", contents: outputFiles[0]!.text }];
}

beforeAll(async () => {
  const props = { namespace: "shop", can: ["read", "write", "watch"] };
  miniflare = new Miniflare(
    convertV4MiniflareOptions({
      host: "127.0.0.1",
      port: 0,
      cf: false,
      handleStructuredLogs: () => {},
      workers: [
        {
          name: "store",
          compatibilityDate,
          modules: [{ type: "ESModule", path: "store.mjs", contents: await bundleWorker(null) }],
          bindings: { ...steadyTimers, KV_ROOT_TOKEN: token, REGIONS: "local" },
          durableObjects: { REPLICA: { className: "Replica", useSQLite: true } },
        },
        {
          name: "feed",
          compatibilityDate,
          modules: await bundle(observed),
          serviceBindings: { KV: { name: "store", entrypoint: "Store", props } },
          async outboundService(request: Request) {
            if (request.url.endsWith("/sign-in")) return new Response("<h1>Sign in</h1>");
            const body = await request.text();
            if (Buffer.byteLength(body) > maxBodyBytes) return new Response(null, { status: 413 });
            const messages = JSON.parse(body) as Message[];
            const status = (await responses.shift()?.()) ?? 204;
            if (status === 204) received.push(...messages);
            return new Response(null, { status, headers: { Location: "/sign-in" } });
          },
        },
        {
          name: "producer",
          compatibilityDate,
          modules: await bundle(forQueue),
          queueProducers: { QUEUE: "changes" },
          serviceBindings: {
            KV: { name: "store", entrypoint: "Store", props: { ...props, namespace: "queued" } },
          },
        },
        {
          name: "consumer",
          compatibilityDate,
          modules: await bundle(consumer),
          queueConsumers: { changes: { maxBatchSize: 100, maxBatchTimeout: 0 } },
          serviceBindings: {
            async TEST(request: Request) {
              queued.push(...(await request.json<Message[]>()));
              return new Response();
            },
          },
        },
      ],
    }),
  );
  url = (await miniflare.ready).origin;
  kv = new QuorumKV(url, { token, namespace: "shop", timeout: "1m" });
});

afterAll(() => miniflare.dispose());

const runCron = async (worker = "feed") =>
  (await (await miniflare.getWorker(worker)).scheduled({})).outcome;

async function runWith(plan: Plan) {
  const init = { method: "POST", body: JSON.stringify(plan) };
  const response = await (await miniflare.getWorker("feed")).fetch("http://feed", init);
  return (await response.json()) as { isOk: boolean; mostBytes: number };
}

/** Follows the page's rules for the receiver. */
function stateAfter(messages: readonly Message[]): Map<string, string | null> {
  const last = new Map<string, Message>();
  let copiedAt = 0;
  for (const message of messages) {
    if (message.type === "copied") copiedAt = Math.max(copiedAt, message.revision);
    else if (message.revision > (last.get(message.key)?.revision ?? 0))
      last.set(message.key, message);
  }
  const live = [...last.values()].filter(
    (each) => each.value !== null && each.revision >= copiedAt,
  );
  return new Map(live.map(({ key, value }) => [key, value]));
}

/** Returns the new messages. A run can read from a follower that is behind, which the next run makes up for. */
async function catchUp(run: () => Promise<unknown> = runCron): Promise<Message[]> {
  const before = received.length;
  const state = async () => {
    const entries = await Array.fromAsync(kv.entries({ prefix: "orders/" }));
    const fitting = entries.filter(({ name }) => !name.startsWith("orders/oversized"));
    return new Map(fitting.map(({ name, value }) => [name, value]));
  };
  const afterRun = () => run().then(() => stateAfter(received));
  await expect.poll(afterRun, { timeout: 60_000 }).toEqual(await state());
  expect(stateAfter([...received, ...received].toReversed())).toEqual(await state());
  return received.slice(before);
}

async function fill(prefix: string, hundreds: number, value = "open", to = kv): Promise<void> {
  for (let n = 0; n < hundreds; n++) {
    const txn = to.txn();
    for (let i = 0; i < 100; i++) txn.put(`${prefix}${n}-${i}`, value);
    await txn.commit();
  }
}

test("A full copy continues after a failure, and misses no change of its first page", async () => {
  await fill("orders/", 11);
  responses.push(
    () => kv.delete("orders/0-0").then(() => 204),
    async () => 503,
  );
  expect(await runCron()).toBe("exception");
  expect(await catchUp()).toHaveLength(100 + 2);
});

test("Later runs send only the changes of the prefix, with large and empty values", async () => {
  await kv.put("orders/large", "x".repeat(100_000));
  await fill("other/", 12);
  await kv.txn().put("orders/empty", "").delete("orders/0-1").commit();
  expect(await catchUp()).toHaveLength(3);
  await kv.deletePrefix("orders/");
  expect(await catchUp()).toHaveLength(1100);
});

test("An idle run writes nothing", async () => {
  const { revision } = await kv.list();
  expect(await runCron()).toBe("ok");
  expect((await kv.list()).revision).toBe(revision);
});

test("A run that was overtaken does not move the position back", async () => {
  await kv.put("orders/1", "open");
  let position: unknown;
  responses.push(async () => {
    await kv.put("orders/1", "paid");
    await catchUp();
    position = await kv.entry("feeds/orders");
    return 204;
  });
  while (responses.length > 0) await runCron();
  expect(received.at(-1)).toMatchObject({ value: "open" });
  expect(await kv.entry("feeds/orders")).toEqual(position);
  expect(await catchUp()).toEqual([]);
});

test("After a restore, the changes are compacted, and the receiver gets the restored state", async () => {
  const headers = { Authorization: `Bearer ${token}` };
  const body = await (await retryingFetch(`${url}/v1/ns/shop/export`, { headers })).text();
  await kv.txn().put("orders/1", "refunded").put("orders/2", "open").commit();
  await catchUp();
  await retryingFetch(`${url}/v1/ns/shop/import?replace=true`, { method: "POST", headers, body });
  expect((await catchUp()).slice(-2)).toMatchObject([
    { key: "orders/1", value: "paid" },
    { type: "copied" },
  ]);
});

test("A redirect to a sign-in page is no delivery", async () => {
  await kv.txn().delete("orders/1").put("orders/2", "paid").commit();
  responses.push(async () => 302);
  let outcome = "";
  while (responses.length > 0) outcome = await runCron();
  expect(outcome).toBe("exception");
  expect(await catchUp()).toHaveLength(2);
});

test("If the webhook's response is lost, the next run sends the batch again", async () => {
  await kv.put("orders/2", "shipped");
  responses.push(() => Promise.reject(new Error("connection lost")));
  while (responses.length > 0) await runCron();
  expect(await catchUp()).toMatchObject([{ value: "shipped" }]);
});

test("If the response to the new position is lost, the next run continues from that position", async () => {
  await kv.put("orders/2", "returned");
  await expect.poll(async () => (await runWith({ losesCommit: true })).isOk).toBe(false);
  expect(received.at(-1)).toMatchObject({ value: "returned" });
  await kv.put("orders/3", "open");
  expect(await catchUp()).toMatchObject([{ key: "orders/3" }]);
});

test("A burst arrives in requests that the receiver accepts, measured in bytes of JSON", async () => {
  await fill("orders/burst/", 3, '€"'.repeat(200));
  expect(await catchUp()).toHaveLength(300);
  await kv.delete("feeds/orders");
  expect(await catchUp()).toHaveLength(300 + 2 + 1);
  await kv.deletePrefix("orders/");
  await catchUp();
});

test("An oversized value is announced, replaces its old value, and blocks no later change", async () => {
  await kv.put("orders/oversized", "still small");
  await expect.poll(() => runCron().then(() => received.at(-1)!.value)).toBe("still small");
  await kv.put("orders/oversized", "x".repeat(1_200_000));
  // Fits into an event of the watch, but not into a request.
  await kv.put("orders/oversized-as-json", '"'.repeat(60_000));
  await kv.put("orders/z", "open");
  const expected = [
    { key: "orders/oversized", value: null, tooLarge: true },
    { key: "orders/oversized-as-json", value: null, tooLarge: true },
    { key: "orders/z", value: "open" },
  ];
  expect(await catchUp()).toMatchObject(expected);
  await kv.delete("feeds/orders");
  expect(await catchUp()).toMatchObject([...expected, { type: "copied" }]);
  await kv.deletePrefix("orders/");
  await catchUp();
});

/** Catches up within the Free plan's limit, and checks that no run has held more than a few large values. */
async function catchUpInSmallSteps(): Promise<Message[]> {
  let most = 0;
  const messages = await catchUp(async () => {
    most = Math.max(most, (await runWith({ subrequests: 50 })).mostBytes);
  });
  expect(most).toBeLessThan(1_000_000);
  return messages;
}

test("A large value that was saved many times, and then touched, is read and sent once", async () => {
  for (let n = 0; n < 60; n++) await kv.put("orders/draft", String(n).padEnd(100_000));
  await kv.touch("orders/draft", { ttl: "1d" });
  expect(await catchUpInSmallSteps()).toHaveLength(1);
});

test("Many large values are read a few at a time, as changes and in a full copy", async () => {
  for (let n = 0; n < 9; n++) {
    const txn = kv.txn();
    for (let i = 0; i < 7; i++) txn.put(`orders/large/${n}-${i}`, `${n}-${i}`.padEnd(100_000));
    await txn.commit();
  }
  await catchUpInSmallSteps();
  await kv.delete("feeds/orders");
  received.length = 0;
  await catchUpInSmallSteps();
  await kv.deletePrefix("orders/");
  await catchUp();
});

test("A poll whose values have all been replaced since does not stop the feed", async () => {
  const keys = Array.from({ length: 60 }, (_, i) => `orders/replaced/${i}`);
  const inOneTransaction = (add: (txn: Transaction, key: string) => Transaction) =>
    keys.reduce(add, kv.txn()).commit();
  for (const key of keys) await kv.put(key, "x".repeat(65_537));
  // These events have no values, and fill the first poll.
  for (let n = 0; n < 18; n++) await inOneTransaction((txn, key) => txn.touch(key, { ttl: "1d" }));
  await inOneTransaction((txn, key) => txn.put(key, "small"));
  // As after a run that has ended in the middle of a backlog.
  await kv.put("feeds/orders", (await kv.get("feeds/orders"))!);
  expect(await catchUpInSmallSteps()).toHaveLength(keys.length);
});

test("The page's function for a Queue keeps the limits of its messages and batches", async () => {
  const source = kv.namespace("queued");
  await source.put("orders/first", "open");
  await expect.poll(() => runCron("producer").then(() => queued.length)).toBe(2);
  await source.put("orders/oversized", "x".repeat(130_000));
  await fill("orders/small/", 2, "open", source);
  await fill("orders/medium/", 1, "x".repeat(4000), source);
  await expect.poll(() => runCron("producer").then(() => stateAfter(queued).size)).toBe(301);
  expect(queued).toContainEqual(expect.objectContaining({ tooLarge: true }));
});
