// @module-tag long
/** Local cluster: leases whose leader fails. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { retryingFetch, createNamespaces } from "../support/clients/retrying-fetch.ts";

let cluster: Cluster;
const ttlMs = 3000;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
  await createNamespaces(cluster.url, ["default"]);
});

afterAll(() => cluster.stop());

const send = (method: string, path: string): Promise<Response> =>
  retryingFetch(`${cluster.url}/v1/ns/default${path}`, { method });

/** Grants a lease with a key, and renews it until `stop()`, which returns the statuses of all renewals. */
async function keepAlive(key: string): Promise<{ readonly stop: () => Promise<number[]> }> {
  const granted = await send("POST", `/leases?ttl=${ttlMs / 1000}s`);
  const { lease } = await granted.json<{ readonly lease: string }>();
  expect((await send("PUT", `/keys/${key}?lease=${lease}`)).status).toBe(201);
  const stopped = new AbortController();
  const statuses: number[] = [];
  const renewing = (async () => {
    while (!stopped.signal.aborted) {
      statuses.push((await send("PUT", `/leases/${lease}`)).status);
      await new Promise((resolve) => setTimeout(resolve, ttlMs / 5));
    }
  })();
  return {
    stop: async () => {
      stopped.abort();
      await renewing;
      return statuses;
    },
  };
}

const statusOf = async (key: string): Promise<number> => (await send("GET", `/keys/${key}`)).status;

test.each([
  ["killed", (id: string) => cluster.kill(id), (id: string) => cluster.restart(id)],
  ["suspended", (id: string) => cluster.pause(id), (id: string) => cluster.resume(id)],
])("a lease that is renewed outlives a leader that is %s", async (name, fail, recover) => {
  const owner = await keepAlive(name);
  const leader = await leaderOf(cluster);
  await fail(leader);
  // Longer than the lease and the election together.
  await new Promise((resolve) => setTimeout(resolve, 2 * ttlMs));
  expect(await statusOf(name)).toBe(200);
  await recover(leader);
  await settled(cluster);
  const statuses = await owner.stop();
  expect(statuses).not.toContain(404);
  expect(statuses.at(-1)).toBe(200);
  await eventually("the end of the lease", async () => (await statusOf(name)) === 404);
});
