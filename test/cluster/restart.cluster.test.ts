/** Local cluster: re-election after restarts. test/service/failover/latency-bounds.slow.test.ts checks who wins, and how soon. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { settled } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { StoreClient, isWritten } from "../support/clients/store-client.ts";

let cluster: Cluster;
let client: StoreClient;

beforeAll(async () => {
  // On a slow machine, the group would otherwise fall asleep between two steps.
  cluster = await startCluster({ vars: { SLEEP_AFTER_MS: "300000" } });
  client = StoreClient.retrying(cluster.url);
  expect(isWritten(await client.put("a", "1"))).toBe(true);
});

afterAll(() => cluster.stop());

test("a restarted leader is followed by a new term", async () => {
  const before = await settled(cluster);
  const leader = before.leader!;
  await cluster.kill(leader);
  await cluster.restart(leader);
  expect(isWritten(await client.put("a", "2"))).toBe(true);
  expect((await settled(cluster)).term).toBeGreaterThan(before.term);
});

test("replicas that all restart at once work again", async () => {
  for (const id of ["1", "2", "3"]) await cluster.kill(id);
  for (const id of ["1", "2", "3"]) await cluster.restart(id);
  expect((await client.get("a")).body).toBe("2");
  expect(isWritten(await client.put("a", "3"))).toBe(true);
});

test("an active group continues by itself after all its replicas were dead", async () => {
  expect(isWritten(await client.put("a", "4"))).toBe(true);
  for (const id of ["1", "2", "3"]) await cluster.kill(id);
  // The alarm of the leader rings meanwhile, or soon after the restart.
  await new Promise((resolve) => setTimeout(resolve, 500));
  const { peerRequests } = await cluster.counts();
  for (const id of ["1", "2", "3"]) await cluster.restart(id);
  await eventually("the replicas call each other", async () => {
    return (await cluster.counts()).peerRequests > peerRequests;
  });
});
