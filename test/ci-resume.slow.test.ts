/** .ci/resume-tests.ts: a file that it skips wrongly would let a bug pass. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "./support/eventually.ts";
import { inRoot } from "./support/imports.ts";

/** A test file that prints its name when it runs. */
const testFile = (name: string, body = "", imports = ""): string => `
  import { expect, test } from "vitest";
  ${imports}
  test("${name}", async () => { console.log("ran" + " ${name}"); ${body} });`;

function createProject(tests: Readonly<Record<string, string>>) {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-resume-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const write = (path: string, content: string): void => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content);
  };
  write(".gitignore", "node_modules\n.vitest\n*.log\n");
  write(
    "vitest.config.mts",
    'export default { cacheDir: ".vitest/cache", test: { pool: "threads", isolate: false, maxWorkers: 1 } };',
  );
  for (const [name, code] of Object.entries(tests)) write(`test/unit/${name}.test.ts`, code);
  symlinkSync(inRoot("node_modules"), join(folder, "node_modules"), "junction");
  execFileSync("git", ["init", "--quiet"], { cwd: folder });

  function start(env: NodeJS.ProcessEnv = {}, ...args: string[]) {
    const child = spawn(process.execPath, [inRoot(".ci/resume-tests.ts"), ...args], {
      cwd: folder,
      env: {
        PATH: process.env["PATH"],
        NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"],
        NO_COLOR: "1",
        ...env,
      },
      stdio: ["ignore", "pipe", "ignore"],
    });
    const result = Promise.all([text(child.stdout), once(child, "exit")]).then(
      ([output, [code]]) => ({
        code,
        ran: (output.match(/(?<=^ran )\w+/gm) ?? []).toSorted(),
        skipped: /^Skipped (\d+ of \d+)/m.exec(output)?.[1],
      }),
    );
    return { child, result };
  }
  const run = (...args: Parameters<typeof start>) => start(...args).result;
  return { folder, write, start, run };
}

test("A file runs again if its code, a file that it can read or its environment has changed", async () => {
  const { write, run } = createProject({
    plain: testFile("plain", "process.env.SOME_SEED;"),
    imports: testFile(
      "imports",
      "expect(one).toBe(1);",
      'import { one } from "../../src/index.ts";',
    ),
    reads: testFile("reads", "", 'import "node:fs";'),
  });
  write("src/index.ts", 'export { one } from "./one.ts";');
  write("src/one.ts", "export const one = 1;");
  const all = ["imports", "plain", "reads"];
  expect(await run()).toEqual({ code: 0, ran: all, skipped: "0 of 3" });
  expect(await run({ UNRELATED: "1" })).toEqual({ code: 0, ran: [], skipped: "3 of 3" });
  expect((await run({ CI: "true" })).ran).toEqual(all);
  expect((await run({ SOME_SEED: "2" })).ran).toEqual(["plain"]);

  write("guide.md", "An example");
  write("test/unit/plain.test.ts", testFile("plain"));
  expect((await run()).ran).toEqual(["plain", "reads"]);

  write("src/one.ts", "export const one = 2;");
  expect(await run()).toMatchObject({ code: 1, ran: ["imports", "reads"] });
  expect(await run()).toMatchObject({ code: 1, ran: ["imports"] });
});

test("A pass of some tests does not count for the others, and a wrong filter fails", async () => {
  const { run } = createProject({ fails: testFile("fails", "expect(1).toBe(2);") });
  expect(await run({}, "-t", "other")).toMatchObject({ code: 0, ran: [] });
  expect(await run()).toMatchObject({ code: 1, ran: ["fails"] });
  expect((await run({}, "missing")).code).toBe(1);
});

test("A run with an unhandled error records no pass", async () => {
  const body =
    'void Promise.reject(new Error("late")); await new Promise((end) => setTimeout(end, 50));';
  const { run } = createProject({ rejects: testFile("rejects", body) });
  expect(await run()).toMatchObject({ code: 1, ran: ["rejects"] });
  expect(await run()).toMatchObject({ code: 1, ran: ["rejects"] });
});

test("A run whose teardown fails records no pass", async () => {
  const { write, run } = createProject({ passes: testFile("passes") });
  write("vitest.config.mts", 'export default { test: { globalSetup: "setup.ts" } };');
  write("setup.ts", 'export function teardown() { throw new Error("no teardown"); }');
  expect(await run()).toMatchObject({ code: 1, ran: ["passes"] });
  expect(await run()).toMatchObject({ code: 1, ran: ["passes"] });
});

test("A file whose inputs are edited while it runs has not passed with the earlier inputs", async () => {
  const { write, run } = createProject({
    edits: testFile("edits", 'fs.writeFileSync("input.txt", "new");', 'import fs from "node:fs";'),
  });
  for (let round = 0; round < 2; round++) {
    write("input.txt", "old");
    expect(await run()).toMatchObject({ code: 0, ran: ["edits"] });
  }
});

test.skipIf(process.platform === "win32")("After an interruption, only the rest runs", async () => {
  // The second file to run hangs, in whichever order they run.
  const body = `
    fs.appendFileSync("runs.log", "x");
    if (fs.readFileSync("runs.log", "utf8") === "xx") await new Promise(() => {});`;
  const file = (name: string): string => testFile(name, body, 'import fs from "node:fs";');
  const { folder, start, run } = createProject({ one: file("one"), two: file("two") });
  const { child, result } = start({}, "--testTimeout=0");
  const log = join(folder, "runs.log");
  await eventually(
    "the second file runs",
    () => existsSync(log) && readFileSync(log, "utf8") === "xx",
  );
  child.kill("SIGINT");
  await result;
  expect(await run()).toMatchObject({ code: 0, skipped: "1 of 2" });
});
