// @module-tag long
/** A local cluster whose replicas move to its clients. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { settled } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { isWritten, StoreClient, type StoreResponse } from "../support/clients/store-client.ts";

let cluster: Cluster;
let client: StoreClient;

beforeAll(async () => {
  cluster = await startCluster({ regions: ["wnam", "enam", "weur"], vars: steadyTimers });
  client = StoreClient.retrying(cluster.url);
});

afterAll(() => cluster.stop());

interface Step {
  readonly type: "lead" | "replace";
  readonly leader_region: string;
}

const fromJapan = { "Local-Region": "apac-ne" };
const put = (key: string): Promise<StoreResponse> =>
  client.send("PUT", `/keys/${key}`, key, fromJapan);

/** Takes one step after the other, as a user does. The counts of the clients arrive with later requests. */
async function optimize(): Promise<Step[]> {
  const steps: Step[] = [];
  for (;;) {
    const next = await eventually("the next step, or none", async () => {
      await put("count");
      const { status, body } = await client.send("POST", "/cluster/optimize");
      // The last step may still end, with another leader.
      if (status >= 400) throw new Error(body);
      const result = JSON.parse(body) as { next: Step | null; reason?: string };
      const isKnown = result.next !== null || /no other regions/.test(result.reason!);
      if (!isKnown) throw new Error(body);
      return result;
    });
    if (next.next === null) return steps;
    steps.push(next.next);
  }
}

test("replicas and leader move to the clients, and no write is lost", async () => {
  const keys = Array.from({ length: 20 }, (_, i) => `key${i}`);
  for (const key of keys) expect(isWritten(await put(key))).toBe(true);
  const steps = await optimize();
  expect(steps.filter(({ type }) => type === "replace").length).toBeGreaterThan(1);
  const { replicas, leader } = await settled(cluster);
  const regions = replicas.map(({ region }) => region);
  expect(regions).toHaveLength(3);
  expect(new Set(regions).size).toBe(3);
  expect(regions).toContain("apac-ne");
  expect(replicas.find(({ id }) => id === leader)!.region).toBe(steps.at(-1)!.leader_region);
  for (const key of keys) {
    expect((await client.send("GET", `/keys/${key}`, undefined, fromJapan)).body).toBe(key);
  }
});
