/** The log of errors that the store handles without passing them on. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Problem } from "../../src/base/problem.ts";
import { logError } from "../../src/protocol/error-log.ts";

const lines: string[] = [];
let nowMs = 0;

beforeEach(() => {
  lines.length = 0;
  // Forgets the errors of earlier tests.
  nowMs += 3_600_000;
  vi.spyOn(Date, "now").mockImplementation(() => nowMs);
  for (const level of ["warn", "error"] as const)
    vi.spyOn(console, level).mockImplementation((line) => void lines.push(`${level}: ${line}`));
});
afterEach(() => vi.restoreAllMocks());

test("Each distinct error is logged once a minute", () => {
  for (const waitMs of [0, 59_999, 1]) {
    nowMs += waitMs;
    logError("a call", new Error("Network connection lost."));
    logError("a call", new Error(`internal error; reference = u7f3k${nowMs}x`));
  }
  expect(lines.map((line) => line.slice(0, 32))).toEqual([
    "warn: a call has failed: Network",
    "warn: a call has failed: interna",
    "warn: a call has failed: Network",
    "warn: a call has failed: interna",
  ]);
});

test("A bug is logged as an error, with its stack", () => {
  logError("a check", new TypeError("x is not a function"));
  expect(lines).toEqual([expect.stringMatching(/^error: a check has failed: TypeError.*\n +at /)]);
});

test.each([
  new Problem("unavailable", "no replica"),
  new DOMException("too late", "TimeoutError"),
  new DOMException("not needed", "AbortError"),
  new Error("Durable Object reset because its code was updated."),
])("An ordinary failure is not logged: %s", (error) => {
  logError("a call", error);
  expect(lines).toEqual([]);
});

test("A flood of distinct errors is cut off for a minute", () => {
  for (let n = 0; n < 500; n++) logError("a call", new Error(`error ${n}`));
  expect(lines).toHaveLength(100);
  nowMs += 60_000;
  logError("a call", new Error("error 499"));
  expect(lines).toHaveLength(101);
});

test("The page of another server becomes one short line without control characters", () => {
  logError("a call", new Error(`<html>\n\u001b[2J\u202e${"x".repeat(10_000)}`));
  expect(lines).toEqual([expect.stringMatching(/^[ -~]{300,350}$/)]);
});
