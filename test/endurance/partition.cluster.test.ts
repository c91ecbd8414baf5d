// @module-tag long
/** Local cluster: partitions with and without a majority. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import {
  StoreClient,
  Writer,
  isWritten,
  findMissingKeys,
} from "../support/clients/store-client.ts";

let cluster: Cluster;
let client: StoreClient;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
  client = StoreClient.retrying(cluster.url);
});

afterAll(() => cluster.stop());

const others = (id: string): string[] => ["1", "2", "3"].filter((other) => other !== id);

test("a leader in a minority steps down, and the majority continues", async () => {
  const writer = new Writer(client, "cut").start();
  await writer.progress(20);
  const old = await leaderOf(cluster);
  await cluster.partition([[old], others(old)]);
  // This write cannot be replicated: it waits, and must not be acknowledged.
  const stranded = client.once.send("PUT", `/replicas/${old}/keys/stranded`, "never");
  await writer.progress(20);
  const { status, body } = await stranded;
  expect([307, 500, 503]).toContain(status);
  if (status === 500) expect(JSON.parse(body)).toMatchObject({ outcome: "unknown" });
  await eventually("the old leader has stepped down", async () => {
    const { replicas } = await cluster.status();
    return replicas.find(({ id }) => id === old)!.role !== "leader";
  });
  await cluster.heal();
  await writer.progress(20);
  await writer.stop();
  await settled(cluster);
  expect(await findMissingKeys(client, writer.acknowledged)).toEqual([]);
  expect((await client.get("stranded")).status).toBe(404);
});

test("a read sent to the old leader during a partition never returns an old value", async () => {
  for (let round = 0; round < 5; round++) {
    expect(isWritten(await client.put("fresh", `old ${round}`))).toBe(true);
    const old = await leaderOf(cluster);
    await cluster.partition([[old], others(old)]);
    const reads: Promise<{ status: number; body: string }>[] = [];
    const read = (): void => {
      reads.push(client.once.send("GET", `/replicas/${old}/keys/fresh?timeout=1000`));
    };
    read();
    await eventually("the majority takes a write", async () => {
      read();
      return isWritten(await client.once.put("fresh", `new ${round}`, "?timeout=1000"));
    });
    const before = reads.length;
    for (let i = 0; i < 5; i++) read();
    const answers = await Promise.all(reads);
    for (const [i, { status, body }] of answers.entries()) {
      // Reads sent before the new value was acknowledged may return either value; later ones must
      // not return the old value.
      if (i >= before) expect([status, body]).not.toEqual([200, `old ${round}`]);
    }
    await cluster.heal();
    await settled(cluster);
    expect((await client.get("fresh")).body).toBe(`new ${round}`);
  }
});

test("without a majority, every request fails within its deadline", async () => {
  expect(isWritten(await client.put("before", "x"))).toBe(true);
  await cluster.partition([["1"], ["2"], ["3"]]);
  // Replicas that sleep notice only by a request that they are cut off.
  expect([500, 503]).toContain((await client.once.put("unnoticed", "x", "?timeout=500")).status);
  await eventually("there is no leader", async () => (await cluster.status()).leader === null);
  const { status } = await client.once.put("nowhere", "x", "?timeout=500");
  expect([500, 503]).toContain(status);
  expect((await client.once.get("fresh", "?timeout=500")).status).toBe(503);
  await cluster.heal();
  await settled(cluster);
});
