/** Workers of their own: bounded reads in a group with a replica and an edge of release 0.3, which has no cache. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, expect, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { RollingCluster } from "../../support/rolling-cluster.ts";
import { StoreClient, isWritten } from "../../support/store-client.ts";

const [present, older] = ["1", "3"];
const boundMs = 500;

let cluster: RollingCluster;
beforeEach(async () => {
  cluster = await RollingCluster.halfway("0.3");
});
afterEach(() => cluster.stop());

const edge = (id: string): StoreClient => new StoreClient(cluster.url(id));

const put = (via: string, value: string) =>
  eventually("the value is written", async () => isWritten(await edge(via).put("a", value)));

/** Retries a read while it fails, as during an election. */
const read = (via: string, maxStalenessMs = boundMs) =>
  eventually("the read is answered", async () => {
    const query = `?consistency=bounded&max_staleness=${maxStalenessMs}ms`;
    const response = await edge(via).get("a", query);
    if (response.status >= 500) throw new Error(response.body);
    return response;
  });

test("[K2] Bounded reads keep their bound at both edges, whichever release leads", async () => {
  await put(present, "first");
  for (const leader of [present, older, present]) {
    await cluster.transferLeadership(leader, present);
    // Fills the cache with the value that the next write replaces.
    await read(present);
    await put(older, `from elsewhere under ${leader}`);
    await sleep(boundMs);
    for (const via of [present, older])
      expect((await read(via)).body).toBe(`from elsewhere under ${leader}`);
    await put(present, "own");
    expect((await read(present, 60_000)).body).toBe("own");
  }
  await eventually(
    "a read is served from memory",
    async () => (await read(present)).headers.get("KV-Cache") === "hit",
  );
});
