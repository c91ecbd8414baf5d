// @module-tag long
/** Local cluster: the consistency levels of reads, also with an isolated follower. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { settled, asleep, makeLeader } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import { retryingFetch } from "../support/clients/retrying-fetch.ts";
import { steadyTimers } from "../support/clusters/steady-timers.ts";
import { type StoreResponse, StoreClient, isWritten } from "../support/clients/store-client.ts";

let cluster: Cluster;
let client: StoreClient;

/**
 * Requests of the local cluster come from the middle of North America, so replica 2 is the nearest.
 */
const vars = { ...steadyTimers, REGIONS: "weur,enam,oc", SLEEP_AFTER_MS: "0" };

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, vars });
  client = StoreClient.retrying(cluster.url);
  expect(isWritten(await client.put("a", "0"))).toBe(true);
  await makeLeader(cluster, "1");
  await settled(cluster);
});

afterAll(() => cluster.stop());

/** Reads at a consistency level, optionally with a session's bookmark. */
async function read(query: string, bookmark?: string, path = "/keys/a"): Promise<StoreResponse> {
  const headers = bookmark === undefined ? {} : { "KV-Bookmark": bookmark };
  const url = `${cluster.url}/v1/ns/default${path}?${query}`;
  const response = await retryingFetch(url, { headers, redirect: "manual" });
  return { status: response.status, body: await response.text(), headers: response.headers };
}

/** Writes, and returns the bookmark of the response. */
async function put(value: string): Promise<string> {
  const answer = await client.put("a", value);
  if (!isWritten(answer)) throw new Error(`put: ${answer.status} ${answer.body}`);
  return answer.headers.get("KV-Bookmark")!;
}

/** The value, the consistency level and the replica of a response. */
const told = ({ body, headers }: StoreResponse): string =>
  `${body} ${headers.get("KV-Consistency")} ${headers.get("KV-Served-By")}`;

const follower = "enam/follower/2";
const leader = "weur/leader/1";

/** Waits until the nearest follower has a value, which its response also tells the edge. */
const reachFollower = (value: string): Promise<unknown> =>
  eventually("the follower has the value", async () => {
    return told(await read("consistency=any")) === `${value} any ${follower}`;
  });

/** A bounded read at the named follower makes that one fresh, however rare reads are. */
const readAtFollower = (bound: string): Promise<StoreResponse> =>
  read(`consistency=bounded&max_staleness=${bound}`, undefined, "/replicas/2/keys/a");

const ageOf = ({ headers }: StoreResponse): number =>
  Number(headers.get("KV-Staleness-Ms") ?? Number.NaN);

/** Repeats a read until replica 2 serves it, because the edge turns to another replica if the nearest one is slow. */
const readNearby = (query: string, bookmark?: string): Promise<StoreResponse> =>
  eventually(`replica 2 serves ${query}`, async () => {
    if (query.includes("bounded")) await readAtFollower("10s");
    const answer = await read(query, bookmark);
    return answer.headers.get("KV-Served-By")!.endsWith("/2") && answer;
  });

test("all levels but linearizable are served by the nearest replica", async () => {
  const bookmark = await put("1");
  await reachFollower("1");
  expect(told(await readNearby("consistency=session", bookmark))).toBe(`1 session ${follower}`);
  expect(told(await readNearby("consistency=any"))).toBe(`1 any ${follower}`);
  const bounded = await readNearby("consistency=bounded&max_staleness=10s");
  expect(told(bounded)).toBe(`1 bounded ${follower}`);
  expect(ageOf(bounded)).toBeLessThan(10_000);
  const plain = await read("");
  expect([told(plain), ageOf(plain)]).toEqual([`1 linearizable ${leader}`, 0]);
});

test("session reads return the client's own writes, from the first replica that has them", async () => {
  const servedBy = new Set<string>();
  for (let i = 0; i < 25; i++) {
    const bookmark = await put(`own ${i}`);
    const answer = await read("consistency=session", bookmark);
    expect(answer.body).toBe(`own ${i}`);
    servedBy.add(answer.headers.get("KV-Served-By")!);
  }
  expect([follower, leader]).toEqual(expect.arrayContaining([...servedBy]));
});

// How many reads need the leader depends on the machine: test/service/failover/latency-bounds.slow.test.ts checks that.
test("a bounded read respects its staleness limit during writes", async () => {
  const written: { readonly value: number; readonly atMs: number }[] = [];
  const writing = new AbortController();
  const writer = (async () => {
    for (let n = 0; !writing.signal.aborted; n++) {
      await put(String(n));
      written.push({ value: n, atMs: performance.now() });
    }
  })();
  await eventually("a value is written", async () => written.length > 0);
  for (let i = 0; i < 40; i++) {
    const sentMs = performance.now();
    const nearby = await read("consistency=bounded&max_staleness=150ms");
    const answer = await readAtFollower("150ms");
    expect([answer.status, answer.headers.get("KV-Consistency")]).toEqual([200, "bounded"]);
    const least = written.findLast(({ atMs }) => atMs < sentMs - 150)?.value ?? 0;
    for (const each of [nearby, answer]) {
      expect(Number(each.body)).toBeGreaterThanOrEqual(least);
      expect(ageOf(each)).toBeLessThanOrEqual(150);
    }
  }
  const local = await readAtFollower("1h");
  writing.abort();
  await writer;
  expect(ageOf(local), "a follower that is fresh enough needs no leader").toBeGreaterThan(0);
});

describe("an isolated follower", () => {
  let bookmark: string;

  beforeAll(async () => {
    const old = await put("old");
    await reachFollower("old");
    expect(told(await readNearby("consistency=session", old))).toBe(`old session ${follower}`);
    await readAtFollower("100ms");
    await cluster.partition([["2"], ["1", "3"]]);
    bookmark = await put("new");
    await sleep(300);
  });

  test("serves reads with consistency=any and reports their staleness", async () => {
    const answer = await readNearby("consistency=any");
    expect(answer.body).toBe("old");
    expect(answer.headers.get("KV-Served-By")).toMatch(/^enam\/\w+\/2$/);
    expect(ageOf(answer)).toBeGreaterThan(300);
    expect((await client.send("GET", "/replicas/2/keys/a?consistency=any")).body).toBe("old");
  });

  test("leaves other reads to the leader", async () => {
    for (const query of ["consistency=bounded&max_staleness=200ms", "consistency=session"]) {
      const answer = await read(query, query.endsWith("session") ? bookmark : undefined);
      expect(answer.body).toBe("new");
      expect(answer.headers.get("KV-Served-By")).toBe(leader);
    }
    // It knows no leader to redirect to.
    const path = "/replicas/2/keys/a?consistency=bounded&max_staleness=200ms";
    expect([307, 503]).toContain((await client.once.send("GET", `${path}&timeout=1s`)).status);
  });

  test("serves current values again once it is reachable", async () => {
    await cluster.heal();
    await eventually("the follower serves session reads", async () => {
      const answer = await read("consistency=session", bookmark);
      expect(answer.body).toBe("new");
      return answer.headers.get("KV-Served-By")!.endsWith("/2");
    });
  });
});

test("a bookmark of another epoch is refused", async () => {
  const answer = await read("consistency=session", "1.1.999999.default");
  expect([answer.status, JSON.parse(answer.body)]).toMatchObject([400, { code: "bad_bookmark" }]);
});

test("[R25] no read wakes a quiescent group, and only frequent bounded ones cause calls between its replicas", async () => {
  // If the voters do not respond within two heartbeats, the edge lets the leader confirm a read.
  const sleeper = await startCluster({
    vars: { ...vars, HEARTBEAT_MS: "2000", SLEEP_AFTER_MS: "400" },
  });
  try {
    const base = `${sleeper.url}/v1/ns/default/keys/a`;
    const { headers } = await retryingFetch(base, { method: "PUT", body: "1" });
    const seen = { "KV-Bookmark": headers.get("KV-Bookmark")! };
    const activity = async () => {
      const { requests: _, bytes: __, ...counts } = await sleeper.counts();
      return counts;
    };
    await asleep(sleeper);
    const before = await activity();
    for (let i = 0; i < 20; i++) {
      expect(await (await retryingFetch(`${base}?consistency=any`)).text()).toBe("1");
      const session = await retryingFetch(`${base}?consistency=session`, { headers: seen });
      expect(await session.text()).toBe("1");
      expect(await (await retryingFetch(base)).text()).toBe("1");
    }
    await sleep(500);
    expect(await activity()).toEqual(before);
    const bounded = await retryingFetch(`${base}?consistency=bounded&max_staleness=1s`);
    expect(await bounded.text()).toBe("1");
    await sleep(500);
    expect(await activity()).toEqual(before);
    // Reads of a lease never come from the memory of the edge.
    for (let i = 0; i < 15; i++)
      await (
        await retryingFetch(
          `${sleeper.url}/v1/ns/default/leases/1?consistency=bounded&max_staleness=1h`,
        )
      ).text();
    await expect
      .poll(async () => (await activity()).peerRequests)
      .toBeGreaterThan(before.peerRequests);
    await sleep(500);
    const after = await activity();

    expect([after.alarmsSet, after.rowsWritten]).toEqual([before.alarmsSet, before.rowsWritten]);
  } finally {
    await sleeper.stop();
  }
});
