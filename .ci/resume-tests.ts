/**
 * Runs `vitest run` with the given arguments, but skips each test file that has passed with the same inputs. It skips none
 * with the environment variable CI, or with NEWEST, which tests the registry's newest packages. docs/internals/testing.md describes it.
 */
import { hash } from "node:crypto";
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { delimiter, join, posix, relative, resolve, sep } from "node:path";
import {
  createVitest,
  parseCLI,
  type Reporter,
  type TestModule,
  type TestSpecification,
} from "vitest/node";
import { type Inputs, inputsOf } from "./test-inputs.ts";

/** Has an empty file for each pass, named after the hash of its inputs. `npm ci` would delete it in node_modules. */
const folder = process.env["PASSED_TESTS"] ?? ".vitest/passed";

/** The hash cannot cover the registry, the date and the machine's programs, so a pass counts only for this time. */
const maxAgeMs = 2 * 24 * 3_600_000;

interface Pass {
  readonly path: string;
  readonly inputs: Inputs;
}

/** Records each pass at once, so that it outlasts an interruption. */
class PassRecorder implements Reporter {
  /** The files of this run, by their absolute path. */
  readonly passes = new Map<string, Pass>();
  #isStopped = false;

  onInit(): void {
    // A stopped file can look passed, because its remaining tests count as skipped. Its worker's exit is an unhandled error.
    const stop = (): void => {
      this.onTestRunEnd();
      this.#isStopped = true;
    };
    vitest.onCancel(stop);
    for (const signal of ["SIGINT", "SIGTERM"]) process.prependOnceListener(signal, stop);
  }

  onTestModuleEnd(module: TestModule): void {
    const { path, inputs } = this.passes.get(module.moduleId)!;
    const hasPassed = module.state() === "passed" || module.state() === "skipped";
    if (hasPassed && !this.#isStopped && !inputs.hasChanged()) writeFileSync(path, "");
    this.onTestRunEnd();
  }

  /** An unhandled error fails no file, and files share their workers, so any file of the run can have caused it. */
  onTestRunEnd(): void {
    if (this.#isStopped || vitest.state.getUnhandledErrors().length === 0) return;
    this.deletePasses();
  }

  deletePasses(): void {
    for (const { path } of this.passes.values()) rmSync(path, { force: true });
  }
}

function passOf({ moduleId, project: { name, config } }: TestSpecification): Pass {
  const fromRoot = (path: string): string => relative(".", path).replaceAll(sep, posix.sep);
  const inputs = inputsOf({
    path: fromRoot(moduleId),
    setupFiles: [config.setupFiles, config.globalSetup].flat().map(fromRoot),
    runsInNode: ["threads", "forks"].includes(config.pool),
  });
  const selection = [name, options.tagsFilter, options.testNamePattern];
  return { path: join(folder, hash("sha256", JSON.stringify([inputs.hash, selection]))), inputs };
}

function deleteOldPasses(): void {
  mkdirSync(folder, { recursive: true });
  for (const path of readdirSync(folder).map((name) => join(folder, name))) {
    // A run beside this one can delete the file first.
    const timeMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (timeMs < Date.now() - maxAgeMs) rmSync(path, { force: true });
  }
}

const { filter, options } = parseCLI(["vitest", "run", ...process.argv.slice(2)]);
const { CI, NEWEST, NODE_ENV = "test", TEST_TIMES, TEST_SKIPS } = process.env;
// `npx vitest` sets these.
const PATH = [resolve("node_modules/.bin"), process.env["PATH"]].join(delimiter);
Object.assign(process.env, { TEST: "true", VITEST: "true", NODE_ENV, PATH });

const recorder = new PassRecorder();
const reporters = [
  "default",
  ...(options.outputFile === undefined ? [] : ["json"]),
  ...(TEST_TIMES === undefined ? [] : [join(import.meta.dirname, "record-tests.mjs")]),
  recorder,
];
const vitest = await createVitest({ ...options, watch: false, reporters });
const files = await vitest.getRelevantTestSpecifications(filter);
if (files.length === 0) throw new Error(`no test file matches ${process.argv.slice(2).join(" ")}`);

deleteOldPasses();
const open = files.filter((file) => {
  const pass = passOf(file);
  if (!CI && !NEWEST && existsSync(pass.path)) return false;
  // An earlier pass must not hide a failure of this run.
  rmSync(pass.path, { force: true });
  recorder.passes.set(file.moduleId, pass);
  return true;
});
const skips = files.length - open.length;
console.log(
  `Skipped ${skips} of ${files.length} test files, which have passed with the same inputs.`,
);
if (TEST_SKIPS !== undefined) appendFileSync(TEST_SKIPS, `${skips} ${files.length}\n`);

if (open.length > 0) {
  await vitest.standalone();
  await vitest.runTestSpecifications(open, true);
}
const hasPassed = !process.exitCode;
await vitest.exit();
// A failed teardown belongs to no file.
if (hasPassed && process.exitCode) recorder.deletePasses();
