/** `WriteSafety` trusts these results: a write gets `not_applied` only after a failure that proves it. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { hasUnknownOutcome, isFinalResult } from "../../../src/routing/attempt.ts";
import { failedAttempt } from "../../../src/routing/calls/failed-call.ts";
import { RefusedCall } from "../../../src/routing/calls/refused-call.ts";

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => vi.restoreAllMocks());

const status = (code, text, isRelayBusy = false) =>
  new RefusedCall(`replica 1 returned ${code}: ${text}`, code, isRelayBusy);
const thrown = (message, flags = {}) => Object.assign(new Error(message), flags);
const limit = "Too many subrequests.";

/** A question mark stands for the outcome `unknown`. */
const lost = "lost? lost? batcherLost? lost?";

test.each([
  ["an unknown type", status(400, "unknown type x"), "olderMembers notSent declined declined"],
  ["an unreadable call", status(400, "bad body"), "lost? notSent declined declined"],
  ["an unknown path", status(404, "no POST /x"), "lost? lost? declined lost?"],
  ["a busy relay", status(429, "busy", true), "overloaded overloaded batcherLost? overloaded"],
  ["a limit of the caller", thrown(limit), "callerLimit callerLimit callerLimit declined"],
  ["a shed call", thrown("overloaded", { overloaded: true }), "shed? shed? batcherShed? shed?"],
  ["a broken connection", thrown("Network connection lost."), lost],
  ["a timeout", new DOMException("timeout", "TimeoutError"), lost],
  ["a cancellation", new DOMException("aborted", "AbortError"), lost],
  ["a rate limit before another Worker", status(429, "slow down"), lost],
  ["an exception of another Worker", status(500, "unknown type x"), lost],
  ["a limit that the replica has met", thrown(limit, { remote: true }), lost],
  ["a limit that the replica of another Worker has met", status(500, limit), lost],
  ["a value that is no error", "text", lost],
])("The results of %s: alone, in a batch, to a batcher, from a batcher", (_, error, expected) => {
  const attempts = (["alone", "batch", "toBatcher", "fromBatcher"] as const).map((call) =>
    failedAttempt(error, call),
  );
  const results = attempts.map((each) => each.result.type + (hasUnknownOutcome(each) ? "?" : ""));
  expect(results.join(" ")).toBe(expected);
});

test.each([
  ["notLeader", false],
  ["dropped", false],
  ["expired", false],
  ["inFlight", false],
  ["clockSkew", false],
  ["storageFull", false],
  ["missing", false],
  ["unknown", true],
  ["senderCancelled", true],
])("The result %s ends no request, and leaves the outcome unknown: %s", (type, isUnknown) => {
  const result = { type };
  expect([isFinalResult(result), hasUnknownOutcome({ result })]).toEqual([false, isUnknown]);
  expect(hasUnknownOutcome({ result, mayBeApplied: true })).toBe(true);
});
