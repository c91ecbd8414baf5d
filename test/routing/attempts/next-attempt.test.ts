import { describe, expect, test } from "vitest";
import {
  hasTimeForTakeover,
  timeNextAttempt,
  timeRelay,
} from "../../../src/routing/attempts/next-attempt.ts";
import { timeResponse } from "../../../src/routing/attempts/response-time.ts";

const hedging = {
  paths: ["1", "3", "2"],
  hasBudget: true,
  provenPath: null,
  sent: 0,
  pausedUntilMs: 0,
  keptUntilMs: [],
};
const response = { minWaitMs: 250, lateMs: 250, fastestStartMs: 0 };

const stepAt = (nowMs: number, facts = {}) =>
  timeNextAttempt({
    target: { kind: "leader" },
    endMs: 2000,
    timeoutMs: 2000,
    attemptMs: 1000,
    askedAllMs: null,
    mayStart: false,
    isArriving: false,
    response,
    takeover: null,
    hedging: null,
    pinging: null,
    nowMs,
    ...facts,
  });

/** Follows the waits, and returns the first other step with its time. */
function firstAction(facts: object, nowMs = 0) {
  const step = stepAt(nowMs, facts);
  if (step.type !== "wait") return [nowMs, ...Object.values(step)].join(" ");
  expect(step.untilMs).toBeGreaterThan(nowMs);
  return firstAction(facts, step.untilMs);
}

describe("[G10] The timelines at the top of next-attempt.ts", () => {
  const [coldStartMs, leaderTripMs, followerTripMs] = [400, 20, 40];
  const writeMs = leaderTripMs + followerTripMs;
  const followersRespondMs = coldStartMs + followerTripMs;

  function factsAt(nowMs: number, hasRelayed: boolean) {
    const haveResponded = nowMs >= followersRespondMs;
    const start = { readyMs: coldStartMs, tookMs: coldStartMs };
    const times = timeResponse({
      contactTimeoutMs: 500,
      isUnreachable: false,
      tripMs: leaderTripMs,
      writeMs,
      learnedMs: null,
      calledMs: 0,
      leader: null,
      followers: haveResponded ? [start, start] : [],
    });
    const relay = haveResponded && !hasRelayed ? { via: "2", atMs: timeRelay(times, false) } : null;
    return {
      endMs: 5000,
      timeoutMs: 5000,
      attemptMs: 2500,
      mayStart: true,
      response: times,
      hedging: haveResponded ? hedging : null,
      takeover: { calledMs: 0, fittingMs: 4000, needsPing: !haveResponded, relay },
    };
  }

  /** Lists the steps of a put whose first call and hedge take these times. */
  function timeline(callMs: number, hedgeMs: number): string[] {
    const lines: string[] = [];
    let [nowMs, resultMs, hasRelayed] = [0, callMs, false];
    while (nowMs < resultMs && lines.length < 10) {
      const step = stepAt(nowMs, factsAt(nowMs, hasRelayed));
      lines.push(`${nowMs} ${step.type === "wait" ? `wait until ${step.untilMs}` : step.type}`);
      if (step.type === "wait")
        nowMs = Math.min(step.untilMs, nowMs < followersRespondMs ? followersRespondMs : resultMs);
      else if (step.type === "hedge")
        [resultMs, hasRelayed] = [Math.min(resultMs, nowMs + hedgeMs), true];
      else return lines;
    }
    return [...lines, `${nowMs} result`];
  }

  const starting = ["0 wait until 370", "370 wait until 2000", "440 wait until 560"];
  const hedged = [...starting, "560 hedge", "560 wait until 1210"];

  test("a healthy cold start needs no further call", () => {
    expect(timeline(coldStartMs + writeMs, Infinity)).toEqual([...starting, "460 result"]);
  });

  test("a lost call gets a hedge, which returns before the takeover", () => {
    expect(timeline(Infinity, coldStartMs + 3 * followerTripMs)).toEqual([
      ...hedged,
      "1080 result",
    ]);
  });

  test("a hanging leader is replaced after the hedge has had time for a cold start", () => {
    expect(timeline(Infinity, Infinity)).toEqual([...hedged, "1210 takeover"]);
  });
});

const warm = { readyMs: -5000, tookMs: 0 };
const started = { readyMs: 600, tookMs: 600 };

test.each([
  ["in memory", {}, 250],
  ["after a pause", { learnedMs: null }, 400],
  ["far away", { writeMs: 300 }, 450],
  ["unreachable", { isUnreachable: true }, 0],
  ["evicted", { leader: null }, 370],
  ["evicted like all followers", { leader: null, followers: [] }, Infinity],
  ["evicted beside a slow start", { leader: null, followers: [started] }, 800],
  ["called after that start", { leader: null, followers: [{ ...started, readyMs: 0 }] }, 800],
  [
    "called before the write",
    { leader: null, calledMs: -600, followers: [{ ...started, readyMs: 0 }] },
    370,
  ],
  ["waiting for a follower's start", { followers: [started] }, 800],
  ["at an unknown distance", { tripMs: null, followers: [started] }, 1050],
])("[E24] A leader that is %s is late at its time", (_, facts, lateMs) => {
  const usual = {
    contactTimeoutMs: 500,
    isUnreachable: false,
    tripMs: 20,
    writeMs: 100,
    learnedMs: 250,
  };
  const call = { ...usual, calledMs: 0, leader: warm, followers: [warm], ...facts };
  expect(timeResponse(call).lateMs).toBe(lateMs);
});

test.each([
  ["without hedges", {}, 1000],
  ["with little time left", { endMs: 800 }, 400],
  ["before it is late", { response: { ...response, lateMs: 1200 } }, 1200],
  ["while no follower responds", { response: { ...response, lateMs: Infinity }, hedging }, 1000],
  ["after all hedges", { hedging: { ...hedging, sent: 7 } }, 1000],
  ["without a budget", { hedging: { ...hedging, hasBudget: false } }, 1000],
  ["of a read during cold starts", { askedAllMs: 300, mayStart: true }, 1300],
  [
    "of a short read during cold starts",
    { askedAllMs: 300, mayStart: true, endMs: 900, timeoutMs: 900 },
    450,
  ],
  [
    "on the empty state",
    { target: { kind: "empty" }, response: null, mayStart: true, endMs: 1200 },
    1000,
  ],
  ["at a leader that may be starting", { mayStart: true, endMs: 700 }, 700],
])("[W1] The route waits for an attempt %s", (_, facts, ms) => {
  expect(firstAction(facts)).toBe(`${ms} nextTarget`);
});

test("[W2] Hedges take each path in turn, and the route waits for them beyond its time", () => {
  const hedgeAfter = (sent: number) =>
    firstAction({ hedging: { ...hedging, sent, pausedUntilMs: 400 * sent } });
  expect([0, 1, 2, 3].map(hedgeAfter)).toEqual([
    "250 hedge 1 0",
    "400 hedge 3 0",
    "800 hedge 2 0",
    "1200 hedge 1 0",
  ]);
});

test.each([true, false])(
  "[W3] A hedge takes a proven path first, with the budget %s",
  (hasBudget) =>
    expect(firstAction({ hedging: { ...hedging, hasBudget, provenPath: "2" } })).toBe(
      "250 hedge 2 0",
    ),
);

test.each([
  [2, [900, 900], "250 hedge 2 0"],
  [3, [0, 0, 0], "250 hedge 1 2"],
  [3, [0, 700, 900], "700 hedge 1 2"],
  [4, [700, 900], "700 hedge 3 1"],
])("[W2] After %i hedges that are kept until %j: %s", (sent, keptUntilMs, action) => {
  expect(firstAction({ hedging: { ...hedging, sent, keptUntilMs } })).toBe(action);
});

describe("[G10] A write to a sleeping leader", () => {
  const takeover = { calledMs: 0, fittingMs: 1400, needsPing: false, relay: null };
  const after = (fastestStartMs: number) => ({
    minWaitMs: 370,
    lateMs: fastestStartMs + 200,
    fastestStartMs,
  });
  const relay = { via: "2", atMs: 500 };

  test.each([
    ["waits for a whole cold start", {}, 200, "1140 takeover"],
    ["counts from the first call", { calledMs: -300 }, 200, "840 takeover"],
    ["allows for the loss of that call", { calledMs: -700 }, 700, "840 takeover"],
    ["leaves time for the election", { fittingMs: 800 }, 200, "800 takeover"],
    ["waits for half a cold start", { fittingMs: 600 }, 200, "640 takeover"],
    ["does not hurry in vain", { fittingMs: 600 }, 700, "1140 takeover"],
    ["waits for two starts if it can", { fittingMs: 4000, needsPing: true }, 700, "1850 takeover"],
    ["pings if it cannot", { needsPing: true }, Infinity, "370 ping"],
    ["is relayed", { relay }, 200, "500 hedge 2 0"],
    ["does not wait for a late relay", { relay: { ...relay, atMs: 1300 } }, 200, "1140 takeover"],
  ])("%s", (_, facts, fastestStartMs, action) => {
    const situation = {
      hedging,
      response: after(fastestStartMs),
      takeover: { ...takeover, ...facts },
    };
    expect(firstAction(situation)).toBe(action);
  });

  test.each([null, { ...hedging, hasBudget: false }])(
    "[W3] relays a ping if it gets no hedge: %j",
    (none) => {
      expect(firstAction({ hedging: none, takeover: { ...takeover, relay } })).toBe("500 ping 2");
    },
  );

  test.each([
    [600, 2000, true],
    [500, 2000, false],
    [900, 1450, false],
  ])("that must elect by %i ms of %i has time: %s", (fittingMs, timeoutMs, hasTime) => {
    expect(hasTimeForTakeover({ calledMs: 0, fittingMs }, timeoutMs)).toBe(hasTime);
  });
});

describe("[F2] A late attempt without hedges", () => {
  test("leaves half of the remaining time to the next target", () => {
    expect(firstAction({ endMs: 800 })).toBe("400 nextTarget");
  });

  test("of a read gets a relayed ping, and ends as soon as a relay is known", () => {
    expect(firstAction({ pinging: { via: "2", hasNewRelay: false } })).toBe("250 ping 2");
    expect(firstAction({ pinging: { via: "3", hasNewRelay: true } })).toBe("250 nextTarget");
    expect(firstAction({ pinging: { via: null, hasNewRelay: false } })).toBe("1000 nextTarget");
  });
});
