/** Scattered traffic at objects that take 250 calls a second. `npm run bench -- load` has the runs at full size. */
import { describe, expect, test } from "vitest";
import {
  commitMs,
  electionMs,
  firstBackoffMs,
  hangNoticeMs,
  refusalsEndMs,
  writeMs,
} from "../../world/durations.ts";
import type { Load } from "../../world/traffic-loads.ts";
import { sum } from "../../world/traffic-results.ts";
import { type PhaseResult, runTraffic, type Traffic } from "../../world/traffic.ts";

async function run(
  traffic: Omit<Traffic, "load"> & Partial<Traffic>,
): Promise<readonly PhaseResult[]> {
  const result = await runTraffic({ load: "mixed", isolates: 100, slowdown: 4, ...traffic });
  expect([result.violations, result.errors]).toEqual([[], []]);
  return result.phases;
}

const batcherCount = ({ batchers }: PhaseResult): number => Object.keys(batchers).length;

const mostCalls = ({ replicas }: PhaseResult): number =>
  Math.max(...Object.values(replicas).map(({ callsPerSecond }) => callsPerSecond));

test(
  "Batchers start above 140 requests a second, and stop again at 90",
  { tags: "long" },
  async () => {
    const [quiet, , busy, , after] = await run({
      slowdown: 1,
      isolates: 30,
      phases: [
        { perSecond: 90, seconds: 3 },
        { perSecond: 250, seconds: 2 },
        { perSecond: 250, seconds: 1 },
        { perSecond: 40, seconds: 15 },
        { perSecond: 90, seconds: 3 },
      ],
    });
    expect([quiet!, busy!, after!].map(batcherCount)).toEqual([0, 5, 0]);
  },
);

test("100 requests a second from 1,000 isolates start no batcher", { tags: "long" }, async () => {
  const phases = [3, 10].map((seconds) => ({ perSecond: 100, seconds }));
  const results = await run({ slowdown: 1, isolates: 1000, phases });
  expect(results.map(batcherCount)).toEqual([0, 0]);
});

test("One isolate batches by itself", async () => {
  const [phase] = await run({ slowdown: 1, isolates: 1, phases: [{ perSecond: 600, seconds: 3 }] });
  expect([batcherCount(phase!), phase!.failedShare]).toEqual([0, 0]);
});

describe("Without batchers", () => {
  const direct = { hasRetries: false, vars: { BATCHERS: "off" } };
  const calm = { perSecond: 100, seconds: 1 };

  test("one isolate refuses the excess before the platform does, so all outcomes are known", async () => {
    const value = "x".repeat(8000);
    const put: Load = (n) => {
      const key = `p${n % 100}`;
      return { written: key, isLinearizable: true, send: (kv) => kv.put(key, value) };
    };
    const phases = [calm, { perSecond: 800, seconds: 2 }];
    const [, overload] = await run({ ...direct, load: () => put, isolates: 1, phases });
    expect(Object.keys(overload!.codes).toSorted()).toEqual(["ok", "overloaded"]);
    expect(overload!.p99Ms).toBeLessThan(1000);
  });

  test("isolates throttle after a shed call, so few outcomes are unknown", async () => {
    const phases = [calm, { perSecond: 500, seconds: 3 }];
    const [, overload] = await run({ ...direct, isolates: 20, phases });
    expect(overload!.codes["overloaded"]).toBeGreaterThan(300);
    expect(overload!.codes["outcome_unknown"] ?? 0).toBeLessThan(30);
  });
});

test(
  "Batchers refuse no request while a leader that has hung is replaced",
  { tags: "long" },
  async () => {
    const rate = { perSecond: 600, seconds: 1.5 };
    const phases = [rate, { ...rate, seconds: 3.5, event: "hanging-leader" }] as const;
    const [, failover] = await run({ slowdown: 1, isolates: 30, phases });
    expect([failover!.responses["overloaded"] ?? 0, failover!.failedShare]).toEqual([0, 0]);
  },
);

describe("At twice the rate that a replica takes", () => {
  const before = { perSecond: 500, seconds: 1.5 };

  test.each([
    [
      "dead-leader",
      electionMs("wnam", "weur") + writeMs("enam", "weur", "wnam") + 3 * firstBackoffMs,
    ],
    ["hanging-leader", hangNoticeMs + electionMs("wnam", "weur") + commitMs("wnam", "weur")],
  ] as const)(
    "hardly any call fails after a %s, and writes pause for one election",
    async (event, gapMs) => {
      const [steady, failover] = await run({
        phases: [before, { ...before, seconds: 3.5, event }],
      });
      expect(mostCalls(steady!)).toBeLessThan(200);
      expect(failover!.failedShare).toBeLessThan(0.01);
      expect(failover!.newTerms).toBe(1);
      expect(failover!.gapMs).toBeLessThanOrEqual(gapMs);
    },
  );

  test("the clients of a region continue when its batchers die", { tags: "long" }, async () => {
    const [, failure] = await run({ phases: [before, { ...before, event: "dead-batchers" }] });
    expect(failure!.failedShare).toBe(0);
    expect(failure!.gapMsByRegion.enam).toBeLessThan(1000);
  });

  test("the new isolates of a deployment find the batchers", { tags: "long" }, async () => {
    const phases = [before, { ...before, seconds: 3, event: "deployment" }, before] as const;
    const [, deployment, after] = await run({ phases });
    expect([deployment!.failedShare, after!.failedShare]).toEqual([0, 0]);
    expect(mostCalls(after!)).toBeLessThan(250);
  });

  test(
    "a group without batchers refuses the excess, and keeps its leader",
    { tags: "long" },
    async () => {
      const phases = [
        { perSecond: 100, seconds: 1 },
        { ...before, seconds: 2 },
        { ...before, seconds: 2 },
      ];
      const results = await run({ phases, hasRetries: false, vars: { BATCHERS: "off" } });
      expect(sum(results.map(({ newTerms }) => newTerms))).toBe(0);
      expect(results[2]!.goodput).toBeGreaterThan(150);
      expect(mostCalls(results[2]!)).toBeLessThan(500);
    },
  );
});

test(
  "Batchers refuse the puts that the leader cannot take, and keep its queue short",
  { tags: "long" },
  async () => {
    const burst = { perSecond: 2000, seconds: 1.5 };
    const calm = { perSecond: 200, seconds: 1.5 };
    const drain = { ...calm, seconds: 3 };
    const endSeconds = Math.ceil(refusalsEndMs / 250) / 4;
    const rest = { ...calm, seconds: endSeconds - drain.seconds - calm.seconds };
    const phases = await run({
      load: "puts",
      slowdown: 5,
      hasRetries: false,
      phases: [{ perSecond: 500, seconds: 1 }, burst, burst, drain, calm, rest, calm],
    });
    const [, , overload, , soon, , after] = phases;
    expect(overload!.codes["overloaded"]).toBeGreaterThan(0);
    expect(overload!.goodput).toBeGreaterThan(700);
    expect(sum(phases.map(({ replicas, newTerms }) => replicas["1"]!.refused + newTerms))).toBe(0);
    // The lanes are still congested. `npm run bench -- load --only overload` prints how many puts succeed from 3 s after a burst.
    expect(soon!.failedShare).toBeLessThan(1 / 5);
    expect(after!.failedShare).toBe(0);
  },
);
