// Runs the client and CLI tests of the previous release against the present code, in a copy of the working tree.
// Usage: node .ci/previous-tests.mjs NEW_FOLDER [FILTER…], from the project's root. docs/internals/testing.md describes it.
import { execFileSync, spawnSync } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join, relative, resolve } from "node:path";

/** Release 0.14. */
const commit = "1c91823d";
const folders = ["test/client/", "test/cli/"];

/** These tests run the programs of their release's guides. */
const released = [...folders, "docs/guides/"];

/** The tests that must fail, as "FILE: TITLE". */
const intendedDifferences = readFileSync(".ci/intended-differences.txt", "utf8")
  .split("\n")
  .filter((line) => line.startsWith("test/"));

/** The titles of intended differences that would hang until their timeout, as patterns. They do not run. */
const skipped = [];

/** The files in these folders whose present version is needed. */
const presentHelpers = [
  // These two depend on folders and calls inside the source.
  "test/cli/connection/store-messages.test.ts",
  "test/cli/import/protected-link.test.ts",
];

/** The paths and names that these tests may import, and that have moved since. */
const moves = {
  "src/edge/problem.ts": "src/base/problem.ts",
  "src/edge/group/result.ts": "src/base/result.ts",
  "src/edge/group/regions.ts": "src/base/regions.ts",
  "src/edge/watch/position-check.ts": "src/routing/watch/position-check.ts",
};

const [target, ...filters] = process.argv.slice(2);
mkdirSync(target);
const copy = realpathSync(target);
const git = (...args) => execFileSync("git", args, { maxBuffer: Infinity });

const paths = git("ls-files", "-z", "--cached", "--others", "--exclude-standard");
for (const path of String(paths).split("\0")) {
  const isReplaced = released.some((folder) => path.startsWith(folder));
  if (!isReplaced && existsSync(path)) cpSync(path, join(copy, path));
}
execFileSync("tar", ["-x", "-C", copy], { input: git("archive", commit, ...released) });
for (const path of presentHelpers) cpSync(path, join(copy, path));
// `toBe` knows no equality testers.
const replacements = Object.entries({ ...moves, "stderr).toBe(": "stderr).toEqual(" });
for (const file of folders.flatMap((folder) => globSync(join(copy, folder, "**/*.ts")))) {
  let code = readFileSync(file, "utf8");
  for (const [from, to] of replacements) code = code.replaceAll(from, to);
  writeFileSync(file, code);
}
appendFileSync(
  join(copy, "test/cli/cli-under-test.ts"),
  'import { loosenStderr } from "../support/programs/loose-stderr.ts";\nloosenStderr(CliUnderTest.prototype);\n',
);
symlinkSync(resolve("node_modules"), join(copy, "node_modules"));
// The tests' inputs are the files that Git does not ignore.
git("init", "--quiet", copy);

const report = join(copy, "report.json");
const selection = filters.length > 0 ? filters : folders;
const options = [`--outputFile=${report}`];
if (skipped.length > 0) options.push(`--testNamePattern=^(?!${skipped.join("|")})`);
const { status: exitCode } = spawnSync(
  process.execPath,
  [".ci/resume-tests.ts", ...selection, ...options],
  {
    cwd: copy,
    env: { ...process.env, PWD: copy, PASSED_TESTS: resolve(".vitest/passed") },
    stdio: "inherit",
  },
);

// There is no report if all files have passed before.
const { testResults: files, numPassedTests } =
  exitCode === 0 && !existsSync(report)
    ? { testResults: [] }
    : JSON.parse(readFileSync(report, "utf8"));
const failures = files.flatMap(({ name, status, assertionResults }) => {
  const failed = assertionResults.filter((test) => test.status === "failed");
  // A file also fails if it cannot be loaded, or in a hook.
  const titles =
    status === "failed" && failed.length === 0 ? ["(file)"] : failed.map((test) => test.fullName);
  return titles.map((title) => `${relative(copy, name)}: ${title}`);
});
const expected = intendedDifferences.filter((test) =>
  selection.some((part) => test.includes(part)),
);
const problems = [
  ...failures.filter((test) => !expected.includes(test)).map((test) => `Fails: ${test}`),
  ...expected.filter((test) => !failures.includes(test)).map((test) => `No longer fails: ${test}`),
  ...(numPassedTests === 0 ? ["No test has passed."] : []),
  ...(exitCode === 0 || failures.length > 0 ? [] : ["Vitest has failed outside of any test."]),
];
console.log(problems.join("\n") || `All ${failures.length} failures are intended differences.`);
process.exitCode = problems.length > 0 ? 1 : 0;
