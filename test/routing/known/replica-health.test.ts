/** How the record of an isolate judges a replica after a sequence of calls. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ReplicaHealth } from "../../../src/routing/known/replica-health.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A number is a pause in ms. A call ends with the next word after `call`. */
function after(events: string): ReplicaHealth {
  const health = new ReplicaHealth();
  let startMs = 0;
  const steps: Record<string, () => unknown> = {
    call: () => (startMs = Date.now()),
    fails: () => health.noteFailure("1", startMs, false),
    silent: () => health.noteFailure("1", startMs, true),
    responds: () => health.noteResponse("1"),
    relayed: () => health.noteRelayed("1", "2", startMs),
    relayedBy3: () => health.noteRelayed("1", "3", startMs),
    overtaken: () => health.noteOvertaken("1"),
    shed: () => health.noteShed("1"),
  };
  for (const event of events.split(" ")) (steps[event] ?? (() => vi.advanceTimersByTime(+event)))();
  return health;
}

test.each([
  // events, unreachable, asked last, relay
  ["call 20 responds", false, false, null],
  ["call 20 relayed 20 relayedBy3", false, false, "2"],
  ["call 20 relayed 20 call 20 relayedBy3", false, false, "3"],
  ["call 20 fails", false, false, null],
  ["call 20 fails 400 call 20 fails", false, false, null],
  ["call 20 fails 460 call 20 fails", true, true, null],
  ["call 20 fails 20 responds 500 call 20 fails", false, false, null],
  ["call 20 fails 10000 call 20 fails", false, false, null],
  ["call 300 silent", true, true, null],
  ["call 300 silent 9999", true, true, null],
  ["call 300 silent 10000", false, false, null],
  ["call 300 silent 100 responds", false, false, null],
  ["call 100 responds 200 silent", false, false, null],
  ["overtaken 100 responds", false, true, null],
  ["shed 100 responds", false, true, null],
  ["call 300 silent relayed", false, false, "2"],
  ["call 300 relayed 100 responds", false, false, null],
  ["call 100 responds 200 relayed", false, false, null],
])("After '%s' a replica is unreachable: %s, asked last: %s, relayed by %s", (events, ...is) => {
  const health = after(events);
  const isLast = health.healthyFirst(["1", "2"])[1] === "1";
  expect([health.isUnreachable("1"), isLast, health.relayTo("1")]).toEqual(is);
});

test("A call whose request was cancelled does not count as owed for ever", () => {
  const health = new ReplicaHealth();
  health.notePromptCall("1");
  vi.advanceTimersByTime(4999);
  expect(health.waitingMs("1")).toBe(4999);
  vi.advanceTimersByTime(1);
  expect(health.waitingMs("1")).toBe(0);
});

test.each([
  ["is arriving for it", 0, 3000, 249, true],
  ["has stalled, or its request was cancelled", 0, 0, 250, false],
  ["is arriving for an earlier call", -1000, 0, 0, true],
  ["is arriving for a later call", 51, 100, 0, false],
  ["is arriving, but the call has taken too long", 0, 3500, 0, false],
])("[W6] A call is excused or not if a large response %s", (_, callMs, ms, pauseMs, isExcused) => {
  const health = new ReplicaHealth();
  const startMs = Date.now();
  vi.advanceTimersByTime(ms);
  health.noteProgress("1", startMs + callMs);
  health.noteProgress("1", startMs + 5000);
  vi.advanceTimersByTime(pauseMs);
  expect([health.isSending("1", startMs), health.isSending("2", startMs)]).toEqual([
    isExcused,
    false,
  ]);
});

test.each([
  [null, "2"],
  ["3", "2"],
  ["2", null],
])(
  "[F1] After a late call on the path %s, the relay that was found meanwhile is %s",
  (path, relay) => {
    const health = after("call 300 relayed");
    health.forgetRelay("1", path);
    expect(health.relayTo("1")).toBe(relay);
  },
);
