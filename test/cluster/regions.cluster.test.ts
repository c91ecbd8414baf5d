// @module-tag long
/** Local cluster: latency between regions. A slow machine fails no test here. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { makeLeader, settled } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { withRetries, createNamespaces } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { type StoreResponse, StoreClient, isWritten } from "../support/clients/store-client.ts";

let cluster: Cluster;
let client: StoreClient;

beforeAll(async () => {
  cluster = await startCluster({ regions: ["wnam", "enam", "weur"], vars: steadyTimers });
  client = StoreClient.retrying(cluster.url);
  expect(isWritten(await client.put("a", "1"))).toBe(true);
  await makeLeader(cluster, "1");
  await settled(cluster);
});

afterAll(() => cluster.stop());

const putFrom = (region: string): Promise<StoreResponse> =>
  client.send("PUT", `/keys/${region}`, "1", { "Local-Region": region });

/** The shortest duration of several attempts, in ms. */
async function least(tries: number, ask: () => Promise<StoreResponse>): Promise<number> {
  const taken: number[] = [];
  for (let i = 0; i < tries; i++) {
    const startMs = performance.now();
    expect((await ask()).status).toBeLessThan(300);
    taken.push(performance.now() - startMs);
  }
  return Math.min(...taken);
}

test("a put takes one round trip to the leader, and beside the leader another to the nearest replica", async () => {
  const puts = await Promise.all([
    least(8, () => client.put("a", "2")),
    least(8, () => putFrom("wnam")),
    least(4, () => putFrom("weur")),
  ]);
  const [beside, same, across] = puts;
  // 73 ms between wnam and enam, 152 ms to weur, 10 ms within a region. Timers may fire 1 ms early.
  expect(Math.min(beside, same)).toBeGreaterThan(73);
  expect(across).toBeGreaterThan(152);
});

test("a read with consistency=any is served in the client's region", async () => {
  const headers = { "Local-Region": "weur" };
  const read = (): Promise<StoreResponse> =>
    client.send("GET", "/keys/a?consistency=any", undefined, headers);
  // The edge turns to another replica if the nearest one is slow.
  await expect.poll(async () => (await read()).headers.get("KV-Served-By")).toBe("weur/follower/3");
  const readAtLeader = (): Promise<StoreResponse> =>
    client.send("GET", "/replicas/1/keys/a?consistency=any", undefined, headers);
  // test/service/failover/latency-bounds.slow.test.ts checks how fast the read in the region is.
  expect(await least(4, readAtLeader)).toBeGreaterThan(150);
});

test("a namespace shows where its clients are, and where its replicas should be", async () => {
  // A failed attempt can count as a request too.
  let attempts = 0;
  const counting = new StoreClient(
    cluster.url,
    "default",
    withRetries((url, init) => {
      attempts++;
      return fetch(url, init);
    }),
  );
  const headers = { "Local-Region": "apac-ne" };
  await Promise.all(
    Array.from({ length: 60 }, () => counting.send("PUT", "/keys/apac-ne", "1", headers)),
  );
  // The edge of a region reports its requests with a later call, at most once a second.
  const described = await eventually("all requests are counted", async () => {
    const { body } = await client.send("GET", "", undefined, headers);
    const found = JSON.parse(body) as { clients: Record<string, { writes: number }> };
    const writes = found.clients["apac-ne"]?.writes ?? 0;
    return writes >= 60 && writes <= attempts ? found : null;
  });
  expect(described).toMatchObject({
    placement: "advise",
    clients: { "apac-ne": { reads: 0, near_reads: 0 } },
    next: { type: expect.stringMatching(/^(?:lead|replace)$/) },
  });
});

test("an unknown region is refused", async () => {
  const answer = await client.send("GET", "/keys/a", undefined, { "Local-Region": "mars" });
  expect([answer.status, JSON.parse(answer.body)]).toMatchObject([
    400,
    { code: "unsupported_header" },
  ]);
});

describe("With REGIONS=auto", () => {
  let automatic: Cluster;

  beforeAll(async () => {
    automatic = await startCluster({
      regions: ["wnam", "enam", "weur"],
      vars: { ...steadyTimers, REGIONS: "auto" },
    });
    // This also creates the registry, so that the write of the test need not wait for that.
    await createNamespaces(automatic.url, ["default"]);
  });

  afterAll(() => automatic.stop());

  const send = async (method: string, region: string, body?: string): Promise<StoreResponse> =>
    StoreClient.retrying(automatic.url, "orders").send(method, "/keys/a", body, {
      "Local-Region": region,
    });

  test("a client in Japan creates a namespace with two replicas nearby, which other edges find", async () => {
    expect((await send("GET", "weur")).status).toBe(404);
    expect((await send("PUT", "apac-ne", "1")).status).toBe(201);
    const { replicas } = await settled({ status: () => automatic.status("orders") });
    expect(replicas.map(({ region }) => region)).toEqual(["apac-ne", "wnam", "apac-se"]);
    // Replica 1 leads unless its start is slow: test/service/failover/latency-bounds.slow.test.ts checks that.

    expect((await send("GET", "weur")).body).toBe("1");
    expect((await send("PUT", "enam", "2")).status).toBe(200);
    expect((await send("GET", "apac-ne")).body).toBe("2");
  });
});
