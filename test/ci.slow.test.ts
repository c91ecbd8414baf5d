/** The stages of .ci/run and .ci/soak: a check in no stage would never fail, and a check in two would waste time. */
import { execFile, spawnSync } from "node:child_process";
import { relative } from "node:path";
import { promisify } from "node:util";
import { beforeAll, expect, test } from "vitest";
import { allTestedMutants, mutantsNamed } from "./mutants/select-mutants.ts";
import { filesIn, inRoot, read } from "./support/imports.ts";

const { scripts } = JSON.parse(read("package.json")) as { scripts: Record<string, string> };
const testFiles = filesIn("test").filter((path) => /\.test\.\w+$/.test(path));

const captures = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, captured]) => captured!);

/** The projects that a script runs, each with the variable or filter that selects a part of it. */
function projectsOf(script: string): string[] {
  const text = read(script).replace(/npm test$/m, scripts["test"]!);
  return captures(
    text,
    /^ *stage "(.*vitest run(?: --shard=\S+)?(?: --project \S+)+(?: '--tags-filter=\S+)?)$/gm,
  ).flatMap((stage) => {
    const part = /SWEEPS=\w+|--tags-filter=[!\w]+/.exec(stage)?.[0];
    return captures(stage, /--project (\S+)/g).map((project) =>
      part === undefined || (part.startsWith("SWEEPS") && project !== "sweeps")
        ? project
        : `${project} ${part}`,
    );
  });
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

test("Every project runs in exactly one stage, or in two parts that complement each other", () => {
  const parts: Record<string, string[]> = {
    sweeps: ["SWEEPS=sample", "SWEEPS=rest"],
    package: ["--tags-filter=!soak", "--tags-filter=soak"],
  };
  const projects = [...new Set(listed.map(({ project }) => project))];
  const expected = projects.flatMap(
    (name) => parts[name]?.map((part) => `${name} ${part}`) ?? name,
  );
  const staged = [".ci/run", ".ci/soak"].flatMap(projectsOf);
  expect(staged.toSorted()).toEqual(expected.toSorted());
});

test("The shards of the sweeps in .ci/soak are complete", () => {
  const shards = captures(read(".ci/soak"), /\{ sweeps (\S+); \}/g);
  expect(shards).not.toEqual([]);
  expect(shards).toEqual(shards.map((_, i) => `${i + 1}/${shards.length}`));
});

test("The parts of the mutants in .ci/soak have each mutant once", () => {
  const parts = captures(read(".ci/soak"), /\{ mutants (\S+); \}/g);
  const names = (mutants: typeof allTestedMutants) => mutants.map(({ name }) => name).toSorted();
  expect(names(parts.flatMap(mutantsNamed))).toEqual(names(allTestedMutants));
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
