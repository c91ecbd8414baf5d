/**
 * Each walk ends with checks/next-owner.ts. A mutant names this test to show that the check can fail. It has several
 * seeds, because in some walks the replicas drop the deleted rows before the next owner can read.
 */
import { expect, test } from "vitest";
import { Walk } from "./walk.ts";

test.each([1, 2, 3])(
  "Walk %i shows the next owner nothing of a deleted namespace",
  async (seed) => {
    const { findings, counts } = await new Walk(seed).run();
    expect(findings).toEqual([]);
    expect(counts["changes of the owner"]).toBe(2);
  },
  300_000,
);
