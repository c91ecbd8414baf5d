import { expect, test } from "vitest";
import { timeNextAttempt } from "../../../src/edge/group/attempts/next-attempt.ts";

const due = {
  isLate: true,
  isWriteToDeleted: false,
  mayLackGroup: false,
  leader: "1",
  relays: ["3", "2"],
  mayBeStarting: false,
  takeover: null,
  isRefused: false,
  hasTime: true,
  hasBudget: true,
  hedges: { sent: 0, open: 0, late: 0 },
};

const stepWith = (facts, leftMs = 1000) =>
  timeNextAttempt({
    stage: "unanswered",
    leftMs,
    contactTimeoutMs: 500,
    hedging: facts && { ...due, ...facts },
  });

test.each([
  [null, 0, { waitMs: 1000, reason: "gets no hedges" }],
  [250, 0, { waitMs: 250, reason: "not late" }],
  [250, 700, { waitMs: 700, reason: "cold start" }],
  [250, 1700, { waitMs: 1000, reason: "cold start" }],
])(
  "[W3] A new attempt that is late after %s ms, with a start of %i ms",
  (untilLateMs, coldStartMs, step) => {
    expect(timeNextAttempt({ stage: "sent", leftMs: 1000, untilLateMs, coldStartMs })).toEqual(
      step,
    );
  },
);

test.each([
  ["gets no hedges", null],
  ["not late", { isLate: false }],
  ["deleted namespace", { isWriteToDeleted: true }],
  ["group unknown", { mayLackGroup: true }],
  ["leader unknown", { leader: null }],
  ["no other voter responds", { relays: [] }],
  ["cold start", { mayBeStarting: true }],
  ["refused", { isRefused: true }],
  ["all hedges sent", { hedges: { sent: 7, open: 0, late: 0 } }],
  ["no time", { hasTime: false }],
  ["no budget", { hasBudget: false }],
])("[W2] Without a hedge (%s), the route continues when its time is over", (reason, facts) => {
  const steps = [1000, 20, 0].map((leftMs) => stepWith(facts, leftMs));
  expect(steps.map((step) => [step.reason, step.waitMs, step.hedge])).toEqual(
    [50, 20, null].map((waitMs) => [reason, waitMs, undefined]),
  );
});

test("[W2] Hedges take each path in turn, and the route waits for them beyond its time", () => {
  const steps = [0, 1, 2, 3, 4].map((sent) => stepWith({ hedges: { sent, open: 0, late: 0 } }, 0));
  expect(steps.map(({ hedge, waitMs }) => `${hedge.via} ${waitMs}`).join(", ")).toBe(
    "1 150, 3 150, 2 150, 1 150, 3 200",
  );
});

test.each([
  [{ sent: 2, open: 2, late: 2 }, 0, "just hedged"],
  [{ sent: 3, open: 3, late: 3 }, 2, "just hedged"],
  [{ sent: 3, open: 3, late: 1 }, 1, "too many open hedges"],
  [{ sent: 4, open: 2, late: 0 }, 0, "too many open hedges"],
])("[W2] With the hedges %j, %i are cancelled: %s", (hedges, cancels, reason) => {
  expect(stepWith({ hedges })).toMatchObject({ cancels, reason });
});

test("[G10] Before a takeover, one hedge goes through the relay, and does not delay the takeover", () => {
  const steps = [1000, 20].map((leftMs) => stepWith({ takeover: { relay: "2" } }, leftMs));
  const hedge = { leader: "1", via: "2" };
  expect(steps).toEqual([50, 20].map((waitMs) => ({ hedge, waitMs, reason: "just hedged" })));
  expect(stepWith({ takeover: { relay: "2" } }, 0)).toEqual({
    waitMs: null,
    reason: "takeover is next",
  });
});

test("[W3] The hedge before a takeover needs the budget too", () => {
  const step = stepWith({ takeover: { relay: "2" }, hasBudget: false });
  expect(step).toEqual({ waitMs: 50, reason: "no budget" });
});

test.each([
  ["takeover is next", { takeover: { relay: null } }],
  ["takeover is next", { hedges: { sent: 1, open: 1, late: 1 } }],
  ["takeover is next", { hedges: { sent: 4, open: 3, late: 0 } }],
  ["not late", { isLate: false }],
  ["cold start", { mayBeStarting: true }],
  ["deleted namespace", { isWriteToDeleted: true }],
])("[G10] Without a hedge (%s: %j), the takeover begins on time", (reason, facts) => {
  const steps = [1000, 20, 0].map((ms) => stepWith({ takeover: { relay: "2" }, ...facts }, ms));
  expect(steps).toEqual([50, 20, null].map((waitMs) => ({ waitMs, reason })));
});
