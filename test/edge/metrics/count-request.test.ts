/** The requests that edges count by the region of the client. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { addClients, type MutableCountsByRegion } from "../../../src/protocol/metrics.ts";
import { EdgeUnderTest } from "../edge-under-test.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date"] }));
afterEach(() => void vi.useRealTimers());

type Sent = readonly [method: string, path: string, init?: RequestInit];

const txn = (operation: object): RequestInit => ({ body: JSON.stringify({ then: [operation] }) });

/** Sends requests, and returns what the edge reports about their clients. */
async function countsOf(from: Region | null, requests: readonly Sent[]) {
  const edge = EdgeUnderTest.withLeader();
  await edge.put("a");
  edge.from = from;
  const statuses: number[] = [];
  for (const [method, path, init] of requests) {
    statuses.push((await edge.send(method, path, init)).status);
  }
  edge.from = null;
  // The first request after a second carries the report.
  for (let n = 0; n < 2; n++) {
    vi.setSystemTime(Date.now() + 1000);
    await edge.get("a");
  }
  const sums: MutableCountsByRegion = new Map();
  for (const { clients = [] } of edge.group.counts) addClients(sums, clients);
  return { statuses, clients: Object.fromEntries(sums) };
}

test.each<[string, readonly Sent[], readonly number[], readonly number[]]>([
  [
    "writes",
    [
      ["PUT", "/keys/b", { body: "value" }],
      ["DELETE", "/keys/b"],
    ],
    [201, 204],
    [2, 0, 0],
  ],
  [
    "linearizable reads",
    [
      ["GET", "/keys/a"],
      ["HEAD", "/keys/a?consistency=linearizable"],
      ["GET", "/keys/a", { headers: { "If-None-Match": "*" } }],
      ["GET", "/keys"],
      ["POST", "/txn", txn({ op: "get", key: "a" })],
    ],
    [200, 200, 304, 200, 200],
    [0, 5, 0],
  ],
  [
    "reads at other levels",
    [
      ["GET", "/keys/a?consistency=any"],
      ["GET", "/keys/a", { headers: { "KV-Consistency": "session" } }],
      ["GET", "/keys/a?consistency=bounded&max_staleness=10s"],
    ],
    [200, 200, 200],
    [0, 0, 3],
  ],
])("%s are counted in the region of the client", async (_, requests, statuses, counts) => {
  expect(await countsOf("apac-ne", requests)).toEqual({ statuses, clients: { "apac-ne": counts } });
});

test("Failed requests are not counted, or anybody could move replicas", async () => {
  const requests: readonly Sent[] = [
    ["GET", "/keys/nothing"],
    ["PUT", "/keys/a?ttl=never", { body: "value" }],
    ["PATCH", "/keys/a"],
  ];
  expect(await countsOf("weur", requests)).toEqual({ statuses: [404, 400, 405], clients: {} });
});

test("Clients in an unknown region are not counted", async () => {
  expect(await countsOf(null, [["GET", "/keys/a"]])).toEqual({ statuses: [200], clients: {} });
});
