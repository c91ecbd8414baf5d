// Runs the client and CLI tests of the previous release against the present code, in a copy of the working tree.
// Usage: node .ci/previous-tests.mjs NEW_FOLDER [FILTER…], from the project's root. docs/internals/testing.md describes it.
import { execFileSync, spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join, relative, resolve } from "node:path";

/** Release 0.7. */
const commit = "c876cd38";
const folders = ["test/client/", "test/cli/"];

/** The tests that must fail, as "FILE: TITLE". Each needs a reason why no application breaks, or a line in the changelog. */
const intendedDifferences = [
  // This test lists all commands, and `cluster check` is new.
  "test/cli/foreign-responses.slow.test.ts: the table has every command that uses a store",
  // These tests read the manual, which has new recipes, and adds the template's settings to an existing Worker in steps.
  "test/client/recipes.slow.test.ts: Each recipe has a test with an outage",
  "test/cli/init-settings.slow.test.ts: a block of guides/add-to-a-worker.md can be pasted into the template",
  // These tests compare all messages of a destructive command, which now names its store. The changelog says so.
  "test/cli/backup.slow.test.ts: On a terminal, restore and delete ask first",
  "test/cli/backup.slow.test.ts: A backup is deleted by its id",
  "test/cli/bad-news.slow.test.ts: A change of the members warns if no further failure is survived after the removal of one of three, but not of one of four",
  "test/cli/bad-news.slow.test.ts: A change of the members warns if no further failure is survived if a lost replica remains a member",
  "test/cli/bad-news.slow.test.ts: A namespace that does not exist is named, with the usual exit code: never created",
  "test/cli/bad-news.slow.test.ts: A namespace that does not exist is named, with the usual exit code: deleted",
  "test/cli/bad-news.slow.test.ts: errors of the store name commands and options",
  'test/cli/confirm.test.ts: On a terminal del --prefix deletes after the answer "y"',
  'test/cli/confirm.test.ts: On a terminal del --prefix deletes after the answer "yes"',
  'test/cli/confirm.test.ts: On a terminal del --prefix deletes after the answer " YES "',
  "test/cli/confirm.test.ts: On a terminal ns create asks before it deletes a history",
  "test/cli/confirm.test.ts: Without a terminal an empty prefix needs --yes, since it can be a variable that is not set",
  "test/cli/confirm.test.ts: Without a terminal the deletion of a namespace needs its name again, or --yes",
  "test/cli/migrate.slow.test.ts: migrate keeps what others have written in the store",
  "test/cli/restore.slow.test.ts: restore shows the changes, asks, applies them, and prints the command that undoes them",
  "test/cli/restore.slow.test.ts: keys are matched in the order of their bytes, and no terminal interprets them",
  "test/cli/safety-backup.slow.test.ts: backup restore says what is lost, and prints a command that brings the keys back",
  "test/cli/safety-backup.slow.test.ts: backup restore backs up the namespace of --to, unless that is missing or empty",
  "test/cli/safety-backup.slow.test.ts: ns delete says what is lost and what stays, and a backup brings the namespace back",
  "test/cli/transfer.slow.test.ts: import shows its progress on a terminal",
  "test/cli/transfer.slow.test.ts: import --replace replaces all keys in one step, in pieces",
  "test/cli/values.test.ts: del deletes several keys, and a prefix",
  "test/cli/json-errors.slow.test.ts: The error is one JSON object with the earlier warnings, and a success prints them as text",
  "test/cli/restore.slow.test.ts: --prefix limits the restore, and the undo has the prefix and the URL but no token",
  "test/cli/transfer.slow.test.ts: An export can be imported elsewhere, with all attributes",
  "test/cli/transfer.slow.test.ts: import reads commas",
  "test/cli/transfer.slow.test.ts: import reads another order and unused columns",
  "test/cli/transfer.slow.test.ts: import reads a byte-order mark",
  "test/cli/transfer.slow.test.ts: import reads Windows line ends",
  "test/cli/transfer.slow.test.ts: import reads no line end at the end",
  "test/cli/transfer.slow.test.ts: import reads empty rows",
  "test/cli/transfer.slow.test.ts: import reads a space after each delimiter",
  "test/cli/transfer.slow.test.ts: import reads the delimiter in the first line",
  "test/cli/transfer.slow.test.ts: import reads UTF-16 and tabs",
  "test/cli/transfer.slow.test.ts: import reads gzip",
  "test/cli/transfer.slow.test.ts: import reads several gzip files",
  "test/cli/transfer.slow.test.ts: import reads a JSON array",
  "test/cli/transfer.slow.test.ts: import reads an export of Windows",
  "test/cli/transfer.slow.test.ts: import rejects a gzip file that is damaged or incomplete",
  "test/cli/transfer.slow.test.ts: import reads all columns of a CSV file",
  "test/cli/transfer.slow.test.ts: import sends a long file in several requests, and names the place of a mistake in it",
  "test/cli/transfer.slow.test.ts: import reads JSON Lines, and reports an expiry of 0",
  "test/cli/transfer.slow.test.ts: import reads keys with question marks in any order, if a person has written them on Windows",
  "test/cli/transfer.slow.test.ts: import reports a partial dump",
  "test/cli/transfer.slow.test.ts: import reports what the file has besides its keys",
  "test/cli/reach.test.ts: a store that no longer responds is named while it is tried again",
  // This test counts the requests of `del`, which now asks for the history to print its undo command.
  "test/cli/reach.test.ts: a store that has responded before is tried again",
  // The JSON result has the further field `undo`.
  "test/cli/queue.slow.test.ts: Malformed letters are listed, skipped by a retry, and deleted",
  // Server-Timing is a list, and has further entries now. The client and the CLI look for theirs by name.
  "test/cli/verify.slow.test.ts: The Worker names its isolate only in a temporary namespace",
  // These tests expect that a write ignores a condition that it does not know. The changelog names the change.
  ...["nx", "NX", "onlyIfNew", "ifNotExists", "xx", "revision"].map(
    (name) =>
      `test/client/unknown-options.slow.test.ts: put stores its value despite ${name}, and warns once`,
  ),
  "test/client/unknown-options.slow.test.ts: The advice names only options that the method has",
  // These tests expect that the client does not retry its first write. The changelog names the change.
  "test/client/documentation.test.ts: docs/guides/handle-outages.md the client retries a write whose response is lost, unless it is the first request",
  "test/client/outcomes.test.ts: A write may be applied if the store's Worker reaches its limit, or the retry is refused",
  "test/client/retries.slow.test.ts: A lost response is reported if the write cannot be recognised",
  "test/client/retry-budget.test.ts: A write does not retry with the sequence number of another binding, which may lead to another namespace",
];

/** The paths that these tests import, and that have moved since. */
const moves = {};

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
for (const [from, to] of Object.entries(moves)) {
  for (const match of String(git("grep", "-lF", from, commit, ...folders))
    .trim()
    .split("\n")) {
    const file = join(copy, match.slice(commit.length + 1));
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(from, to));
  }
}
symlinkSync(resolve("node_modules"), join(copy, "node_modules"));

const report = join(copy, "report.json");
const selection = filters.length > 0 ? filters : folders;
const reporters = ["--reporter=default", "--reporter=json", `--outputFile.json=${report}`];
spawnSync(process.execPath, ["node_modules/vitest/vitest.mjs", "run", ...selection, ...reporters], {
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
