/** The limits of latency and price for bounded reads, with shorter runs than `npm run bench -- geography`. */
import { expect, test } from "vitest";
import { type HotReads, measureHotReads } from "../../world/hot-reads.ts";

test(
  "Hot reads far from all replicas take no time, and hardly any calls",
  { tags: "long" },
  async () => {
    const load = { perSecond: 100, bound: "1s", warmUpSeconds: 200, seconds: 40 };
    const { p99Ms, calls, dollars } = await measureHotReads({ ...load, from: "sam" });
    expect(p99Ms).toBeLessThan(2);
    expect(calls).toBeLessThan(0.05);
    expect(dollars).toBeLessThan(0.35);
  },
);

test.each(["enam", "weur"] as const)(
  "[K7] 50 isolates in %s that each read rarely get the latency of the nearest replica",
  async (from) => {
    const load = { from, perSecond: 10, isolates: 50, warmUpSeconds: 5, seconds: 30 };
    expect((await measureHotReads({ ...load, bound: "1s" })).p50Ms).toBeLessThan(15);
  },
);

test.each<[number, Partial<HotReads>]>([
  [0.02, {}],
  [0.02, { from: "enam" }],
  [1, { isolates: 50 }],
  [3, { isolates: 50 }],
  [3, { isolates: 50, from: "enam" }],
  [3, { isEachKeyNew: true }],
  [20, { isolates: 50 }],
  [200, { isEachKeyNew: true, from: "enam" }],
])(
  "[K8] %d bounded reads a second set no alarm, and cost less than linearizable ones: %o",
  async (perSecond, more) => {
    // In a shorter time, the start of the replicas would decide.
    const times = { warmUpSeconds: 20 / perSecond, seconds: Math.max(6, 300 / perSecond) };
    const load = { from: "weur", perSecond, writesPerSecond: 0, ...times, ...more } as const;
    const bounded = await measureHotReads({ ...load, bound: "1s" });
    expect(bounded.alarms).toBe(0);
    expect(bounded.dollars).toBeLessThan((await measureHotReads({ ...load, bound: null })).dollars);
  },
);
