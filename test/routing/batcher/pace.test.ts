import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Pace, type ServedCall } from "../../../src/routing/batcher/pace.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const minBatchRequests = 10;

/** Records calls with these durations and, by default, full batches. */
function serve(pace: Pace, durationsMs: readonly number[], call: Partial<ServedCall> = {}): Pace {
  for (const ms of durationsMs)
    pace.noteCall({ replica: "1", ms, expectedMs: Infinity, requests: pace.batchLimit, ...call });
  return pace;
}

/** Returns the pace of a lane that has settled, after these calls. */
function after(durationsMs: readonly number[], call?: Partial<ServedCall>): Pace {
  const pace = new Pace(minBatchRequests);
  vi.advanceTimersByTime(3000);
  return serve(pace, durationsMs, call);
}

// After a call of 80 ms, the time beyond 100 ms is a queueing delay.
test.each([
  ["no call", [], 50],
  ["a call without a delay", [80], 40],
  ["a call to a near replica", [10], 25],
  ["calls within the jitter", [80, 100, 100], 40],
  ["one slow call", [80, 900], 40],
  ["two delays of 50 ms", [80, 150, 150], 190],
  ["two delays of 100 ms", [80, 200, 200], 440],
  ["two very long delays", [80, 900, 900], 1000],
  ["the first fast call that follows delays", [80, 900, 900, 80], 40],
  ["calls that are slower than any route", [675, 675], 400],
  ["a call during which the clock was set back", [80, -500], 40],
])("The interval after %s (%j) is %i ms", (_, durationsMs, intervalMs) => {
  expect(after(durationsMs).intervalMs(0)).toBe(intervalMs);
});

test.each([
  [100, 40],
  [150, 190],
])(
  "A batch that has been in flight for %i ms makes the interval %i ms",
  (pendingMs, intervalMs) => {
    expect(after([80]).intervalMs(pendingMs)).toBe(intervalMs);
  },
);

test.each([
  ["starts at twice the minimum", [], 20],
  ["doubles without a delay", [80], 40],
  ["grows slowly below the target delay", [80, 175], 47],
  ["stays at the target delay", [80, 250], 40],
  ["shrinks above the target delay", [80, 325], 33],
  ["shrinks by at most 40 % for one call", [80, 5000], 24],
  ["does not fall below the minimum", [80, 900, 900, 900, 900], minBatchRequests],
  ["does not rise above 256", [80, 80, 80, 80, 80], 256],
])("The batch limit %s", (_, durationsMs, limit) => {
  expect(after(durationsMs).batchLimit).toBe(limit);
});

test("The CPU time of large values is no queueing delay", () => {
  const hasQueue = (extraCalls: number): boolean =>
    serve(after([80]), [400, 400], { extraCalls }).hasQueue;
  expect([hasQueue(0), hasQueue(300)]).toEqual([true, false]);
});

test("The batch limit stays within three times the size of the batches", () => {
  expect(after([80, 80, 80], { requests: 6 }).batchLimit).toBe(18);
});

test.each([
  ["the batches of 400 ms", [80], 400],
  ["at least one batch", [80, 250, 250], 40],
])("The waiting limit is %s", (_, durationsMs, limit) => {
  expect(after(durationsMs).waitingLimit).toBe(limit);
});

test.each([
  { durationsMs: [80, 900], laterMs: 0, isCongested: false },
  { durationsMs: [80, 249, 249], laterMs: 0, isCongested: false },
  { durationsMs: [80, 250, 250], laterMs: 0, isCongested: true },
  { durationsMs: [80, 250, 250, 80], laterMs: 1999, isCongested: true },
  { durationsMs: [80, 250, 250], laterMs: 2000, isCongested: false },
])("$laterMs ms after calls of $durationsMs ms, isCongested is $isCongested", (row) => {
  const pace = after(row.durationsMs);
  vi.advanceTimersByTime(row.laterMs);
  expect(pace.isCongested).toBe(row.isCongested);
});

test("One refusal of the platform makes a lane congested", () => {
  const pace = after([80]);
  pace.noteOverload(40);
  expect([pace.isCongested, pace.intervalMs(0), pace.batchLimit]).toEqual([true, 1000, 24]);
});

test.each([
  ["start", 2999, { isCongested: false, isRecovering: true }],
  ["start", 3000, { isCongested: true, isRecovering: true }],
  ["start", 8000, { isCongested: true, isRecovering: false }],
  ["failover", 2999, { isCongested: false, isRecovering: true }],
  ["failover", 3000, { isCongested: true, isRecovering: true }],
  ["failover", 7999, { isCongested: true, isRecovering: true }],
  ["failover", 8000, { isCongested: true, isRecovering: false }],
])("Slow calls that follow a %s by %i ms give %j", (event, laterMs, state) => {
  const pace = serve(new Pace(minBatchRequests), [80]);
  if (event === "failover") {
    vi.advanceTimersByTime(10_000);
    pace.noteFailover();
  }
  vi.advanceTimersByTime(laterMs);
  const { isCongested, isRecovering } = serve(pace, [900, 900]);
  expect({ isCongested, isRecovering }).toEqual(state);
});

test("Slow calls of a settling lane neither shrink its batches, nor count afterwards", () => {
  const pace = serve(new Pace(minBatchRequests), [80]);
  vi.advanceTimersByTime(2900);
  serve(pace, [900, 900, 900]);
  expect([pace.batchLimit, pace.intervalMs(0)]).toEqual([40, 400]);
  vi.advanceTimersByTime(100);
  expect(pace.isCongested).toBe(false);
});

test("The time for which reads wait in the replica is no queueing delay", () => {
  const pace = serve(after([80]), [500, 500], { waitedMs: 420 });
  expect([pace.hasQueue, pace.intervalMs(500), pace.callMs]).toEqual([false, 40, 520]);
});

test.each([
  ["a distant follower", 150, 140, false],
  ["a near follower", 150, 80, true],
  ["a distant voter that no commit needs", 80, 140, true],
])(
  "The wait for an earlier commit is a queue only if commits are short: %s",
  (_, ms, farthestMs, isCongested) => {
    const call = { trips: { leaderMs: 5, farthestMs } };
    expect(serve(after([ms], call), [360, 360], call).isCongested).toBe(isCongested);
  },
);

test("A call that the replica has confirmed itself does not make the others look slow", () => {
  const pace = serve(after([80], { waitedMs: 70 }), [80, 80]);
  expect([pace.hasQueue, pace.intervalMs(0)]).toEqual([false, 40]);
});

test.each([
  [[80], 100],
  [[80, 300], 300],
])("After calls of %j ms, the next call is expected to take %i ms", (durationsMs, callMs) => {
  expect(after(durationsMs).callMs).toBe(callMs);
});

test("A farther replica does not count as a delay", () => {
  expect(serve(after([80]), [400, 400], { replica: "2" }).intervalMs(0)).toBe(200);
});

test.each([
  [1, 1000],
  [2, 200],
])(
  "On a route that has been slower for %i × 15 s, the interval is %i ms",
  (periods, intervalMs) => {
    const pace = after([80]);
    for (let n = 0; n < periods; n++) {
      vi.advanceTimersByTime(15_000);
      serve(pace, [400, 400]);
    }
    expect(pace.intervalMs(0)).toBe(intervalMs);
  },
);

test.each([
  [5, 1000],
  [6, 200],
])("After %i calls that the distances do not explain, the interval is %i ms", (length, ms) => {
  const durationsMs = Array.from({ length }, () => 400);
  expect(after(durationsMs, { expectedMs: 80 }).intervalMs(0)).toBe(ms);
});

test.each([
  [100, { intervalMs: 120, isCongested: false }],
  [150, { intervalMs: 480, isCongested: false }],
  [200, { intervalMs: 1000, isCongested: true }],
])(
  "[N9] Delays of 200 ms at a replica with the work of %i calls a second give %j",
  (work, expected) => {
    const pace = after([80, 300, 300], { work });
    expect({ intervalMs: pace.intervalMs(0), isCongested: pace.isCongested }).toEqual(expected);
  },
);
