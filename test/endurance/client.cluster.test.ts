// @module-tag long
/** The client library on a local cluster whose leader is killed again and again. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { QuorumKV, QuorumKVError } from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf, settled } from "../support/clusters/cluster-status.ts";
import { maxWaitMs } from "../support/eventually.ts";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
  await createNamespaces(cluster.url, ["default"]);
});

afterAll(() => cluster.stop());

/** The connections between clients and store. Some end when the store has executed the request. */
class Network {
  lost = 0;
  #count = 0;

  readonly fetch = async (url: string, init?: RequestInit): Promise<Response> => {
    const response = await fetch(url, init);
    if (++this.#count % 7 !== 0) return response;
    await response.arrayBuffer();
    this.lost++;
    throw new TypeError("the connection has ended");
  };
}

/** The ways to add 1 to a counter. */
const increments: Readonly<Record<string, (kv: QuorumKV, key: string) => Promise<unknown>>> = {
  transaction: (kv, key) => kv.txn().increment(key).commit(),
  update: (kv, key) => kv.update(key, (old) => String(Number(old ?? 0) + 1)),
};

test("every increment takes effect once, while leaders are killed and responses lost", async () => {
  const network = new Network();
  const options = { url: cluster.url, fetch: network.fetch, retryMs: maxWaitMs };
  const counts = { transaction: 0, update: 0 };
  const unknown = { transaction: 0, update: 0 };
  const end = new AbortController();
  const add = async (kind: "transaction" | "update"): Promise<void> => {
    const kv = new QuorumKV(options);
    await kv.get(kind);
    while (!end.signal.aborted) {
      try {
        await increments[kind]!(kv, kind);
        counts[kind]++;
      } catch (error) {
        if (!(error instanceof QuorumKVError)) throw error;
        if (error.outcome === "unknown") unknown[kind]++;
      }
    }
  };
  const clients = (["transaction", "transaction", "update", "update"] as const).map(add);
  for (let round = 1; round <= 8; round++) {
    const before = counts.transaction;
    await expect.poll(() => counts.transaction).toBeGreaterThan(before + 20);
    const leader = await leaderOf(cluster);
    await cluster.kill(leader);
    const killed = counts.transaction;
    await expect.poll(() => counts.transaction).toBeGreaterThan(killed + 20);
    await cluster.restart(leader);
  }
  end.abort();
  await Promise.all(clients);
  await settled(cluster);
  const kv = new QuorumKV(options);
  for (const kind of ["transaction", "update"] as const) {
    const value = Number(await kv.get(kind));
    expect(value).toBeGreaterThanOrEqual(counts[kind]);
    expect(value).toBeLessThanOrEqual(counts[kind] + unknown[kind]);
    expect(counts[kind]).toBeGreaterThan(0);
  }
  expect(network.lost).toBeGreaterThan(20);
});
