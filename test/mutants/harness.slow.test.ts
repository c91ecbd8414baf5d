/** The controls of the harnesses for mutants: unchanged code survives, and only a failed check is a catch. */
import { describe, expect, test } from "vitest";
import { read } from "../support/imports.ts";
import { type RandomMutant, drawMutants } from "./random-mutants.ts";
import { firstFailure } from "./run-seeds.ts";
import { runTests, verdictOf } from "./run-tests.ts";
import { searchOrder } from "./seed-search.ts";
import { simulatorStage, testStage } from "./stages.ts";

const [file, tests] = ["src/raft/random.ts", "test/raft/random.test.ts"];
const timeoutMs = 600_000;

/** A random mutant that would remove the step of the generator. */
const drawn = drawMutants([file], 100, 1, () => true).find(({ description }) =>
  description.includes("this.#state = x;"),
)!;
const unchanged: RandomMutant = { ...drawn, source: read(file) };
const unloadable: RandomMutant = { ...drawn, source: `${read(file)}throw new Error("no load");` };

describe("Tests", { timeout: timeoutMs }, () => {
  test("catch a mutant only by a failed check", async () => {
    const selections = [{ file: tests }];
    const runs = await runTests(
      [
        { sources: [drawn], selections },
        { sources: [], selections },
        { sources: [unloadable], selections },
        { sources: [drawn], selections: [{ file: tests, named: ["no test has this name"] }] },
      ],
      { bails: true },
    );
    expect(runs.map(verdictOf)).toEqual([
      { type: "caught", by: expect.stringContaining(tests) },
      { type: "survived" },
      { type: "undecided", reason: `${tests}: no load` },
      { type: "undecided", reason: "no test has run" },
    ]);
  });

  test("that execute the code of a random mutant run on it, and unchanged code survives them", async () => {
    const stage = await testStage("tests", [tests], [unchanged], 60_000, expect.unreachable);
    expect(await stage(unchanged)).toEqual({
      verdict: { type: "survived" },
      ran: expect.stringMatching(/^[1-9]/),
    });
  });
});

describe("The simulator", { timeout: timeoutMs }, () => {
  test("lets unchanged code survive, and does not catch code that fails to load", async () => {
    const stage = await simulatorStage([unchanged], 1);
    expect(await stage(unchanged)).toEqual({ verdict: { type: "survived" }, ran: "1 seeds" });
    expect((await stage(unloadable)).verdict).toEqual({
      type: "undecided",
      reason: expect.stringContaining("no load"),
    });
  });

  test("ends an endless loop by its CPU time, which a busy machine does not raise", async () => {
    const endless = { file, source: `${read(file)}for (;;);` };
    await expect(firstFailure({ mutated: endless, seeds: [1], maxCpuMs: 1000 })).rejects.toThrow(
      "used more than 1000 ms of CPU time",
    );
  });

  test("searches the variations of a recorded seed, and the seeds that catch most other mutants", () => {
    const ofOthers = [9, 4, "7/2", 4] as const;
    expect(searchOrder("7/2", ofOthers, 6)).toEqual(["7/2", "7/1", 4, "7/3", "7/4", 9]);
    expect(searchOrder(undefined, ofOthers, 5)).toEqual([4, 9, "7/2", 1, 2]);
  });
});
