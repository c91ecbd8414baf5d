import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Scaling } from "../../../src/routing/batcher/scaling.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Evenly spaced calls to one batcher. Their ages on arrival repeat `agesMs`. */
interface Phase {
  readonly perSecond: number;
  readonly ms: number;
  readonly agesMs: readonly number[];
}

const calls = (perSecond: number, ms: number, agesMs = [10]): Phase => ({ perSecond, ms, agesMs });

/** @param count the number of batchers among which the callers choose. */
function after(phases: readonly Phase[], count = 1): Scaling {
  const scaling = new Scaling();
  for (const { perSecond, ms, agesMs } of phases) {
    for (let n = 0; n < (perSecond * ms) / 1000; n++) {
      vi.advanceTimersByTime(1000 / perSecond);
      scaling.noteCall(
        { region: "weur", index: 0, count },
        Date.now() - agesMs[n % agesMs.length]!,
      );
    }
  }
  return scaling;
}

test.each([1, 4])("One of %i batchers estimates the calls of its region", (count) => {
  expect(after([calls(100, 3000)], count).regionCalls / count).toBeCloseTo(100, -1);
});

const calm = calls(250, 2000);
const queued = calls(250, 400, [55]);

test.each([
  ["two windows with a delay of 45 ms", true, [calm, queued]],
  ["one window with a delay", false, [calm, calls(250, 200, [500])]],
  ["a delay of 30 ms", false, [calm, calls(250, 400, [40])]],
  ["the end of a delay", false, [calm, queued, calls(250, 200)]],
  ["a delay of few calls", false, [calm, calls(50, 1000, [500])]],
  ["calls from a few wrong clocks", false, [calm, calls(250, 1000, [10, 10, 9000])]],
  ["a constant offset of its own clock", false, [calls(250, 1000, [9000])]],
  ["a delay for 5 s", true, [calm, calls(250, 5000, [500])]],
  ["a longer delay, which is a step of the clock", false, [calm, calls(250, 5200, [500])]],
  ["a slow drift of the clock", false, [calm, calls(250, 4000, [30]), calls(250, 400, [60])]],
])("After %s, isSaturated is %s", (_, isSaturated, phases) => {
  expect(after(phases).isSaturated).toBe(isSaturated);
});

const tenMinutesOfSilence = calls(1 / 600, 600_000);

test.each([
  ["keeps the number below 70 % of the capacity", 2, 2, [calls(500, 3000)]],
  ["adds batchers above 70 % of the capacity", 2, 3, [calls(1000, 2000)]],
  ["removes none in its first 2 s", 8, 8, [calls(10, 1900)]],
  ["removes all that are not needed", 8, 1, [calls(10, 2000)]],
  ["keeps the remaining batchers below 55 %", 6, 2, [calls(100, 3000)]],
  ["removes few during a short lull", 8, 5, [calls(500, 4000), calls(10, 600)]],
  ["adds a quarter more while it is saturated", 4, 8, [calm, queued]],
  ["relies on the capacity that it has measured", 4, 6, [calm, queued, calm]],
  ["forgets a measured capacity", 4, 2, [calm, queued, tenMinutesOfSilence, calm]],
  ["assumes at least 200 calls a second", 4, 5, [calls(125, 2000), calls(125, 400, [500])]],
])("The first batcher %s: %i become %i", (_, count, advised, phases) => {
  expect(after(phases, count).countFor({ region: "weur", index: 0, count })).toBe(advised);
});

test.each([
  ["removes at most a quarter", 8, 6, [calls(10, 3000)]],
  ["assumes the lowest capacity when it removes batchers", 8, 8, [calls(100, 3000)]],
  ["removes batchers by its measured capacity", 8, 7, [calm, queued, calls(100, 6000)]],
  ["adds batchers like the first one", 2, 3, [calls(1000, 2000)]],
])("Another batcher %s: %i become %i", (_, count, advised, phases) => {
  expect(after(phases, count).countFor({ region: "weur", index: 1, count })).toBe(advised);
});
