// @module-tag long
/** Limits, one-time codes and events of two servers while leaders are killed. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { quorumkvStorage } from "../../src/adapters/better-auth.ts";
import { QuorumKVEvents } from "../../src/adapters/mcp.ts";
import { QuorumKVLimits } from "../../src/adapters/rate-limit.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { leaderOf } from "../support/clusters/cluster-status.ts";

let cluster: Cluster;
let servers: readonly QuorumKV[];

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
  const options = { retryMs: 60_000, warn: () => {} };
  servers = [new QuorumKV(cluster.url, options), new QuorumKV(cluster.url, options)];
  // A client can repeat writes once it has had a response.
  for (const kv of servers) await kv.get("none");
});

afterAll(() => cluster.stop());

/** Lets each server repeat a task while two leaders are killed, and returns all results. */
async function duringFailovers<Result>(task: (kv: QuorumKV) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  const end = new AbortController();
  const work = async (kv: QuorumKV): Promise<void> => {
    while (!end.signal.aborted) results.push(await task(kv));
  };
  const progress = async (): Promise<void> => {
    const enough = results.length + 20;
    while (results.length < enough) await new Promise((resolve) => setTimeout(resolve, 10));
  };
  const fail = async (): Promise<void> => {
    for (let i = 0; i < 2; i++) {
      await progress();
      const leader = await leaderOf(cluster);
      await cluster.kill(leader);
      await progress();
      await cluster.restart(leader);
    }
    end.abort();
  };
  await Promise.all([fail(), ...servers.flatMap((kv) => [work(kv), work(kv)])]);
  return results;
}

test("a limit counts each request once", async () => {
  const limits = new Map(servers.map((kv) => [kv, new QuorumKVLimits(kv, "limits/")]));
  for (const store of limits.values()) store.init({ windowMs: 3_600_000 });
  const states = await duringFailovers((kv) => limits.get(kv)!.increment("ann"));
  const hits = states.map(({ totalHits }) => totalHits).toSorted((a, b) => a - b);
  expect(hits).toEqual(hits.map((_, i) => i + 1));
});

test("a one-time code that 5 requests use works once", async () => {
  const storages = servers.map((kv) => quorumkvStorage(kv));
  const used = await duringFailovers(async () => {
    const code = crypto.randomUUID();
    await storages[0]!.set(code, "ann", 600);
    const requests = Array.from({ length: 5 }, (_, i) => storages[i % 2]!.getAndDelete(code));
    return (await Promise.all(requests)).filter((value) => value !== null);
  });
  expect(used).toEqual(used.map(() => ["ann"]));
});

test("a client that continues on another server gets each event once", async () => {
  const stores = new Map(servers.map((kv) => [kv, new QuorumKVEvents(kv, { prefix: "mcp/1/" })]));
  const [one, two] = [...stores.values()];
  const first = await one!.storeEvent("stream", { begin: true });
  const stored = await duringFailovers(async (kv) => {
    const message = { id: crypto.randomUUID() };
    return [await stores.get(kv)!.storeEvent("stream", message), message] as const;
  });
  const replayed: (readonly [string, object])[] = [];
  await two!.replayEventsAfter(first, {
    send: async (id, message) => void replayed.push([id, message]),
  });
  expect(replayed).toEqual(stored.toSorted(([a], [b]) => (a < b ? -1 : 1)));
});
