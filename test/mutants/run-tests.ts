/** Runs tests of the projects in Node on changed source files, and judges the result. */
import type { MutatedFile } from "./mutant.ts";
import { runJob } from "./run-job.ts";
import { type Verdict, survived, undecided } from "./verdict.ts";

/** The tests of one file. Without `named` and `ids`, all of them. */
export interface Selection {
  readonly file: string;
  /** Selects the tests with one of these texts in their name. */
  readonly named?: readonly string[];
  readonly ids?: readonly string[];
}

export interface TestJob {
  /** Replace the files on the disk. */
  readonly sources: readonly MutatedFile[];
  /** Run in this order. */
  readonly selections: readonly Selection[];
}

export interface TestOptions {
  /** True to stop each job at the first test that fails. */
  readonly bails: boolean;
  /** True if the sources contain the probes of `withProbes`. */
  readonly hasProbes?: boolean;
  /** Ends a mutant that loops forever. CPU time does not depend on the load of the machine. */
  readonly maxCpuMs?: number;
}

/** The record of a test, from probes.ts. */
export interface Probed {
  readonly cpuMs: number;
  /** The numbers of the mutants whose code the test has executed. */
  readonly reached: readonly number[];
  /** The numbers of the mutants whose code was executed before the test, by an import or a hook. */
  readonly reachedBefore: readonly number[];
}

export interface TestResult {
  /** Only with `hasProbes`. */
  readonly probed: Probed | undefined;
  readonly file: string;
  readonly id: string;
  readonly name: string;
  /** Null if the test has passed. */
  readonly error: string | null;
}

export interface TestRun {
  /** Without the tests that were skipped. */
  readonly tests: readonly TestResult[];
  /** Errors outside any test, such as a file that does not load. */
  readonly errors: readonly string[];
}

/**
 * Runs the jobs one after the other. They share one start of Vitest, but each has a new thread.
 *
 * @throws Error if the process crashes or exceeds `maxCpuMs`.
 */
export async function runTests(jobs: readonly TestJob[], options: TestOptions): Promise<TestRun[]> {
  return (await runJob(["test/mutants/tests-process.ts"], { jobs, ...options })) as TestRun[];
}

export const titleOf = ({ file, name }: TestResult): string => `${file} > ${name}`;

/** The first test that has failed a check. A timeout does not count, since a busy machine can cause it. */
export function firstCatch({ tests }: TestRun): TestResult | undefined {
  return tests.find(({ error }) => error !== null && !/^(?:Test|Hook) timed out/.test(error));
}

export function verdictOf(run: TestRun): Verdict {
  const failed = firstCatch(run);
  if (failed !== undefined) return { type: "caught", by: titleOf(failed) };
  const timedOut = run.tests.find(({ error }) => error !== null);
  if (timedOut !== undefined) return undecided(`${titleOf(timedOut)} timed out`);
  if (run.errors.length > 0) return undecided(run.errors[0]);
  return run.tests.length === 0 ? undecided("no test has run") : survived;
}
