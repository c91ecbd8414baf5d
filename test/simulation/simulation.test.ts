/** Simulator: a few seeds, reproducible traces, and the fault profile. */
import { describe, expect, test } from "vitest";
import { runPlanOf, run } from "./run.ts";
import { runSeeds } from "./seeds.ts";
import { allFaults, noFaults, drawFaultProfile, activeFaults } from "./fault-profile.ts";
import { Random } from "../../src/raft/random.ts";

/** These find frequent errors. .ci/soak runs 2,000 with `npm run sim`, and checks their coverage. */
const seeds = 30;
const firstSeed = Number(process.env["FIRST_SEED"] ?? 1);

describe("simulated worlds", () => {
  test(`keep every invariant from seed ${firstSeed} on`, async () => {
    const { failed } = await runSeeds({ first: firstSeed, changes: {}, runs: seeds });
    expect(failed, "replay this seed by npm run sim -- --seed").toBeNull();
  });

  test.each([3, 7, 11, 47, 128])("have the same trace in two runs of seed %i", async (seed) => {
    const [one, again]: [string[], string[]] = [[], []];
    const first = await run(runPlanOf(seed), (line) => one.push(line));
    const second = await run(runPlanOf(seed), (line) => again.push(line));
    expect(again).toEqual(one);
    expect(second).toEqual(first);
    expect(one.length).toBeGreaterThan(100);
  });

  test("[Q13] let a follower store its vote when a settled group first falls asleep", async () => {
    const lines: string[] = [];
    const plan = runPlanOf(4440833, { ms: 729, without: ["evictEveryMs", "skewMs"] });
    expect((await run(plan, (line) => lines.push(line))).violation).toBeNull();
    expect(lines.join("\n")).toMatch(/ sleep\n +persist #\d+ term \d+ vote \d+\n/);
  });

  test.each([615, 620, 644])("keep the order of appends in seed %i", async (seed) => {
    const { violation, counts } = await run(runPlanOf(seed));
    expect(violation).toBeNull();
    expect(counts["entry appended"]).toBeGreaterThan(0);
  });

  test("restore all globals", async () => {
    const before = globalsNow();
    await run(runPlanOf(firstSeed));
    expect(globalsNow()).toEqual(before);
    expect(crypto.randomUUID()).toMatch(/^[0-9a-f-]{36}$/);
  });
});

describe("the fault profile", () => {
  const drawn = Array.from({ length: 1000 }, (_, i) => drawFaultProfile(new Random(i)));

  test("has each fault in some runs, but in less than 70 %", () => {
    for (const fault of allFaults) {
      const on = drawn.filter((profile) => profile[fault] !== noFaults[fault]).length;
      expect(on, fault).toBeGreaterThan(100);
      expect(on, fault).toBeLessThan(700);
    }
  });

  test("has no faults in some runs, and all of them in others", () => {
    const counts = drawn.map((profile) => activeFaults(profile).length);
    expect(Math.min(...counts)).toBeLessThan(2);
    expect(Math.max(...counts)).toBe(allFaults.length);
  });
});

/** The globals that a simulation replaces while it runs. */
const globalsNow = (): unknown[] =>
  [
    [Date, "now"],
    [Math, "random"],
    [globalThis, "setTimeout"],
    [globalThis, "clearTimeout"],
    [AbortSignal, "timeout"],
  ].map(
    ([owner, name]) => Object.getOwnPropertyDescriptor(owner, name as string)?.value as unknown,
  );
