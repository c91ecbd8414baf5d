/** Two walks of appends and followers. Otherwise only the seeds above 100 have them. */
import { expect, test } from "vitest";
import { LogWalk } from "./log-walk.ts";
import { mixedWorker } from "./mixed-worker.ts";

test.each([
  ["the present release", 101, {}],
  ["mixed releases", 104, { worker: mixedWorker(104) }],
])("In a walk with %s, no entry is lost, repeated, reordered or skipped", async (_, seed, plan) => {
  const { findings, counts } = await new LogWalk(seed, null, "auto", plan).run();
  expect(findings).toEqual([]);
  expect(counts["appends: followed entries"]).toBeGreaterThan(50);
  expect(counts["appends: changes of clocks"]).toBeGreaterThan(0);
  expect(counts["appends: restores"]).toBeGreaterThan(0);
});
