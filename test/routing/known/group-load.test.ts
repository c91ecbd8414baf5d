/** The answers of `GroupLoad` for each role, after each sign of load. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { GroupLoad } from "../../../src/routing/known/group-load.ts";
import { ReplicaHealth } from "../../../src/routing/known/replica-health.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const signs = {
  "no load": () => {},
  "reported work": (load) => load.noteResponse({ isLoaded: true }),
  "the demand of other isolates": (load) => load.noteResponse({ demand: 500 }),
  "its own demand": (load) => {
    for (let i = 0; i < 500; i++) load.noteOwnCall();
    load.noteResponse({ demand: 500 });
  },
  "a demand 10 s ago": (load) => {
    load.noteResponse({ demand: 500 });
    vi.advanceTimersByTime(10_000);
  },
  "the advice to stop using batchers": (load) => {
    load.noteOverload();
    load.noteAdvice({ count: 0, demand: 0 });
  },
  "a stalled call": (load) => {
    load.noteOwnCall();
    vi.advanceTimersByTime(300);
  },
} satisfies Record<string, (load: GroupLoad) => void>;

test.each([
  // role, sign, mayHedge, mayMakeExtraCalls, asksFewestVoters, leavesChecksToOthers, needsBatchers
  ["edge", "no load", true, true, false, false, false],
  ["edge", "reported work", false, true, false, false, false],
  ["edge", "the demand of other isolates", false, false, true, true, true],
  ["edge", "its own demand", false, true, false, false, false],
  ["edge", "a demand 10 s ago", true, true, false, false, true],
  ["edge", "the advice to stop using batchers", true, true, false, false, false],
  ["edge", "a stalled call", true, true, false, false, true],
  ["batcher", "no load", true, true, true, false, false],
  ["batcher", "the demand of other isolates", true, false, true, false, true],
] as const)("The load gives the role %s its answers after %s", (role, sign, ...expected) => {
  const health = new ReplicaHealth();
  const load = new GroupLoad(role, health);
  signs[sign](load);
  const { mayHedge, mayMakeExtraCalls, asksFewestVoters, leavesChecksToOthers } = load;
  const answers = [mayHedge, mayMakeExtraCalls, asksFewestVoters, leavesChecksToOthers];
  expect([...answers, load.needsBatchers(true)]).toEqual(expected);
});

test.each([
  // role, sign, the replicas that shed calls, whether that is an overload at the first one; replica 1 leads
  ["edge", "no load", ["1"], false],
  ["edge", "no load", ["1", "2"], true],
  ["edge", "reported work", ["2"], true],
  ["edge", "a stalled call", ["1"], true],
  ["edge", "a demand 10 s ago", ["1"], false],
  ["batcher", "reported work", ["1"], true],
  ["batcher", "reported work", ["2"], false],
] as const)(
  "[N8] For the role %s after %s, shed calls at %j are an overload: %s",
  (role, sign, ids, is) => {
    const health = new ReplicaHealth();
    const load = new GroupLoad(role, health);
    signs[sign](load);
    for (const id of ids) health.noteShed(id);
    load.noteShed();
    expect(load.isOwnOverload(ids[0], "1", 3)).toBe(is);
    expect(load.isOwnOverload("3", "1", 3)).toBe(false);
  },
);

test.each([
  ["no load", 14, 4],
  ["reported work", 0, 0],
  ["the demand of other isolates", 0, 0],
] as const)("[W3] After %s an edge has %d hedges at once, and %d a second later", (sign, ...is) => {
  const load = new GroupLoad("edge", new ReplicaHealth());
  signs[sign](load);
  const take = () => {
    let count = 0;
    for (; count < 50 && load.hasHedgeBudget; count++) load.noteHedge();
    return count;
  };
  const first = take();
  vi.advanceTimersByTime(1000);
  expect([first, take()]).toEqual(is);
});

test.each([
  [[0], false],
  [[499, 0], false],
  [[500, 0], true],
  [[9000, 9000, 9999], true],
  [[500, 10_000], false],
  [[10_000, 0], false],
])("[W3] After late results with the pauses %j, the leader is slow: %s", (pausesMs, isSlow) => {
  const load = new GroupLoad("edge", new ReplicaHealth());
  for (const ms of pausesMs) {
    load.noteLateResult();
    vi.advanceTimersByTime(ms);
  }
  expect([load.isLeaderSlow, load.hasHedgeBudget]).toEqual([isSlow, !isSlow]);
});

test("A call shows no stall unless its request still waits", () => {
  const load = new GroupLoad("edge", new ReplicaHealth());
  vi.advanceTimersByTime(load.noteOwnCall(false, true)! + 1);
  expect(load.needsBatchers(true)).toBe(false);
  load.noteStillWaiting();
  expect(load.needsBatchers(true)).toBe(true);
});
