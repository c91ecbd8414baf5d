// @module-tag long
/** Local cluster: five replicas with a paused leader, and with two and three of them dead. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled } from "../support/clusters/cluster-status.ts";
import {
  type ProblemResponse,
  StoreClient,
  Writer,
  isWritten,
  findMissingKeys,
} from "../support/clients/store-client.ts";

let cluster: Cluster;
let client: StoreClient;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 5 });
  client = StoreClient.retrying(cluster.url);
});

afterAll(() => cluster.stop());

test("five replicas replace a paused leader, work with two dead, refuse requests with three dead, and lose no acknowledged write", async () => {
  const writer = new Writer(client, "five").start();
  await writer.progress(20);
  const paused = await leaderOf(cluster);
  await cluster.pause(paused);
  await writer.progress(20);
  await cluster.resume(paused);
  await writer.progress(20);

  const first = await leaderOf(cluster);
  await cluster.kill(first);
  await writer.progress(20);
  const second = await leaderOf(cluster);
  await cluster.kill(second);
  await writer.progress(20);
  await writer.stop();

  const third = await leaderOf(cluster);
  await cluster.kill(third);
  await expectCorrectRefusals();

  for (const id of [first, second, third]) await cluster.restart(id);
  await settled(cluster);
  expect(await findMissingKeys(client, writer.acknowledged)).toEqual([]);
  expect(isWritten(await client.put("after", "all is well"))).toBe(true);
});

/**
 * Without a majority no request succeeds, and every response reports the outcome.
 * test/service/failover/latency-bounds.slow.test.ts checks that it arrives within its timeout.
 */
async function expectCorrectRefusals(): Promise<void> {
  const answers = await Promise.all([
    client.once.put("refused", "x", "?timeout=1000"),
    client.once.get("five/0", "?timeout=1000"),
    client.once.put("refused", "y", "?timeout=2s"),
  ]);

  for (const [i, { status, body, headers }] of answers.entries()) {
    expect(headers.get("content-type")).toMatch(/^application\/problem\+json/);
    const { outcome } = JSON.parse(body) as ProblemResponse;
    if (status === 503) expect(outcome).toBe("not_applied");
    else {
      expect([status, outcome]).toEqual([500, "unknown"]);
      expect(i).not.toBe(1);
    }
  }
}
