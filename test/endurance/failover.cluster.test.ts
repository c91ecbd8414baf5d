/** Local cluster: killed and paused leaders under load. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { StoreClient, Writer, findMissingKeys } from "../support/store-client.ts";
import { leaderOf, settled } from "../support/cluster-status.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
});

afterAll(() => cluster.stop());

test("no acknowledged write is lost when the leader is killed under load, ten times in a row", async () => {
  const client = StoreClient.retrying(cluster.url);
  for (let round = 1; round <= 10; round++) {
    const writer = new Writer(client, `round-${round}`).start();
    await writer.progress(20);
    const leader = await leaderOf(cluster);
    await cluster.kill(leader);
    await writer.progress(20);
    await cluster.restart(leader);
    await writer.progress(20);
    await writer.stop();
    await settled(cluster);
    expect(await findMissingKeys(client, writer.acknowledged)).toEqual([]);
  }
});

test("a paused leader is replaced, and resumes without harm", async () => {
  const client = StoreClient.retrying(cluster.url);
  const writer = new Writer(client, "paused").start();
  await writer.progress(20);
  const leader = await leaderOf(cluster);
  await cluster.pause(leader);
  await writer.progress(20);
  await cluster.resume(leader);
  await writer.progress(20);
  await writer.stop();
  await settled(cluster);
  expect(await findMissingKeys(client, writer.acknowledged)).toEqual([]);
});

test("no acknowledged write is lost when all replicas are killed and restarted", async () => {
  const client = StoreClient.retrying(cluster.url);
  const writer = new Writer(client, "all").start();
  await writer.progress(20);
  for (const id of ["1", "2", "3"]) await cluster.kill(id);
  await writer.stop();
  for (const id of ["1", "2", "3"]) await cluster.restart(id);
  await settled(cluster);
  expect(await findMissingKeys(client, writer.acknowledged)).toEqual([]);
});
