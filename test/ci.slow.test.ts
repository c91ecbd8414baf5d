/** The stages of .ci/run and .ci/soak: a check in no stage would never fail, and a check in two would waste time. */
import { execFile, spawnSync } from "node:child_process";
import { relative } from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, test } from "vitest";
import { filesIn, inRoot, read } from "./support/imports.ts";

const { scripts } = JSON.parse(read("package.json")) as { scripts: Record<string, string> };
const testFiles = ["test", "docs/examples/ledger/test"]
  .flatMap(filesIn)
  .filter((path) => /\.test\.\w+$/.test(path));

const captures = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, captured]) => captured!);

const soakStages = captures(read(".ci/soak"), /^soak_(.+)\(\)/gm);

/** The projects that a script runs. */
const projectsOf = (script: string): string[] =>
  captures(read(script).replace(/npm test$/m, scripts["test"]!), /--project (\w+)/g);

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

test("A merge runs every test that is not marked as long, apart from the mutants", () => {
  const projects = new Set([...projectsOf(".ci/run"), "mutants"]);
  const others = listed.filter(({ project }) => !projects.has(project));
  expect(others.filter(({ path }) => !read(path).startsWith("// @module-tag long"))).toEqual([]);
});

test(".ci/soak runs the long tests and the mutants", () => {
  const projects = projectsOf(".ci/soak");
  const others = listed.filter(({ project }) => !projects.includes(project));
  expect(others.filter(({ path }) => /@module-tag|tags\b.*"long"/.test(read(path)))).toEqual([]);
  expect(projects).toContain("mutants");
});

test.each([".ci/run", ".ci/soak"])("%s runs no project twice", (script) => {
  expect(projectsOf(script)).toEqual([...new Set(projectsOf(script))]);
});

const benchmarks = captures(read("bench/main.ts"), /\[\s*"(\w+)",\s*\[/g);

test.each(benchmarks)("The benchmark %s prints its help", async (name) => {
  const command = [inRoot("bench/main.ts"), name, "--help"];
  const { stdout } = await promisify(execFile)(process.execPath, command);
  expect(stdout).toContain(name === "throughput" ? "npm run bench" : `npm run bench -- ${name}`);
});

test(".ci/soak runs every benchmark", () => {
  expect(captures(read(".ci/soak"), /^ +benchmark (\S+)/gm)).toEqual(benchmarks);
});

describe.skipIf(process.platform === "win32")(".ci/soak", () => {
  const soak = (...args: string[]) =>
    spawnSync("bash", [inRoot(".ci/soak"), ...args], { encoding: "utf8" });

  test("runs each stage either for a release or for its audit", () => {
    const list = (...args: string[]) => captures(soak("--list", ...args).stdout, /(\S+)/g);
    const audit = scripts["release:audit"]!.split(" ").slice(2);
    expect([...list(), ...list(...audit)].toSorted()).toEqual(soakStages.toSorted());
  });

  test("refuses an unknown stage, and names all stages", () => {
    const { status, stdout, stderr } = soak("walks", "mutant");
    const [names] = captures(stderr, /There is no stage "mutant". The stages are: (.*)/g);
    expect([status, stdout, names!.split(" ").toSorted()]).toEqual([2, "", soakStages.toSorted()]);
  });
});
