/** A walk with many transactions that depend on a list. Otherwise only the seeds above 100 have them. */
import { expect, test } from "vitest";
import { Walk } from "./walk.ts";

const plan = { isSparse: false, rangeWeight: 200, largePercent: 0 };

test("In a walk, a transaction succeeds only if its listed range is unchanged", async () => {
  const { findings, counts } = await new Walk(1, null, "auto", plan).run();
  expect(findings).toEqual([]);
  expect(counts["listed: writes that succeeded"]).toBeGreaterThan(0);
  expect(counts["listed: writes that failed with a changed range"]).toBeGreaterThan(0);
  expect(counts["listed: reads that succeeded"]).toBeGreaterThan(0);
  expect(counts["listed: reads that failed"]).toBeGreaterThan(0);
});
