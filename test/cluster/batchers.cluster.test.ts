// @module-tag long
/** Local cluster: requests go through batchers, also while the leader or the batchers fail. */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf } from "../support/clusters/cluster-status.ts";
import { eventually } from "../support/eventually.ts";
import {
  findMissingKeys,
  isWritten,
  StoreClient,
  Writer,
} from "../support/clients/store-client.ts";

const state = mkdtempSync(join(tmpdir(), "quorumkv-batchers-"));
const log: string[] = [];
let cluster: Cluster;
let client: StoreClient;

beforeAll(async () => {
  const onLog = (line: string): void => void log.push(line);
  cluster = await startCluster({ state, vars: { BATCHERS: "on" }, onLog });
  client = StoreClient.retrying(cluster.url);
  expect(isWritten(await client.put("first", "1"))).toBe(true);
});
afterAll(async () => {
  await cluster.stop();
  rmSync(state, { recursive: true, force: true });
});

const together = <T>(count: number, send: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => send(i)));

const post = (path: string, body: object) => client.send("POST", path, JSON.stringify(body));

test("the replicas get their calls from a batcher", () =>
  eventually("the status shows the batcher", async () => {
    await client.put("first", "1");
    const { body } = await client.send("GET", "/cluster");
    return body.includes("batcher-enam-0");
  }));

test("writes, reads, a multi-get and a rate limit have their usual results", async () => {
  const puts = await together(20, (i) => client.put(`key/${i}`, `value ${i}`));
  expect(puts.map(({ status }) => status)).toEqual(puts.map(() => 201));
  const gets = await together(20, (i) => client.get(`key/${i}`));
  expect(gets.map(({ body }) => body)).toEqual(gets.map((_, i) => `value ${i}`));

  await client.delete("key/1");
  const { body } = await post("/get", { keys: ["key/0", "key/1"] });
  expect([body.includes("value 0"), body.includes("value 1")]).toEqual([true, false]);

  const hit = { then: [{ op: "increment", key: "hits", max: 15, ttl: "1h" }] };
  const hits = await together(20, async () => (await post("/txn", hit)).status);
  expect(hits.filter((status) => status === 200)).toHaveLength(15);
  expect(hits.filter((status) => status === 409)).toHaveLength(5);
  expect((await client.get("hits")).body).toBe("15");
});

test("a get waits for paused batchers, and a read of the history settings does not", async () => {
  // After a slow call to a batcher, the edge calls the replicas directly for a while.
  await eventually("a get goes to a batcher", async () => {
    await client.get("first");
    await cluster.pause("batchers");
    const get = await client.once.get("first", "?timeout=3s");
    const history = await client.once.send("GET", "/history");
    await cluster.resume("batchers");
    // The edge calls the replicas itself beside a late batcher (N10).
    const hasRetried = [get, history].map(
      ({ headers }) => !headers.get("Server-Timing")!.endsWith("desc=1"),
    );
    expect([get.status, history.status, ...hasRetried]).toEqual([200, 200, true, false]);
    return true;
  });
});

test.each(["the leader", "the batchers"])("a kill of %s loses no write", async (victim) => {
  const id = victim === "the leader" ? await leaderOf(cluster) : "batchers";
  const writers = [1, 2, 3].map((n) => new Writer(client, `${id}-${n}`).start());
  const progress = () => Promise.all(writers.map((writer) => writer.progress(5)));
  await progress();
  await cluster.kill(id);
  await progress();
  await cluster.restart(id);
  await progress();
  await Promise.all(writers.map((writer) => writer.stop()));
  for (const { acknowledged } of writers)
    expect(await findMissingKeys(client, acknowledged)).toEqual([]);
});

test("a batcher is no replica, stores nothing and logs no error", async () => {
  expect((await cluster.status()).replicas.map(({ id }) => id)).toEqual(["1", "2", "3"]);
  await expect(cluster.partition([["batchers"]])).rejects.toThrow("the replicas are 1, 2, 3");
  await cluster.stop();
  const tableCounts = readdirSync(state, { recursive: true, encoding: "utf8" })
    .filter((file) => /[0-9a-f]{64}\.sqlite$/.test(file))
    .map((file) => {
      using database = new DatabaseSync(join(state, file));
      const query = "SELECT name FROM sqlite_master WHERE name NOT GLOB '_*'";
      return database.prepare(query).all().length;
    });
  // The namespace and the registry have three replicas each, and the registry has two signposts.
  expect(tableCounts.filter((count) => count > 0)).toHaveLength(8);
  expect(tableCounts.length).toBeGreaterThan(8);
  expect(log.filter((line) => line.startsWith("error"))).toEqual([]);
});
