// Runs the client and CLI tests of the previous release against the present code, in a copy of the working tree.
// Usage: node .ci/previous-tests.mjs NEW_FOLDER [FILTER…], from the project's root. docs/internals/testing.md describes it.
import { execFileSync, spawnSync } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join, relative, resolve } from "node:path";

/** Release 0.8. */
const commit = "ec607541";
const folders = ["test/client/", "test/cli/"];

/** The tests that must fail, as "FILE: TITLE". Each needs a reason why no application breaks, or a line in the changelog. */
const intendedDifferences = [
  // The CLI warns of these arguments instead of refusing them, as 0.7 did. The changelog says so.
  ...[
    "rm --prefix a --prefix=b",
    "queue --all --check --prefix eu --prefix us",
    "-n a backup restore -n b",
    "put a 1 --if-revision 1 --if-revision 2",
    "token create --can read --can write",
    "backup restore --yes --confirm other",
  ].map((line) => `test/cli/arguments.test.ts: ${line} fails before any request`),
  // The client retries the put of a stream. The changelog says so.
  "test/client/retries.slow.test.ts: A lost response is reported for a stream, but not for a first write",
  // `put(key, value, 60)` throws instead of storing a key that never expires. The changelog says so.
  "test/client/unknown-options.slow.test.ts: A number in place of the options is reported",
  // These two tests do not know the function and the command `history`, which are new.
  "test/client/documentation.test.ts: The examples of docs/reference/client.md work",
  "test/cli/foreign-responses.slow.test.ts: the table has every command that uses a store",
  // `check` accepts its condition twice, as the `forEach` of a Set passes it.
  "test/client/restrictions.test.ts: txn().check refuses a restriction that it cannot apply, before any request",
];

/** The titles of intended differences that would hang until their timeout, as patterns. They do not run. */
const skipped = [
  // The CLI warns of these too, and then waits for a namespace that the test's store cannot serve.
  "-n a rm k -n b fails before any request",
  "ns delete a --yes -n b fails before any request",
];

/** The helpers in these folders whose present version the tests need. */
const presentHelpers = ["test/cli/serve.ts"];

/** The paths that these tests import, and that have moved since. */
const moves = { "src/edge/lazy.ts": "src/lazy.ts" };

const [target, ...filters] = process.argv.slice(2);
mkdirSync(target);
const copy = realpathSync(target);
const git = (...args) => execFileSync("git", args, { maxBuffer: Infinity });

const paths = git("ls-files", "-z", "--cached", "--others", "--exclude-standard");
for (const path of String(paths).split("\0")) {
  const isReplaced = folders.some((folder) => path.startsWith(folder));
  if (!isReplaced && existsSync(path)) cpSync(path, join(copy, path));
}
execFileSync("tar", ["-x", "-C", copy], { input: git("archive", commit, ...folders) });
for (const path of presentHelpers) cpSync(path, join(copy, path));
// `toBe` knows no equality testers.
for (const [from, to] of Object.entries({ ...moves, "stderr).toBe(": "stderr).toEqual(" })) {
  for (const match of String(git("grep", "-lF", from, commit, ...folders))
    .trim()
    .split("\n")) {
    const file = join(copy, match.slice(commit.length + 1));
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(from, to));
  }
}
appendFileSync(
  join(copy, "test/cli/cli-under-test.ts"),
  'import { loosenStderr } from "../support/loose-stderr.ts";\nloosenStderr(CliUnderTest.prototype);\n',
);
symlinkSync(resolve("node_modules"), join(copy, "node_modules"));

const report = join(copy, "report.json");
const selection = filters.length > 0 ? filters : folders;
const options = ["--reporter=default", "--reporter=json", `--outputFile.json=${report}`];
if (skipped.length > 0) options.push(`--testNamePattern=^(?!${skipped.join("|")})`);
spawnSync(process.execPath, ["node_modules/vitest/vitest.mjs", "run", ...selection, ...options], {
  cwd: copy,
  env: { ...process.env, PWD: copy },
  stdio: "inherit",
});

const { testResults: files, numPassedTests } = JSON.parse(readFileSync(report, "utf8"));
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
  ...(numPassedTests > 0 ? [] : ["No test has passed."]),
];
console.log(problems.join("\n") || `All ${failures.length} failures are intended differences.`);
process.exitCode = problems.length > 0 ? 1 : 0;
