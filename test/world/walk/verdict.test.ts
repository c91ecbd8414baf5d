import { expect, test } from "vitest";
import { judge } from "./verdict.ts";

const late = ["availability: a put fails", "slow: a get is late", "hedges: a put has two"];

test("A run passes with as many unavailable walks as it allows", () => {
  expect(judge([[], late, late], 2)).toEqual({ unsafe: 0, unavailable: 2, passes: true });
  expect(judge([[], late, late], 1).passes).toBe(false);
  expect(judge([late], 0).passes).toBe(false);
});

test.each(["write: is lost", "stuck: no progress", "crash: has hung", "error: slow: a disk"])(
  "The finding %j fails a run, also beside findings of availability",
  (finding) =>
    expect(judge([[...late, finding]], 4)).toEqual({ unsafe: 1, unavailable: 0, passes: false }),
);
