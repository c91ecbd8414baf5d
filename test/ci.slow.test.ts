/** The stages of .ci/run and .ci/soak: a check in no stage would never fail, and a check in two would waste time. */
import { execFile, spawnSync } from "node:child_process";
import { relative } from "node:path";
import { promisify } from "node:util";
import { beforeAll, describe, expect, test } from "vitest";
import { selectStages } from "../.ci/select-stages.mjs";
import { safetyMutants } from "./mutants/mutants.ts";
import { filesIn, inRoot, read } from "./support/imports.ts";

const { scripts } = JSON.parse(read("package.json")) as { scripts: Record<string, string> };
const testFiles = ["test", "docs/examples/ledger/test"]
  .flatMap(filesIn)
  .filter((path) => /\.test\.\w+$/.test(path));

const captures = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, captured]) => captured!);

const soakStages = captures(read(".ci/soak"), /^soak_(.+)\(\)/gm);

/** The projects that a script runs, each with the variable or filter that selects a part of it. */
function projectsOf(script: string): string[] {
  const text = read(script).replace(/npm test$/m, scripts["test"]!);
  return captures(
    text,
    /^ *stage "(.*vitest run(?: --project \S+)+(?: '--tags-filter=\S+)?)$/gm,
  ).flatMap((stage) => {
    const part = /(?:SWEEPS|WALKS)=\w+|--tags-filter=[!\w]+/.exec(stage)?.[0];
    return captures(stage, /--project (\S+)/g).map((project) =>
      part === undefined || project === "slow" ? project : `${project} ${part}`,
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
    walks: ["SWEEPS=sample", "WALKS=300"],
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

test("Every safety mutant names a file that .ci/run runs", () => {
  const projects = new Set(projectsOf(".ci/run").map((each) => each.split(" ")[0]));
  const files = new Set(
    listed.filter(({ project }) => projects.has(project)).map(({ path }) => path),
  );
  expect(safetyMutants.filter(({ caughtBy }) => !files.has(caughtBy!))).toEqual([]);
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

describe("The stages that a change selects", () => {
  const select = (...paths: string[]): string[] => [...selectStages(paths).keys()];
  const virtual = ["simulator", "simulator-tests", "searches", "walks"];
  const heap = ["heap", "shared-isolate"];
  const processes = ["tools", "package", "clusters", "endurance", "previous-tests", "third-party"];

  test.each([
    "wrangler.toml",
    "package-lock.json",
    "new/file.ts",
    "test/fixtures/release-0.7/disk.br",
  ])("are all but those of once per release, for the unknown path %s", (path) => {
    const once = ["newest", "benchmarks", "mutants", "simulator-mutants"];
    expect([...select("README.md", path), ...once].toSorted()).toEqual(soakStages.toSorted());
  });

  test("are all, for a change of the consensus", () => {
    expect(select("src/raft/raft.ts")).toEqual(select("package.json"));
  });

  test("include no simulator, walk or heap, for any change of the CLI or the dashboard", () => {
    const stages = select(
      ...filesIn("src/cli"),
      ...filesIn("src/ui"),
      "src/edge/ui/assets.generated.ts",
    );
    expect(stages).toEqual(expect.arrayContaining(processes));
    expect(stages.filter((name) => [...virtual, ...heap].includes(name))).toEqual([]);
  });

  test.each([
    ["src/client/quorumkv.ts", "walks"],
    ["src/edge/group/attempts/execution.ts", "heap"],
    ["test/world/walk/job.ts", "walks"],
    ["test/world/cloudflare-workers.ts", "searches"],
    ["test/support/select-sweeps.ts", "sweeps"],
    ["test/package/programs/keyv.mjs", "third-party"],
    ["docs/guides/recipes.md", "tools"],
  ])("include what imports, bundles, starts or reads %s: %s", (path, stage) => {
    expect(selectStages([path]).get(stage)).toContain(path);
  });

  test("are none, for a test of npm test and a deleted module", () => {
    expect(select("test/raft/log.test.ts", "test/raft/deleted.ts")).toEqual([]);
  });
});

describe.skipIf(process.platform === "win32")(".ci/soak", () => {
  const soak = (...args: string[]) =>
    spawnSync("bash", [inRoot(".ci/soak"), ...args], { encoding: "utf8" });

  test("runs each of its stages by default, and otherwise the named ones", () => {
    const list = (...args: string[]) => captures(soak("--list", ...args).stdout, /^(\S+) /gm);
    expect(list().toSorted()).toEqual(soakStages.toSorted());
    expect(list("walks", "mutants", "walks")).toEqual(["walks", "mutants"]);
  });

  test.each([
    [["walks", "mutant"], 'There is no stage "mutant". The stages are: clusters '],
    [["--since", "no-revision"], '--since needs a Git revision, not "no-revision"'],
    [["--since"], "--since needs a Git revision"],
  ])("refuses %j", (args, message) => {
    expect(soak(...args)).toMatchObject({
      status: 2,
      stdout: "",
      stderr: expect.stringContaining(message),
    });
  });
});
