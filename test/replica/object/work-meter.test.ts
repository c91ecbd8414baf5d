import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { UsageCounts } from "../../../src/protocol/management.ts";
import { WorkMeter } from "../../../src/replica/object/work-meter.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Returns a meter after phases with a number of calls a second, and a length in seconds. */
function after(...phases: (readonly [number, number])[]): WorkMeter {
  const counts = { requests: 0, peerRequests: 0, bytes: 0, rowsRead: 0, rowsWritten: 0 };
  const meter = new WorkMeter(counts as UsageCounts);
  for (const [perSecond, seconds] of phases)
    for (let step = 0; step < 50 * seconds; step++) {
      vi.advanceTimersByTime(20);
      counts.requests += perSecond / 50;
      meter.update();
    }
  return meter;
}

test.each([
  [130, false, false],
  [170, false, true],
  [220, true, true],
])("[G3] A work of %i is load without batchers: %s, and with them: %s", (work, ...expected) => {
  const meter = after([work, 10]);
  expect([meter.isLoaded(false), meter.isLoaded(true)]).toEqual(expected);
});

test("[G3] An object that has just done much more is not saturated below the usual threshold", () => {
  expect(after([500, 5], [170, 10]).isLoaded(true)).toBe(false);
  expect(after([500, 5], [220, 10]).isLoaded(true)).toBe(true);
  expect(after([520, 5], [500, 55], [170, 10]).isLoaded(true)).toBe(false);
});

test("[G3] One large value hides a load only for some seconds", () => {
  expect(after([160, 5], [5000, 0.02], [160, 6]).isLoaded(true)).toBe(true);
});
