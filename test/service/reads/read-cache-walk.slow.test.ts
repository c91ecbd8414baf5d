/**
 * Bounded reads under random writes and faults (docs/internals/edge-rules.md, K1 to K8). SEED=17 repeats one walk, and SEEDS=100
 * runs that many. By default, the seeds follow from the committed source: each change of `src` gets new ones.
 */
import { afterEach, expect, test, vi } from "vitest";
import { seedOfSource } from "../../support/source-seed.ts";
import { CacheWalk } from "../../world/cache-walk.ts";

const firstSeed = Number(process.env["SEED"] ?? seedOfSource());
const count = Number(process.env["SEEDS"] ?? (process.env["SEED"] === undefined ? 4 : 1));
const seeds = Array.from({ length: count }, (_, i) => firstSeed + i);

afterEach(() => vi.restoreAllMocks());

test.for(seeds)(
  "No answer is older than it says, or than a write through its isolate, with SEED=%i",
  { tags: "long" },
  async (seed, { annotate }) => {
    const { answers, hits, wrong, interrupted, slowestFinalMs } = await new CacheWalk(seed).run();
    await annotate(`${answers} answers, ${hits} from memory, ${interrupted} interrupted`);
    expect(wrong.slice(0, 1)).toEqual([]);
    expect(answers).toBeGreaterThan(1000);
    expect(interrupted).toBeGreaterThan(10);
    // An attempt that times out takes 2.5 s.
    expect(slowestFinalMs).toBeLessThan(2000);
    expect(hits / answers).toBeGreaterThanOrEqual(0.05);
  },
);
