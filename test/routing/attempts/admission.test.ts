import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { AdmissionControl, type AdmittedRequest } from "../../../src/routing/attempts/admission.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** After `count` concurrent requests that were completed one by one, every `eachMs`. */
function after(count: number, eachMs: number): AdmissionControl {
  const admission = new AdmissionControl();
  // A single request before them shows the latency without queueing.
  for (const many of [1, count]) {
    const all = Array.from({ length: many }, () => admission.admit());
    for (const each of all) {
      vi.advanceTimersByTime(eachMs);
      admission.complete(each, { hasResponse: true });
    }
  }
  return admission;
}

/** True if another request is admitted after `count` at once. */
function hasRoom(admission: AdmissionControl, count: number): boolean {
  for (let n = 0; n < count; n++) admission.admit();
  return !admission.isOverloaded;
}

test("The limit is what the replica completes in 300 ms, on top of the latency without queueing", () => {
  expect(hasRoom(after(600, 1), 290)).toBe(true);
  expect(hasRoom(after(600, 1), 350)).toBe(false);
});

test("256 pending requests are always admitted", () => {
  expect(hasRoom(after(50, 100), 255)).toBe(true);
  expect(hasRoom(after(50, 100), 256)).toBe(false);
});

test("Lost requests do not count as signs of an overload", () => {
  const admission = after(600, 1);
  const lost = Array.from({ length: 400 }, () => admission.admit());
  vi.advanceTimersByTime(5000);
  for (const each of lost) admission.complete(each, { hasResponse: false });
  expect(hasRoom(admission, 290)).toBe(true);
});

test("A released request no longer counts, although it is never completed", () => {
  const admission = after(600, 1);
  const cancelled = Array.from({ length: 1000 }, () => admission.admit());
  expect(admission.isOverloaded).toBe(true);
  for (const each of cancelled) admission.release(each);
  expect(admission.isOverloaded).toBe(false);
});

test("The number of requests is limited also before the first response", () => {
  expect(hasRoom(new AdmissionControl(), 1000)).toBe(true);
  expect(hasRoom(new AdmissionControl(), 2100)).toBe(false);
});

test("A rising load on a leader 500 ms away is admitted", () => {
  const admission = new AdmissionControl();
  const pending: AdmittedRequest[] = [];
  for (let ms = 0, due = 0; ms < 8000; ms++) {
    // From 200 requests per second to 1,800.
    for (due += 0.2 + ms / 5000; due >= 1; due--) {
      expect(admission.isOverloaded, `${pending.length} after ${ms} ms`).toBe(false);
      pending.push(admission.admit());
    }
    vi.advanceTimersByTime(1);
    while (pending.length > 0 && pending[0]!.atMs + 500 <= Date.now()) {
      admission.complete(pending.shift()!, { hasResponse: true });
    }
  }
  expect(pending.length).toBeGreaterThan(800);
});
