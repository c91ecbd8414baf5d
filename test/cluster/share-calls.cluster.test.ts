// @module-tag long
/**
 * Local cluster: `SHARE_CALLS=off`, for runtimes that do not allow requests of several clients to
 * share a call.
 */
import { afterEach, expect, test } from "vitest";
import { type Cluster, type ClusterStatus, startCluster } from "../../src/cluster/start.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";

let cluster: Cluster;
afterEach(() => cluster.stop());

const clients = 100;

/** The number of calls that the leader has received. */
async function callsOfLeader(): Promise<number> {
  const response = await retryingFetch(`${cluster.url}/v1/ns/shop/cluster`);
  const { leader, replicas } = await response.json<ClusterStatus>();
  return replicas.find(({ id }) => id === leader)!.counts!.requests;
}

/** Every client puts its own key, then all read them. Returns the number of calls. */
async function callsForAll(): Promise<number> {
  const prefix = crypto.randomUUID();
  const urlOf = (i: number): string => `${cluster.url}/v1/ns/shop/keys/${prefix}-${i}`;
  const each = <T>(ask: (i: number) => Promise<T>): Promise<T[]> =>
    Promise.all(Array.from({ length: clients }, (_, i) => ask(i)));
  await retryingFetch(urlOf(0), { method: "PUT", body: "first" });
  const before = await callsOfLeader();
  const statuses = await each(async (i) => {
    const { status } = await retryingFetch(urlOf(i), { method: "PUT", body: `value ${i}` });
    return status;
  });
  expect(statuses).toEqual([200, ...Array<number>(clients - 1).fill(201)]);
  const values = await each(async (i) => (await retryingFetch(urlOf(i))).text());
  expect(values).toEqual(values.map((_, i) => `value ${i}`));
  return (await callsOfLeader()) - before;
}

test("with SHARE_CALLS=off every request makes its own call", async () => {
  cluster = await startCluster({ vars: { ...steadyTimers, SHARE_CALLS: "off" } });
  expect(await callsForAll()).toBeGreaterThanOrEqual(2 * clients);
});

test("by default concurrent requests share calls", async () => {
  cluster = await startCluster({ vars: steadyTimers });
  // On a busy machine, the requests of a round can arrive one by one.
  let calls = await callsForAll();
  for (let round = 1; round < 10 && calls >= clients; round++) calls = await callsForAll();
  expect(calls).toBeLessThan(clients);
});
