import { expect, test } from "vitest";
import monitoring from "../../../docs/guides/monitoring.md?raw";
import { updateParts } from "../../../docs/generate.ts";
import { readMetrics } from "../../../src/edge/metrics/catalog.ts";
import type { NamespaceState, ReplicaState } from "../../../src/edge/metrics/state.ts";
import type { ReplicaStatus } from "../../../src/protocol/management.ts";
import { createHistogram, type ReplicaMetrics } from "../../../src/protocol/metrics.ts";
import { createUsageCounts } from "../../../src/replica/object/metering.ts";

const metrics: ReplicaMetrics = {
  isAsleep: false,
  isThrottled: false,
  watches: { stream: 0, poll: 0, socket: 0 },
  pendingRequests: 0,
  leaderChanges: 0,
  divergences: 0,
  commits: createHistogram(),
  usage: createUsageCounts(),
  requests: [],
};

const replica = (id: string, status: Partial<ReplicaStatus>, more: object = {}): ReplicaState => ({
  member: { id, region: "weur" },
  status: { id, term: 1, members: [], ...status } as ReplicaStatus,
  metrics: { ...metrics, ...more },
  isReachable: true,
});

const awake: NamespaceState = {
  namespace: "shop",
  exists: true,
  isAsleep: false,
  leader: null,
  unfinishedCopies: null,
  lastBackup: null,
  replicas: [],
};

/** The samples of a metric, as `labels value`, without the labels that all have. */
const samplesOf = (state: Partial<NamespaceState>, name: string): string[] =>
  readMetrics([{ ...awake, ...state }])
    .find((family) => family.name === `quorumkv_${name}`)!
    .samples.map(({ suffix = "", labels, value }) => {
      const { namespace: _, region: __, ...others } = labels;
      return [...Object.values(others), suffix, value].filter((each) => each !== "").join(" ");
    });

test("Only an awake namespace has or lacks a leader", () => {
  const leader = { id: "1" } as ReplicaStatus;
  expect(samplesOf({}, "has_leader")).toEqual(["0"]);
  expect(samplesOf({ leader }, "has_leader")).toEqual(["1"]);
  expect(samplesOf({ leader, isAsleep: true }, "has_leader")).toEqual([]);
  expect(samplesOf({ exists: false }, "has_leader")).toEqual([]);
  expect(samplesOf({ exists: null }, "has_leader")).toEqual([]);
});

test("A namespace out of reach differs from one that does not exist", () => {
  const of = (exists: boolean | null) => [
    samplesOf({ exists }, "up"),
    samplesOf({ exists }, "exists"),
  ];
  expect(of(true)).toEqual([["1"], ["1"]]);
  expect(of(false)).toEqual([["1"], ["0"]]);
  expect(of(null)).toEqual([["0"], []]);
});

test("The lag counts the entries that the leader has committed and a replica has not applied", () => {
  const replicas = [
    replica("1", { commitIndex: 40, lastApplied: 40 }),
    replica("2", { commitIndex: 35, lastApplied: 30 }),
    // Its status is newer than that of the leader.
    replica("3", { commitIndex: 41, lastApplied: 41 }),
    { ...replica("4", {}), status: null, metrics: null, isReachable: false },
  ];
  const leader = replicas[0]!.status;
  expect(samplesOf({ replicas, leader }, "replica_lag_entries")).toEqual(["1 0", "2 10", "3 0"]);
  expect(samplesOf({ replicas, leader, isAsleep: true }, "replica_lag_entries")).toEqual([]);
  expect(samplesOf({ replicas, leader }, "replica_is_leader")).toEqual(["1 1", "2 0", "3 0"]);
  expect(samplesOf({ replicas, leader }, "replica_up")).toEqual(["1 1", "2 1", "3 1", "4 0"]);
});

test("Requests are counted by kind, and their durations by route", () => {
  const durations = (...buckets: number[]) => [1500, ...buckets, ...createHistogram()].slice(0, 12);
  const requests = [
    ["GET /keys/{key} 200 ok", durations(2, 1)],
    ["GET /keys/{key} 503 overloaded", durations(0, 4)],
    ["PUT /keys/{key} 429 rate_limited", durations(1)],
  ];
  const replicas = [replica("1", {}, { requests })];
  expect(samplesOf({ replicas }, "requests_total")).toEqual([
    "1 GET /keys/{key} 200 ok 3",
    "1 GET /keys/{key} 503 overloaded 4",
    "1 PUT /keys/{key} 429 rate_limited 1",
  ]);
  const [first, second, ...others] = samplesOf({ replicas }, "request_duration_seconds");
  expect([first, second]).toEqual([
    "1 GET /keys/{key} 0.005 _bucket 2",
    "1 GET /keys/{key} 0.01 _bucket 7",
  ]);
  expect(others.slice(8, 11)).toEqual([
    "1 GET /keys/{key} +Inf _bucket 7",
    "1 GET /keys/{key} _sum 3",
    "1 GET /keys/{key} _count 7",
  ]);
  expect(samplesOf({ replicas }, "rejected_requests_total")).toEqual([
    "1 rate_limited 1",
    "1 too_many_uploads 0",
    "1 too_many_leases 0",
    "1 overloaded 4",
    "1 storage_full 0",
  ]);
});

test("docs/guides/monitoring.md has the lists of metrics that `npm run docs` writes", () => {
  expect(updateParts(monitoring)).toBe(monitoring);
});

test("Transactions share one series, and the read-only ones also have their own metric", () => {
  const requests = [
    ["QUERY /txn 200 ok", createHistogram().with(1, 2)],
    ["POST /txn 200 ok", createHistogram().with(1, 1)],
  ];
  const state = { replicas: [replica("1", {}, { requests })] };
  expect(samplesOf(state, "requests_total")).toEqual(["1 POST /txn 200 ok 3"]);
  expect(samplesOf(state, "request_duration_seconds").at(-1)).toBe("1 POST /txn _count 3");
  expect(samplesOf(state, "txn_reads_total")).toEqual(["1 POST /txn 200 ok 2"]);
  expect(samplesOf(state, "txn_read_duration_seconds").at(-1)).toBe("1 POST /txn _count 2");
});
