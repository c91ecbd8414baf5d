/** Each walk ends with checks/locks.ts. Mutants of the lock queue name this test to show that the check can fail. */
import { expect, test } from "vitest";
import { Walk } from "./walk.ts";

test("A walk gives a lock to its waiters after the healing", async () => {
  const { findings, counts } = await new Walk(1, null, "auto", { isSparse: true }).run();
  expect(findings).toEqual([]);
  expect(counts["waiters that got a free lock"]).toBe(1);
  expect(counts["waiters that got a released lock"]).toBe(1);
}, 120_000);
