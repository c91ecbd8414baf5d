/** The rows of the benchmark `floors`. */
import assert from "node:assert/strict";
import { Keyv } from "keyv";
import { createStorage } from "unstorage";
import { z } from "zod";
import KeyvQuorumKV from "../../src/adapters/keyv.ts";
import { asRedis } from "../../src/adapters/redis.ts";
import driver from "../../src/adapters/unstorage.ts";
import { collection } from "../../src/structures/collection.ts";
import { queue, transact } from "../../src/structures/queue.ts";
import type { StoreClient } from "../bulk/clients.ts";

type Step = (store: StoreClient, count: number) => Promise<unknown>;

export interface Operation {
  readonly name: string;
  readonly size: number;
  readonly mergeGets?: boolean;
  readonly prepare?: Step;
  readonly run: Step;
  /** Returns the requests that must follow each other. */
  readonly floor: (count: number) => { readonly reads?: number; readonly commits?: number };
}

const jobs = queue("jobs", z.string());
const User = z.object({ email: z.string(), team: z.string() });
const users = collection("users", User, {
  strict: true,
  unique: { email: (user) => user.email },
  index: { team: (user) => user.team },
});

const keysOf = (count: number, prefix = "k/"): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);
const itemsOf = (count: number) => keysOf(count).map((key) => ({ key, value: "v" }));

async function inBatches(
  keys: string[],
  size: number,
  send: (batch: string[]) => Promise<unknown>,
) {
  for (let at = 0; at < keys.length; at += size) await send(keys.slice(at, at + size));
}

const fill =
  (value: string, prefix?: string): Step =>
  ({ kv }, count) =>
    inBatches(keysOf(count, prefix), Math.min(128, Math.floor(900_000 / value.length)), (keys) => {
      const txn = kv.txn();
      for (const key of keys) txn.put(key, value);
      return txn.commit();
    });

const gets = (kilobytes: number, size: number, mergeGets = true): Operation => ({
  name: `parallel gets of ${kilobytes} KB${mergeGets ? "" : ", unmerged"}`,
  size,
  mergeGets,
  prepare: fill("x".repeat(1000 * kilobytes)),
  run: ({ kv }, count) => Promise.all(keysOf(count).map((key) => kv.get(key))),
  floor: () => ({ reads: 1 }),
});

const drain = (concurrency: number, size: number): Operation => ({
  name: `jobs of a \`drain\` with \`concurrency: ${concurrency}\``,
  size,
  prepare: ({ kv }, count) =>
    inBatches(keysOf(count), 60, (batch) =>
      transact(kv, (tx) => Promise.all(batch.map((data) => jobs(tx).enqueue(data)))),
    ),
  run: async ({ kv }, count) =>
    assert.equal((await jobs(kv).drain(() => {}, { concurrency })).done, count),
  floor: (count) => ({ reads: 2, commits: 2 * Math.ceil(count / concurrency) }),
});

const batchWrite = (name: string, run: Step): Operation => ({
  name: `keys of ${name}`,
  size: 5000,
  run,
  floor: () => ({ commits: 1 }),
});

/** The revision to which the row of `restore` returns. */
let revision = 0;

export const operations: readonly Operation[] = [
  gets(100, 200),
  gets(100, 200, false),
  gets(10, 64),
  drain(1000, 5000),
  drain(10, 500),
  drain(1, 50),
  {
    name: "kilobytes of one `get`",
    size: 25_000,
    prepare: ({ kv }, count) => kv.put("large", new Uint8Array(1000 * count)),
    run: ({ kv }) => kv.get("large", "arrayBuffer"),
    floor: () => ({ reads: 2 }),
  },
  batchWrite("Keyv's `setMany`", ({ kv }, count) =>
    new Keyv({ store: new KeyvQuorumKV({ client: kv, base: "keyv/" }) }).setMany(itemsOf(count)),
  ),
  batchWrite("unstorage's `setItems`", ({ kv }, count) =>
    createStorage({ driver: driver({ client: kv, base: "storage" }) }).setItems(itemsOf(count)),
  ),
  {
    ...batchWrite("Redis's `del`", ({ kv }, count) => asRedis(kv, "redis/").del(keysOf(count))),
    prepare: fill("v", "redis/k/"),
  },
  {
    name: "keys of `scanIterator`, with `del` of each page of 100",
    size: 1000,
    prepare: fill("v", "redis/k/"),
    async run({ kv }) {
      const redis = asRedis(kv, "redis/");
      for await (const keys of redis.scanIterator({ MATCH: "k/*", COUNT: 100 }))
        await redis.del(keys);
    },
    floor: (count) => ({ reads: 1, commits: Math.ceil(count / 100) }),
  },
  {
    name: "records of `rewrite`, in pages of 1,000",
    size: 2500,
    prepare: ({ kv }, count) =>
      inBatches(keysOf(count, "u"), 25, (ids) =>
        transact(kv, (tx) =>
          Promise.all(ids.map((id) => users(tx).insert(id, { email: id, team: "red" }))),
        ),
      ),
    async run({ kv }) {
      const change = (old: unknown) => ({ ...User.parse(old), team: "blue" });
      for (let cursor: string | null | undefined; cursor !== null;)
        ({ cursor } = await users(kv).rewrite({ change, cursor, limit: 1000 }));
    },
    floor: (count) => ({ reads: 2 * Math.ceil(count / 1000), commits: Math.ceil(count / 1000) }),
  },
  {
    name: "keys of `quorumkv restore`",
    size: 10_000,
    async prepare(store, count) {
      await store.cli(["ns", "create", "bench", "--history", "24h"]);
      await fill("x".repeat(200))(store, count);
      ({ revision } = await store.kv.list({ limit: 1 }));
      await store.kv.deletePrefix("k/");
    },
    run: ({ cli }) => cli(["restore", "--revision", `${revision}`, "--yes"]),
    floor: (count) => ({ reads: Math.ceil(count / 1000), commits: 1 }),
  },
  {
    name: "records of a collection's `count()`",
    size: 20_000,
    prepare: fill(JSON.stringify({ email: "", team: "red" }), "users/u"),
    run: async ({ kv }, count) => assert.equal(await users(kv).count(), count),
    floor: () => ({ reads: 1 }),
  },
];
