import { expect, test, vi } from "vitest";
import { backoffMs, Deadline, pause } from "../../src/base/deadline.ts";
import { inVirtualTime } from "../edge/virtual-time.ts";

test("The first delay is between 10 and 100 ms, and delays double up to about the longest", () => {
  const range = (n: number, longestMs: number): [number, number] => {
    const draws = Array.from({ length: 2000 }, () => backoffMs(n, longestMs));
    return [Math.min(...draws), Math.max(...draws)];
  };
  for (const [n, longestMs, scale] of [
    [0, 500, 1],
    [1, 500, 2],
    [2, 500, 4],
    [3, 500, 5],
    [60, 500, 5],
    [60, 37, 1],
  ] as const) {
    const [least, most] = range(n, longestMs);
    expect(least).toBeGreaterThanOrEqual(10 * scale);
    expect(least).toBeLessThan(30 * scale);
    expect(most).toBeLessThanOrEqual(100 * scale);
    expect(most).toBeGreaterThan(80 * scale);
  }
});

test("A pause ends after its time or when it is aborted, and leaves no timer behind", async () => {
  vi.useFakeTimers();
  try {
    const aborted = new AbortController();
    const ends: string[] = [];
    const first = pause(50, aborted.signal).then(() => ends.push("first"));
    const second = pause(5000, aborted.signal).then(() => ends.push("second"));
    await vi.advanceTimersByTimeAsync(49);
    expect(ends).toEqual([]);
    await vi.advanceTimersByTimeAsync(1);
    expect(ends).toEqual(["first"]);
    aborted.abort();
    await Promise.all([first, second]);
    expect(vi.getTimerCount()).toBe(0);
    await pause(5000, aborted.signal);
    expect(vi.getTimerCount()).toBe(0);
  } finally {
    vi.useRealTimers();
  }
});

test("A retry loop makes one attempt in any case, and none after its deadline", async () => {
  const startsOf = async (ms: number): Promise<number[]> => {
    const deadline = new Deadline(ms);
    const lefts: number[] = [];
    for await (const _ of deadline.attempts(100)) lefts.push(deadline.leftMs);
    return lefts;
  };
  expect((await inVirtualTime(() => startsOf(0))).value).toEqual([0]);
  const { value, tookMs } = await inVirtualTime(() => startsOf(1000));
  expect([value[0], tookMs]).toEqual([1000, 1000]);
  expect(value.length).toBeGreaterThanOrEqual(10);
  expect(value.at(-1)).toBeGreaterThan(0);
});

test("A part of a deadline ends with it, and tells a cancellation from a timeout", async () => {
  await inVirtualTime(async () => {
    const cancellation = new AbortController();
    const whole = new Deadline(1000).until(cancellation.signal);
    const parts = [whole.within(100), whole.within(500), whole.within(5000)];
    expect(parts.map(({ leftMs }) => leftMs)).toEqual([100, 500, 1000]);
    const signals: AbortSignal[] = [];
    for (const part of parts)
      void part.during((signal) => {
        signals.push(signal);
        return pause(5000, signal);
      });
    await pause(200);
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, false, false]);
    cancellation.abort();
    expect(parts.map(({ isOver }) => isOver)).toEqual([true, true, true]);
    expect(parts.map(({ hasTimedOut }) => hasTimedOut)).toEqual([true, false, false]);
  });
});

test("A clock that is set back does not extend a deadline beyond its duration", async () => {
  await inVirtualTime(async () => {
    const deadline = new Deadline(1000);
    vi.setSystemTime(Date.now() - 3_600_000);
    expect([deadline.leftMs, deadline.isOverdueBy(20)]).toEqual([1000, true]);
  });
});

test("A retry loop ends although the clock is set back by an hour", async () => {
  await inVirtualTime(async () => {
    let count = 0;
    for await (const n of new Deadline(1000).attempts(100)) {
      if (n === 3) vi.setSystemTime(Date.now() - 3_600_000);
      if (++count > 200) break;
    }
    expect(count).toBeLessThanOrEqual(100);
  });
});

test("A deadline has no timer after its steps", async () => {
  await inVirtualTime(async () => {
    const deadline = new Deadline(5000);
    await Promise.all([deadline.limit(pause(10)), deadline.backOff(0, 100)]);
    await expect(deadline.during(() => Promise.reject(new Error("lost")))).rejects.toThrow("lost");
    expect([vi.getTimerCount(), deadline.isOver]).toEqual([0, false]);
  });
});
