/** The stages of .ci/run and .ci/soak: a check in no stage would never fail, and a check in two would waste time. */
import { execFile, spawnSync } from "node:child_process";
import { relative } from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, test } from "vitest";
import { allTestedMutants, mutantsNamed } from "./mutants/select-mutants.ts";
import { filesIn, inRoot, read } from "./support/imports.ts";
import { sampleOf } from "./support/sweeps.ts";

const { scripts } = JSON.parse(read("package.json")) as { scripts: Record<string, string> };
const testFiles = filesIn("test").filter((path) => /\.test\.\w+$/.test(path));

const captures = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, captured]) => captured!);

/** The projects of which a script runs all files. */
function projectsOf(script: string): string[] {
  const text = read(script).replace(/npm test$/m, scripts["test"]!);
  const options = captures(text, /^ *stage ".*vitest run((?: --project \S+)+)$/gm);
  return captures(options.join(""), /--project (\S+)/g);
}

let listed: { path: string; project: string }[];

beforeAll(async () => {
  const list = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--json"];
  const { stdout } = await promisify(execFile)(process.execPath, list, { cwd: inRoot(".") });
  const files = JSON.parse(stdout) as { file: string; projectName: string }[];
  listed = files.map(({ file, projectName }) => ({
    path: relative(inRoot("."), file).replaceAll("\\", "/"),
    project: projectName,
  }));
});

test("Every test file belongs to exactly one project", () => {
  expect(listed.map(({ path }) => path).toSorted()).toEqual(testFiles.toSorted());
});

test("Every project runs in exactly one stage, apart from the two parts of sweeps and walks", () => {
  const projects = new Set(listed.map(({ project }) => project));
  const staged = [".ci/run", ".ci/soak"].flatMap(projectsOf);
  expect(staged.toSorted()).toEqual([...projects, "sweeps", "walks"].toSorted());
});

test("The parts of the mutants in .ci/soak have each mutant once", () => {
  const parts = captures(read(".ci/soak"), /\{ mutants (\S+); \}/g);
  const names = (mutants: typeof allTestedMutants) => mutants.map(({ name }) => name).toSorted();
  expect(names(parts.flatMap(mutantsNamed))).toEqual(names(allTestedMutants));
});

describe("The sample of the sweeps", () => {
  /** Runs a file with the value of SWEEPS in a script. Returns the names of the tests that have run, and of the others. */
  async function runAsIn(script: string, ...selection: string[]) {
    const [SWEEPS] = captures(read(script), /SWEEPS=(\S+) .*--project sweeps/g);
    const run = [
      "node_modules/vitest/vitest.mjs",
      "run",
      "--project=sweeps",
      "--reporter=tap-flat",
    ];
    const { stdout } = await promisify(execFile)(process.execPath, [...run, ...selection], {
      cwd: inRoot("."),
      env: { ...process.env, SWEEPS },
    });
    const names = (pattern: RegExp) =>
      captures(stdout, pattern).map((name) => name.replaceAll(" > ", " "));
    return { passed: names(/^ok \d+ - (.*) # time=/gm), skipped: names(/^ok \d+ - (.*) # SKIP/gm) };
  }

  test("has the cases that mutants name, and .ci/soak runs exactly the cases that it skips", async () => {
    const file = "test/service/sleep/wrong-clocks.slow.test.ts";
    const sample = await runAsIn(".ci/run", file);
    const rest = await runAsIn(".ci/soak", file);
    expect(rest).toEqual({ passed: sample.skipped, skipped: sample.passed });
    const named = allTestedMutants.filter(({ caughtBy }) => caughtBy === file);
    const isNamed = (name: string): boolean => named.some((each) => name.includes(each.named!));
    expect(sample.passed.filter(isNamed).length).toBeGreaterThan(1);
    expect(sample.skipped.length).toBeGreaterThan(1);
    expect(sample.skipped.filter(isNamed)).toEqual([]);
  });

  test("has no test with the tag soak", async () => {
    const file = "test/structures/scale.slow.test.ts";
    const { passed, skipped } = await runAsIn(".ci/run", file, "--tags-filter=soak");
    expect(passed).toEqual([]);
    expect(skipped).toContainEqual(expect.stringContaining("100,000 records"));
  });

  test("has a fifth of each sweep, but at least one case, and reaches each case within five seeds", () => {
    const cases = [1, 2, 4, 5, 20].flatMap((size) =>
      Array.from({ length: size }, (_, i) => ({
        name: `${i} of ${size}`,
        place: `${size}`,
        isForSoak: false,
      })),
    );
    const samples = [7, 8, 9, 10, 11].map((seed) => Array.from(sampleOf(cases, [], seed)));
    for (const sample of samples)
      expect(sample.map(({ place }) => place).join()).toBe("1,2,4,5,20,20,20,20");
    expect(new Set(samples.flat())).toEqual(new Set(cases));
  });
});

test("Every test that reads WALKS gets it", () => {
  const readers = listed.filter(({ path }) => /env\["WALKS"\]/.test(read(path)));
  expect(readers).toEqual(listed.filter(({ project }) => project === "walks"));
  expect(read(".ci/soak")).toMatch(/ WALKS=300 npx vitest run --project walks$/m);
});

test(".ci/soak runs every benchmark", () => {
  const benchmarks = captures(read("bench/main.ts"), /\[\s*"(\w+)",\s*\[/g);
  expect(captures(read(".ci/soak"), /^ +benchmark (\S+)/gm)).toEqual(benchmarks);
});

test.skipIf(process.platform === "win32")(
  ".ci/soak refuses an unknown stage, and lists all of its stages",
  () => {
    const { status, stdout, stderr } = spawnSync("bash", [inRoot(".ci/soak"), "walks", "mutant"], {
      encoding: "utf8",
    });
    expect({ status, stdout }).toEqual({ status: 2, stdout: "" });
    const [problem, names] = stderr.trim().split(" The stages are: ");
    expect(problem).toBe('There is no stage "mutant".');
    expect(names!.split(" ").toSorted()).toEqual(
      captures(read(".ci/soak"), /^soak_(.+)\(\)/gm).toSorted(),
    );
  },
);
