import { expect, test } from "vitest";
import { RestartLimit } from "../../../src/replica/object/restart-limit.ts";

/** The pauses of an object that starts again as soon as it may write. */
function pausesOf(limit: RestartLimit, starts: number, object = "shop/1", startMs = 0): number[] {
  let nowMs = startMs;
  return Array.from({ length: starts }, () => {
    const writesFromMs = limit.started(object, nowMs);
    const pauseMs = writesFromMs - nowMs;
    nowMs = writesFromMs + 1;
    return pauseMs;
  });
}

test("An object that restarts in a loop has to wait ever longer before it may write", () => {
  const pauses = pausesOf(new RestartLimit(), 30);
  expect(pauses.slice(0, 20)).toEqual(Array(20).fill(0));
  expect(pauses.slice(20)).toEqual([1000, 2000, 3000, 3000, 3000, 3000, 3000, 3000, 3000, 3000]);
});

test("Restarts of other objects do not count", () => {
  const limit = new RestartLimit();
  pausesOf(limit, 25, "shop/1");
  expect(pausesOf(limit, 1, "shop/2")).toEqual([0]);
});

test("An object that was able to write for a minute may restart at once again", () => {
  const limit = new RestartLimit();
  pausesOf(limit, 25);
  expect(pausesOf(limit, 20, "shop/1", 200_000)).toEqual(Array(20).fill(0));
});

test("An object that is evicted and woken every ten seconds never waits", () => {
  const limit = new RestartLimit();
  const writesFromMs = Array.from({ length: 50 }, (_, i) => limit.started("shop/1", 10_000 * i));
  expect(writesFromMs).toEqual(Array.from({ length: 50 }, (_, i) => 10_000 * i));
});

test("An eviction ends the limit", () => {
  const limit = new RestartLimit();
  pausesOf(limit, 25);
  expect(pausesOf(limit, 1, "shop/1", 20_000)).toEqual([0]);
});

test("A durable write ends the limit", () => {
  const limit = new RestartLimit();
  pausesOf(limit, 25);
  limit.wrote("shop/1");
  expect(pausesOf(limit, 20, "shop/1", 12_100)).toEqual(Array(20).fill(0));
});
