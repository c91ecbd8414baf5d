// @module-tag long
/** A fault that misses a namespace warns, so that an outage drill cannot pass by accident. */
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";

let cluster: Cluster;
let members: string[];

beforeAll(async () => {
  cluster = await startCluster({ regions: ["enam", "wnam", "weur"] });
  const body = JSON.stringify({ regions: ["weur", "eeur", "enam"] });
  await retryingFetch(`${cluster.url}/v1/ns/shop`, { method: "PUT", body });
  members = (await cluster.status("shop")).replicas.map(({ id }) => id);
});

afterEach(() => void vi.restoreAllMocks());
afterAll(() => cluster?.stop());

test.each<[string, (id: string) => Promise<void>]>([
  ["kill", (id) => cluster.kill(id)],
  ["pause", (id) => cluster.pause(id)],
  ["slow", (id) => cluster.slow(id)],
  ["partition", (id) => cluster.partition([[id], members.slice(1)])],
])("%s names the members if the replica is none of them", async (_, inject) => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  for (const id of ["1", members[0]!]) {
    await inject(id);
    await cluster.restart(id);
    await cluster.heal();
  }
  expect(warn.mock.calls).toEqual([
    [`quorumkv: namespace shop has no replica 1; its members are ${members.join(", ")}`],
  ]);
});

test("a deleted namespace causes no warning", async () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  await retryingFetch(`${cluster.url}/v1/ns/shop?confirm=shop`, { method: "DELETE" });
  await cluster.kill("1");
  expect(warn.mock.calls).toEqual([]);
});
