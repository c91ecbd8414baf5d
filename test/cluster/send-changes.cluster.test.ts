// @module-tag long
/** The Worker of docs/guides/send-changes.md on workerd. The tests continue each other. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorumKV } from "../../src/client/index.ts";
import { compatibilityDate } from "../../src/cluster/runtime-version.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { bundleWorker } from "../support/clusters/worker-bundle.ts";

interface Message {
  readonly type: "change" | "copied";
  readonly key: string;
  readonly value: string | null;
  readonly revision: number;
}

const root = join(import.meta.dirname, "../..");
const token = "root-token-".padEnd(40, "x");
const received: Message[] = [];
/** The next calls of the webhook respond with the results of these functions. */
const responses: (() => Promise<number>)[] = [];
let miniflare: Miniflare;
let url: string;
let kv: QuorumKV;

beforeAll(async () => {
  const page = readFileSync(join(root, "docs/guides/send-changes.md"), "utf8");
  const contents = /^```ts\n(.*?)^```$/ms.exec(page)![1]!.replace("20_000", "200_000");
  const { outputFiles } = await build({
    stdin: { contents, loader: "ts", resolveDir: root },
    alias: { quorumkv: join(root, "src/client/index.ts") },
    bundle: true,
    format: "esm",
    write: false,
  });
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
          modules: [{ type: "ESModule", path: "feed.mjs", contents: outputFiles[0]!.text }],
          serviceBindings: { KV: { name: "store", entrypoint: "Store", props } },
          async outboundService(request: Request) {
            const messages = (await request.json()) as Message[];
            const status = (await responses.shift()?.()) ?? 204;
            if (status === 204) received.push(...messages);
            return new Response(null, { status });
          },
        },
      ],
    }),
  );
  url = (await miniflare.ready).origin;
  kv = new QuorumKV(url, { token, namespace: "shop", timeout: "1m" });
});

afterAll(() => miniflare.dispose());

const runCron = async () => (await (await miniflare.getWorker("feed")).scheduled({})).outcome;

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
async function catchUp(): Promise<Message[]> {
  const before = received.length;
  const state = async () => {
    const entries = await Array.fromAsync(kv.entries({ prefix: "orders/" }));
    return new Map(entries.map(({ name, value }) => [name, value]));
  };
  const afterRun = () => runCron().then(() => stateAfter(received));
  await expect.poll(afterRun, { timeout: 60_000 }).toEqual(await state());
  expect(stateAfter([...received, ...received].toReversed())).toEqual(await state());
  return received.slice(before);
}

async function fill(prefix: string, hundreds: number): Promise<void> {
  for (let n = 0; n < hundreds; n++) {
    const txn = kv.txn();
    for (let i = 0; i < 100; i++) txn.put(`${prefix}${n}-${i}`, "open");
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
