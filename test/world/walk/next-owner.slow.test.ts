// @module-tag sample
/** Each walk ends with checks/next-owner.ts. A mutant names this test to show that the check can fail. */
import { expect, test } from "vitest";
import { Walk } from "./walk.ts";

test("A walk shows the next owner nothing of a deleted namespace", async () => {
  const { findings, counts } = await new Walk(1).run();
  expect(findings).toEqual([]);
  expect(counts["changes of the owner"]).toBe(2);
}, 120_000);
