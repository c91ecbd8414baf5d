/** Replicas and writes on the dashboard. */
import { expect, test } from "vitest";
import { describeAttempts, toBars, toMarks } from "../../src/ui/model/latency.ts";
import {
  type ClusterStatus,
  describeChanges,
  describeTolerance,
  healthOf,
  lagOf,
  type ReplicaStatus,
  summarize,
  summarizeWithout,
} from "../../src/ui/model/replicas.ts";

const replica = (id: string, more: Partial<ReplicaStatus> = {}): ReplicaStatus => ({
  id,
  region: "weur",
  reachable: true,
  role: id === "1" ? "leader" : "follower",
  term: 2,
  commitIndex: 1000,
  lastApplied: 1000,
  revision: 900,
  logBytes: 1,
  storageBytes: 1,
  maxStorageBytes: 100,
  diverged: false,
  ...more,
});
const lost = { reachable: false, role: null, term: null, lastApplied: null, commitIndex: null };
const group = (...replicas: readonly ReplicaStatus[]): ClusterStatus => ({
  leader: "1",
  term: 2,
  asleep: false,
  replicas,
  warnings: [],
});
const healthy = group(replica("1"), replica("2"), replica("3"));

test("A learner does not count for the majority", () => {
  const replicas = [
    { id: "1", reachable: true, membership: "voter" },
    { id: "2", reachable: true, membership: "voter" },
    { id: "3", reachable: false, membership: "voter" },
    { id: "4", reachable: false, membership: "learner" },
  ] as const;
  const { text } = summarize({ leader: "1", asleep: false, replicas }, null);
  expect(text).toMatch(/^2 of 3 replicas respond, replica 1 leads/);
});

test.each([
  [replica("2"), "good Healthy"],
  [replica("2", lost), "bad No response"],
  [replica("2", { diverged: true }), "bad State differs, repair in progress"],
  [replica("2", { role: "none" }), "warning Not contacted by the group yet"],
  [replica("2", { role: "leader" }), "warning Replaced by a newer leader"],
  [replica("2", { role: "candidate" }), "warning Asks for votes"],
  [replica("2", { lastApplied: 800 }), "warning 200 entries behind"],
  [replica("2", { storageBytes: 80 }), "warning Storage nearly full"],
  [replica("2", { storageBytes: 100, lastApplied: 800 }), "bad Storage full"],
])("The health of %o is: %s", (each, expected) => {
  const { level, text } = healthOf(each, healthy, null);
  expect(`${level} ${text}`).toBe(expected);
});

test("Injected faults are named", () => {
  const faults = { killed: ["2"], paused: ["3"], groups: [["2", "3"], ["1"]] };
  const texts = healthy.replicas.map((each) => healthOf(each, healthy, faults).text);
  expect(texts).toEqual(["Disconnected", "Killed", "Paused"]);
});

test("A follower that has not heard of the last commit is not behind", () => {
  expect(lagOf(replica("2", { lastApplied: 999 }), healthy)).toBe(0);
  expect(lagOf(replica("2", { lastApplied: 997 }), healthy)).toBe(3);
  expect(lagOf(replica("2", lost), healthy)).toBeNull();
});

test("The summary tells whether writes succeed, and how many more losses they survive", () => {
  const down = replica("3", lost);
  expect(summarize(healthy, null)).toEqual({
    level: "good",
    text: "3 of 3 replicas respond, replica 1 leads. Survives the loss of 1 more.",
  });
  expect(summarize(group(replica("1"), replica("2"), down), null).text).toContain(
    "would stop all writes",
  );
  expect(summarize(group(replica("1"), replica("2", lost), down), null).level).toBe("bad");
  expect(summarize({ ...healthy, leader: null }, null).text).toContain("sleeps");
  expect(summarize(group(replica("1")), null).level).toBe("good");
  const faults = { killed: [], paused: [], groups: [["1", "2"], ["3"]] };
  expect(summarize(healthy, faults)).toEqual({
    level: "warning",
    text: "2 of 3 replicas reach each other, replica 1 leads. Another loss would stop all writes.",
  });
});

test("Events are the differences between two states", () => {
  const after = {
    leader: "2",
    term: 3,
    asleep: false,
    replicas: [replica("1", lost), replica("2", { role: "leader" }), replica("4")],
  };
  expect(describeChanges(healthy, after)).toEqual([
    "Replica 1 does not respond",
    "Replica 4 in weur was added",
    "Replica 3 was removed",
    "Replica 2 leads in term 3",
  ]);
  expect(describeChanges(healthy, healthy)).toEqual([]);
  expect(describeChanges(healthy, { ...healthy, leader: null })).toEqual([
    "Replica 1 no longer leads",
  ]);
});

test("An even number of replicas survives no more losses than one replica fewer", () => {
  expect([1, 2, 3, 4, 5].map(describeTolerance)).toEqual([
    "1 replica survives no loss.",
    "2 replicas survive no loss.",
    "3 replicas survive the loss of 1.",
    "4 replicas survive the loss of 1.",
    "5 replicas survive the loss of 2.",
  ]);
});

test("The summary of a sleeping namespace names the replica that leads when it wakes", () => {
  expect(summarize({ ...healthy, asleep: true }, null)).toEqual({
    level: "good",
    text: "3 of 3 replicas respond. The namespace is asleep; replica 1 leads when it wakes. Survives the loss of 1 more.",
  });
});

test("Changes of the replicas are numbered marks on the time axis of the writes", () => {
  const events = [
    { timeMs: 9000, text: "Replica 1 responds again" },
    { timeMs: 5250, text: "Replica 2 leads in term 2" },
    { timeMs: 5000, text: "Replica 1 does not respond" },
  ];
  expect(toMarks(events, 10_000, 10_000)).toEqual([
    { number: 1, x: 50, events: [events[2], events[1]] },
    { number: 2, x: 90, events: [events[0]] },
  ]);
  // The first mark has left the chart.
  expect(toMarks(events, 18_000, 10_000)).toMatchObject([{ number: 2, x: 10 }]);
});

test("Writes are bars on a time axis, and slow ones stand out", () => {
  const fast = [0, 200, 400].map((startedMs) => ({ startedMs, tookMs: 10, hasFailed: false }));
  const attempts = [
    ...fast,
    { startedMs: 600, tookMs: 200, hasFailed: true },
    { startedMs: 800, tookMs: null, hasFailed: false },
  ];
  const bars = toBars(attempts, 1200, 1000);
  // The first write has left the chart.
  expect(bars.map(({ type }) => type)).toEqual(["fast", "fast", "failed", "slow"]);
  expect(bars.at(-1)).toEqual({ x: 60, width: 40, height: 100, type: "slow" });
  expect(describeAttempts(attempts)).toBe("4 writes, 1 failed. Usually 10 ms, longest 200 ms.");
  expect(describeAttempts([])).toBe("No write yet.");
});

test("A damaged replica is named with its cause, and does not count for the majority", () => {
  const damage = { role: "none", damage: "a row is missing" };
  const status = group(replica("1"), replica("2", damage), replica("3", damage));
  expect(healthOf(replica("2", damage), status, null).text).toBe("Storage damaged");
  expect(summarize(status, null).text).toMatch(
    /^1 of 3 replicas work: writes and default reads fail/,
  );
  expect(describeChanges(healthy, status)).toContain("Replica 2 is damaged: a row is missing");
});

test("A namespace that serves requests is not called asleep", () => {
  const load = {
    callsPerSecond: 5,
    directCallsPerSecond: 5,
    requestsPerSecond: 5,
    writesPerSecond: 5,
  };
  const replicas = [{ id: "1", reachable: true, load }];
  expect(summarize({ leader: "1", asleep: true, replicas }, null).text).not.toContain("asleep");
});

test("The summary is bad while the replica that decides about writes is full", () => {
  const full = (id: string) => replica(id, { storageBytes: 100 });
  expect(summarize(group(full("1"), replica("2"), replica("3")), null)).toEqual({
    level: "bad",
    text: "3 of 3 replicas respond. The storage is full: writes that add data fail.",
  });
  const followerIsFull = group(replica("1"), full("2"), replica("3"));
  expect(summarize(followerIsFull, null).level).toBe("good");
  expect(summarize({ ...followerIsFull, leader: null }, null).level).toBe("bad");
});

test("The summary is a warning while one follower has diverged, and bad if both have or the states differ", () => {
  const diverged = (id: string) => replica(id, { diverged: true });
  const start = "3 of 3 replicas respond, replica 1 leads.";
  expect(summarize(group(replica("1"), diverged("2"), replica("3")), null)).toEqual({
    level: "warning",
    text: `${start} Only 2 are up to date. Another loss would stop all writes.`,
  });
  expect(summarize(group(replica("1"), diverged("2"), diverged("3")), null).level).toBe("bad");
  const warnings = [{ code: "different_states", replicas: ["1", "2"], detail: "" }] as const;
  expect(summarize({ ...healthy, warnings }, null)).toEqual({
    level: "bad",
    text: `${start} The replicas have different states.`,
  });
});

test("The removal of a replica is judged by the replicas that work", () => {
  const oneDown = group(replica("1"), replica("2"), replica("3", lost));
  expect(summarizeWithout(oneDown, "2")).toEqual({
    level: "bad",
    text: "Only 1 of the 2 remaining replicas is up to date, which is no majority: writes can fail until the others are back.",
  });
  expect(summarizeWithout(oneDown, "3").level).toBe("warning");
  expect(summarizeWithout(group(...healthy.replicas, replica("4")), "1").level).toBe("good");
});

test("A replica that responds without a current copy is neither healthy nor a reserve", () => {
  const warnings = [{ code: "missing_copy", replicas: ["3"], detail: "" }] as const;
  const status = { ...healthy, warnings };
  expect(healthOf(replica("3"), status, null).text).toBe("No current copy");
  expect(summarize(status, null)).toEqual({
    level: "warning",
    text: "3 of 3 replicas respond, replica 1 leads. Only 2 are up to date. Another loss would stop all writes.",
  });
});

test.each([
  [[["1"], ["2", "3"]], ["1"]],
  [[["1", "2"], ["3"]], ["3"]],
  [
    [["*"], ["2", "3"]],
    ["2", "3"],
  ],
  [
    [["1"], ["2"], ["3"]],
    ["2", "3"],
  ],
])("The partition %j disconnects the replicas outside its main group", (groups, expected) => {
  const faults = { killed: [], paused: [], groups };
  const disconnected = healthy.replicas.filter(
    (each) => healthOf(each, healthy, faults).text === "Disconnected",
  );
  expect(disconnected.map(({ id }) => id)).toEqual(expected);
});
