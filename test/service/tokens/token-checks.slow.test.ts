/** Small versions of the rows for tokens and watchers of `npm run bench -- load`. */
import { describe, expect, test } from "vitest";
import { sum } from "../../world/traffic-results.ts";
import { runTraffic, type Traffic, type TrafficResult } from "../../world/traffic.ts";

const timeoutMs = 300_000;

async function run(traffic: Traffic): Promise<TrafficResult> {
  const result = await runTraffic(traffic);
  expect(result.violations).toEqual([]);
  return result;
}

function expectNoFailureAndTimelyRevocation({ phases, revocations }: TrafficResult): void {
  expect(sum(phases.map(({ failedShare }) => failedShare))).toBe(0);
  expect(revocations).toHaveLength(1);
  expect(revocations[0]!.accepted).toBeGreaterThan(0);
  expect(revocations[0]!.acceptedUntilMs).toBeLessThanOrEqual(10_000);
}

describe("All requests succeed, and a revoked token is refused within 10 s,", () => {
  test(
    "with more token checks than a replica takes, while the leader of the registry dies",
    { tags: "long" },
    async () => {
      const result = await run({
        load: "gets",
        // An object takes 166 calls a second. A slower one would be overloaded before batchers start.
        slowdown: 6,
        isolates: 300,
        namespaces: 4,
        access: { tokens: 300, revoked: 500, revocationSeconds: [3] },
        phases: [
          { perSecond: 100, seconds: 2 },
          { perSecond: 250, seconds: 2 },
          { perSecond: 400, seconds: 4, event: "dead-registry-leader" },
        ],
        isWarm: false,
      });
      expectNoFailureAndTimelyRevocation(result);
    },
    timeoutMs,
  );

  test(
    "with 20,000 revoked tokens at five requests a second",
    { tags: "long" },
    async () => {
      const result = await run({
        load: "gets",
        isolates: 300,
        access: { tokens: 1, revoked: 20_000, revocationSeconds: [3] },
        phases: [{ perSecond: 5, seconds: 12 }],
        isWarm: false,
      });
      expectNoFailureAndTimelyRevocation(result);
    },
    timeoutMs,
  );
});

// The goal is $0.20, which would allow about one call for each check. Most checks also need a second replica.
test.each(["gets", "cached-gets", "puts"] as const)(
  "At one request a second from 30 isolates, token checks add at most $0.40 and 25 ms to %s",
  { tags: "long" },
  async (load) => {
    const measure = async (tokens: number, seed: number) => {
      const phases = [{ perSecond: 1, seconds: 120 }];
      return (await run({ load, seed, isolates: 30, phases, access: { tokens, revoked: 10 } }))
        .phases[0]!;
    };
    const added = { dollars: [] as number[], ms: [] as number[] };
    // The price and the latency of puts vary between runs by as much as the checks add.
    for (const seed of load === "puts" ? [1, 2, 3, 4, 5] : [1]) {
      const [root, scoped] = [await measure(0, seed), await measure(1, seed)];
      expect([root.failedShare, scoped.failedShare]).toEqual([0, 0]);
      added.ms.push(scoped.p50Ms! - root.p50Ms!);
      added.dollars.push(scoped.dollars - root.dollars);
    }
    const median = (all: number[]): number => all.toSorted((a, b) => a - b)[all.length >> 1]!;
    expect.soft(median(added.dollars)).toBeLessThanOrEqual(0.4);
    expect(median(added.ms)).toBeLessThanOrEqual(25);
  },
  timeoutMs,
);

// The goal is $15, which is the price of one call in 7.8 s from each isolate, without any call between replicas.
test(
  "Idle watchers with a scoped token in 300 isolates cost at most $22 a month, and $12 for the checks of their replicas",
  { tags: "long" },
  async () => {
    const { phases, lostWatchers } = await run({
      load: "gets",
      isolates: 300,
      // The streams of an isolate share their checks, so more would cost the same.
      watchers: 450,
      access: { tokens: 1, revoked: 10 },
      // One interval of the check of H5.
      phases: [{ perSecond: 0, seconds: 30 }],
      lifetimeSeconds: 1e9,
      isWarm: false,
    });
    expect(lostWatchers).toBe(0);
    expect(phases[0]!.objectDollarsAMonth).toBeLessThanOrEqual(22 + 12);
  },
  timeoutMs,
);
