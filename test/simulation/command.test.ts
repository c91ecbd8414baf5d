/** The command line of the simulator. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { expect, test } from "vitest";
import { mutate } from "../mutants/mutant.ts";
import { simulatorMutants as mutants } from "../mutants/mutants.ts";

interface Ended {
  readonly code: number;
  readonly output: string;
}

const hooks = join(import.meta.dirname, "../mutants/hooks.ts");

/** Runs `npm run sim` with these options, optionally on a mutant. */
function sim(options: string, mutant?: string): Promise<Ended> {
  const main = join(import.meta.dirname, "main.ts");
  const preload = mutant === undefined ? [] : ["--import", hooks];
  const mutated = mutants.filter(({ name }) => name === mutant).map(mutate);
  const env = { ...process.env, MUTATED: JSON.stringify(mutated[0]) };
  return new Promise((resolve) => {
    const args = [...preload, main, ...options.split(" ")];
    execFile(process.execPath, args, { env, maxBuffer: 2 ** 28 }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), output: stdout + stderr });
    });
  });
}

test("a failing seed is shrunk and printed with the command that replays it", async () => {
  const mutant = "two-votes-in-one-term";
  const { code, output } = await sim("--runs 40", mutant);
  expect(code).toBe(1);
  const replays = [...output.matchAll(/^Replay it: {2}npm run sim -- (.+)$/gm)];
  const worlds = [...output.matchAll(/^\d+ events .*VIOLATION (.+)$/gm)];
  expect(replays.length, output).toBe(2);
  expect(worlds.length).toBe(2);
  const [original, smaller] = replays.map(([, options]) => options!);
  expect(smaller!.length).toBeGreaterThan(original!.length);

  const again = await sim(smaller!, mutant);
  expect(again.code).toBe(1);
  expect(again.output).toContain(worlds[1]![1]!);
  // The same run passes without the mutant.
  expect((await sim(smaller!.replace(" --trace", ""))).code).toBe(0);
  // Shrinking repeats the run many times, which takes about 20 s on an idle machine.
}, 300_000);

test.each([
  ["--runs many", "--runs must be a number, not many"],
  ["--seed -1", "--seed"],
  ["--without rain", "unknown fault rain; the faults are lostRequests,"],
])("%s is refused with the usage", async (options, reason) => {
  const { code, output } = await sim(options);
  expect(code).toBe(2);
  expect(output).toContain(reason);
  expect(output).toContain("Usage: npm run sim");
});
