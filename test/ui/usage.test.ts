/** What the dashboard concludes from `/metrics`. */
import { expect, test } from "vitest";
import { parseMetrics, type Sample, stateOf } from "../../src/ui/model/metrics.ts";
import {
  addReading,
  cacheUsageOf,
  estimateMonth,
  quantileMs,
  timedOperations,
  trafficOf,
  type UsageLog,
  writeOperations,
} from "../../src/ui/model/usage.ts";

const parse = (...lines: readonly string[]): readonly Sample[] =>
  parseMetrics(["# TYPE a counter", ...lines.map((line) => `quorumkv_${line}`)].join("\n"));

const requests = (count: number, kind = "GET /keys/{key} 200", replica = "1"): string => {
  const [method, route, status] = kind.split(" ");
  return `requests_total{replica="${replica}",method="${method}",route="${route}",status="${status}"} ${count}`;
};

const counter = (name: string, count: number): string =>
  `replica_${name}_total{replica="1"} ${count}`;

/** Makes a reading every second, with three requests for metrics. */
const record = (...readings: readonly (readonly string[])[]): UsageLog =>
  readings.reduce<UsageLog | null>(
    (log, lines, i) => addReading(log, parse(...lines), 1000 * i, 3 * i),
    null,
  )!;

const storage = (bytes: number): string[] => [
  `replica_storage_bytes{replica="0"} ${bytes}`,
  'replica_storage_limit_bytes{replica="0"} 100',
];

const attention = (...reasons: string[]): string[] =>
  reasons.map((reason) => `attention{namespace="a",reason="${reason}"} 1`);

test.each([
  ["111", [], "Healthy"],
  ["111", attention("no_leader"), "No leader"],
  ["111", attention("missing_copy", "no_tolerance"), "Survives no further failure"],
  ["111", [...storage(90), ...attention("nearly_full")], "Nearly full"],
  ["111", storage(100), "Full"],
  ["101", [...storage(100), ...attention("no_tolerance")], "Full"],
  ["100", [...storage(100), ...attention("no_majority")], "No majority"],
  ["", ['exists{namespace="a"} 0'], "Not created"],
])("Replicas that respond like %j, with %j, are %s", (up, lines, label) => {
  const replicas = up.split("").map((value, i) => `replica_up{replica="${i}"} ${value}`);
  expect(stateOf(parse(...replicas, ...lines)).label).toBe(label);
});

test("Requests are counted once, while replicas fail, return, restart and join", () => {
  const other = (count: number): string => requests(count, "GET /keys/{key} 200", "2");
  const { intervals } = record(
    [requests(100)],
    [requests(110)],
    [],
    [requests(115)],
    [requests(3), other(500)],
    [requests(3), other(502)],
  );
  expect(intervals.map(({ counters }) => trafficOf(counters).requests)).toEqual([10, 0, 5, 3, 2]);
});

test("Errors do not include results, and requests do not include administration", () => {
  const counters = parse(
    requests(1, "GET /keys/{key} 404"),
    requests(2, "PUT /keys/{key} 429"),
    requests(4, "POST /txn 503"),
    requests(8, "POST /get 200"),
    requests(16, "GET /keys 200"),
    requests(32, "GET /cluster 200"),
    requests(64, "GET / 200"),
  );
  expect(trafficOf(counters)).toMatchObject({ requests: 31, rejected: 2, failed: 4 });
  expect(trafficOf(counters, ["Reads"]).requests).toBe(9);
  expect(trafficOf(counters, ["Writes"]).requests).toBe(6);
});

test("A percentile is the bound of its bucket", () => {
  const lines = Object.entries({ "0.005": 49, "0.25": 98, "+Inf": 100 }).map(
    ([le, n]) => `request_duration_seconds_bucket{method="PUT",route="/txn",le="${le}"} ${n}`,
  );
  const traffic = trafficOf(parse(...lines));
  expect([0.49, 0.5, 0.99].map((share) => quantileMs(traffic, share))).toEqual([5, 250, Infinity]);
  expect(quantileMs(trafficOf([]), 0.5)).toBeNull();
});

test("The readings themselves cost nothing in the estimate", () => {
  const { intervals } = record(
    [counter("received_requests", 5)],
    [counter("received_requests", 8)],
  );
  expect(estimateMonth(intervals, [0])).toEqual({ worker: 0, operations: 0, storage: 0 });
});

test("A month has 2.592 million times the operations of a second", () => {
  const { intervals } = record(
    [counter("rows_written", 0)],
    [counter("rows_written", 4), requests(1, "PUT /keys/{key} 200"), requests(2)],
  );
  const bill = estimateMonth(intervals, [1e9, 1e9, 1e9]);
  expect(bill.worker).toBeCloseTo(2.592 * 3 * 0.32);
  expect(bill.operations).toBeCloseTo(2.592 * 4);
  expect(bill.storage).toBeCloseTo(0.6);
});

test("A replica is active for at most the whole month", () => {
  const { intervals } = record([counter("sent_requests", 0)], [counter("sent_requests", 1000)]);
  expect(estimateMonth(intervals, [0]).operations).toBeCloseTo(2.592 * 0.128 * 12.5);
});

test("Renewals and releases are writes with a latency, unlike a request that may wait for a lock", () => {
  const counters = parse(
    requests(1, "PUT /locks/{key} 200"),
    requests(2, "DELETE /locks/{key} 200"),
    requests(4, "PUT /leases/{lease} 200"),
    requests(8, "GET /leases/{lease} 200"),
    requests(16, "POST /locks/{key} 200"),
  );
  expect(trafficOf(counters, writeOperations).requests).toBe(23);
  expect(trafficOf(counters, timedOperations).requests).toBe(15);
});

test("Failed conditions count as conflicts, and not as errors", () => {
  const counters = parse(requests(1, "PUT /keys/{key} 412"), requests(2, "POST /txn 412"));
  expect(trafficOf(counters)).toMatchObject({ conflicts: 3, rejected: 0, failed: 0 });
});

test.each([
  { reads: 999, hits: 0, misses: 0, writes: 0, advice: null },
  { reads: 1000, hits: 0, misses: 0, writes: 100, advice: "cache" },
  { reads: 1000, hits: 0, misses: 0, writes: 101, advice: null },
  { reads: 5000, hits: 3000, misses: 100, writes: 0, advice: null },
  { reads: 5000, hits: 2000, misses: 3000, writes: 0, advice: "misses" },
  { reads: 999, hits: 0, misses: 999, writes: 0, advice: null },
])(
  "$reads reads with $hits hits and $misses misses, and $writes writes, get the advice $advice",
  ({ reads, hits, misses, writes, advice }) => {
    const counters = parse(
      requests(reads),
      requests(writes, "PUT /keys/{key} 200"),
      `cache_reads_total{replica="1",result="hit"} ${hits}`,
      `cache_reads_total{replica="2",result="miss"} ${misses}`,
    );
    expect(cacheUsageOf(counters)).toEqual({ cachedReads: hits + misses, hits, advice });
  },
);
