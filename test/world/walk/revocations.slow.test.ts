/** Walks in which clients often revoke tokens while the registry has faults. Other walks do that too, but rarely. */
import { expect, test } from "vitest";
import { batcherModeOf } from "./plan.ts";
import { Walk } from "./walk.ts";

const plan = { hasTokens: true, revocationWeight: 150, faultPercent: 80, largePercent: 0 };

test.each([1, 2])(
  "Walk %i refuses each revoked token in time",
  async (seed) => {
    const { findings, counts } = await new Walk(seed, null, batcherModeOf(seed), plan).run();
    expect(findings).toEqual([]);
    expect(counts["revoked tokens"]).toBeGreaterThan(0);
    expect(counts["refused tokens"]).toBeGreaterThan(0);
  },
  300_000,
);
