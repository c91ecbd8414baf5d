/** The load of the replicas in the cluster status and the metrics. */
import { expect, test } from "vitest";
import type { ReplicaLoad } from "../../../src/protocol/load.ts";
import { statusOf } from "../../support/edge/fake-group.ts";
import { EdgeUnderTest } from "../edge-under-test.ts";

const idle: ReplicaLoad = {
  callsPerSecond: 0,
  directCallsPerSecond: 0,
  requestsPerSecond: 0,
  writesPerSecond: 0,
  idempotentWritesPerSecond: 0,
  batchers: [],
};

interface Cluster {
  readonly batchers: Record<string, number> | null;
  readonly replicas: readonly { readonly load: ReplicaLoad | null }[];
  readonly warnings: readonly { code: string; replicas: string[]; detail: string }[];
}

/** Returns the status and the metrics of the load, in a group that replica 1 leads. Null stands for a replica that reports no load. */
async function observe(...loads: (Partial<ReplicaLoad> | null)[]) {
  const edge = new EdgeUnderTest();
  loads.forEach((load, i) => {
    const status = statusOf(String(i + 1), i === 0 ? "leader" : "follower", "1");
    edge.group.statuses.set(status.id, { ...status, ...(load && { load: { ...idle, ...load } }) });
  });
  const cluster = await (await edge.send("GET", "/cluster")).json<Cluster>();
  const text = await (await edge.fetch(`/metrics?ns=${edge.group.namespace}`)).text();
  const metrics = (
    text.match(/^quorumkv_(\w+_per_second|batchers|window_seconds)\b.*/gm) ?? []
  ).map((line) => line.replaceAll(/quorumkv_|namespace="[^"]*",|,region="local"/g, ""));
  return { ...cluster, metrics };
}

test("A load that is not reported is unknown, not 0", async () => {
  const old = await observe(null, null, null);
  expect(old.replicas.map(({ load }) => load)).toEqual([null, null, null]);
  expect(old).toMatchObject({ batchers: null, warnings: [], metrics: [] });
  const mixed = await observe(null, {}, null);
  expect(mixed.replicas.map(({ load }) => load)).toEqual([null, idle, null]);
  expect(mixed.batchers).toEqual({});
  expect(mixed.metrics.filter((line) => line.startsWith("replica_calls"))).toEqual([
    'replica_calls_per_second{replica="2"} 0',
  ]);
});

test("A batcher that calls several replicas counts once", async () => {
  const { batchers, metrics } = await observe(
    { batchers: ["batcher-weur-0", "batcher-weur-11", "batcher-apac-ne-0"] },
    { batchers: ["batcher-weur-0", "batcher-weur-1"] },
    null,
  );
  expect(batchers).toEqual({ "apac-ne": 1, weur: 3 });
  expect(metrics.filter((line) => line.startsWith("batchers"))).toEqual([
    'batchers{region="apac-ne"} 1',
    'batchers{region="weur"} 3',
  ]);
});

test("The metrics show the rates of a replica, and how long the windows last", async () => {
  const load = {
    callsPerSecond: 500,
    directCallsPerSecond: 20,
    requestsPerSecond: 9000,
    writesPerSecond: 1000,
    idempotentWritesPerSecond: 100,
  };
  expect((await observe(load, null, null)).metrics).toEqual([
    'window_seconds{window="retry"} 32',
    'window_seconds{window="watch"} 32',
    'window_seconds{window="idempotency"} 1000',
    'replica_calls_per_second{replica="1"} 500',
    'replica_direct_calls_per_second{replica="1"} 20',
    'replica_requests_per_second{replica="1"} 9000',
    'replica_writes_per_second{replica="1"} 1000',
  ]);
});

test.each<[Partial<ReplicaLoad>, string[], string?]>([
  [{ callsPerSecond: 700, directCallsPerSecond: 159, requestsPerSecond: 7999 }, []],
  [{ directCallsPerSecond: 160 }, ["many_direct_calls"], "set BATCHERS to on"],
  [{ requestsPerSecond: 8000 }, ["near_capacity"], "gets 8000 requests a second"],
  [{ writesPerSecond: 1092, idempotentWritesPerSecond: 1.1 }, []],
  [{ writesPerSecond: 1093 }, ["short_watch_window"], "resume for only 29 s"],
  [{ writesPerSecond: 2399 }, ["short_watch_window"]],
  [{ writesPerSecond: 2400 }, ["near_capacity", "short_watch_window"], "gets 2400 writes a second"],
  [{ writesPerSecond: 3276 }, ["near_capacity", "short_watch_window"]],
  [
    { writesPerSecond: 3277 },
    ["near_capacity", "short_retry_window", "short_watch_window"],
    "recognised for only 9 s",
  ],
  [{ idempotentWritesPerSecond: 1.2 }, ["short_idempotency_window"], "kept for only 23 hours"],
  [{ idempotentWritesPerSecond: 100 }, ["short_idempotency_window"], "kept for only 16 minutes"],
  [{ idempotentWritesPerSecond: 50, idempotencyWindowSeconds: 86_400 }, []],
  [
    { idempotentWritesPerSecond: 100, idempotencyWindowSeconds: 60_000 },
    ["short_idempotency_window"],
    "kept for only 16 hours",
  ],
])("A load of %j causes the warnings %j", async (load, codes, text = "") => {
  // The few writes that the other replica redirects do not add to the rate.
  const { warnings } = await observe({ writesPerSecond: 5 }, load, null);
  expect(warnings.map(({ code, replicas }) => [code, replicas])).toEqual(
    codes.map((code) => [code, ["2"]]),
  );
  expect(warnings.map(({ detail }) => detail).join()).toContain(text);
});
