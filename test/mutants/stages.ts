/**
 * The stages that random mutants pass, until one catches them.
 *
 * Each stage has a control: it first runs the unchanged code through the same process, which must pass. A stage of tests
 * also learns from that run which tests execute the code of each mutant, and runs only those on the mutant.
 */
import { type RandomMutant, withProbes } from "./random-mutants.ts";
import { distancesFrom } from "./related-tests.ts";
import { firstFailure } from "./run-seeds.ts";
import {
  type Selection,
  type TestJob,
  type TestOptions,
  type TestResult,
  type TestRun,
  firstCatch,
  runTests,
  titleOf,
  verdictOf,
} from "./run-tests.ts";
import { type Verdict, survived, undecided } from "./verdict.ts";

/** Returns the verdict on a mutant, and what has run, like "3 of 5 quick tests". */
export type Stage = (
  mutant: RandomMutant,
) => Promise<{ readonly verdict: Verdict; readonly ran: string }>;

/**
 * A stage that runs tests of `files`, for at most about `budgetMs` of CPU time for each mutant.
 *
 * @param warn receives the tests that fail on the unchanged code. The stage leaves them out.
 */
export async function testStage(
  kind: string,
  files: readonly string[],
  mutants: readonly RandomMutant[],
  budgetMs: number,
  warn: (text: string) => void,
): Promise<Stage> {
  const related = files.filter((test) => mutants.some(({ file }) => distancesFrom(test).has(file)));
  const control = await runOne(
    { sources: withProbes(mutants), selections: related.map((file) => ({ file })) },
    { bails: false, hasProbes: true },
  );
  const failed = control.tests.filter(({ error }) => error !== null);
  for (const text of [
    ...control.errors,
    ...failed.map((test) => `${titleOf(test)}: ${test.error}`),
  ])
    warn(`Fails without a mutant: ${text}`);
  const passed = control.tests.filter(({ error }) => error === null);
  if (passed.length === 0 && related.length > 0)
    throw new Error(`none of the ${kind} passes without a mutant`);

  return async (mutant) => {
    const reaching = testsThatReach(mutant, mutants.indexOf(mutant), passed);
    const chosen = withinBudget(reaching, mutant, budgetMs);
    const verdict = await judge(mutant, chosen, passed).catch(undecided);
    return { verdict, ran: `${chosen.length} of ${reaching.length} ${kind}` };
  };
}

/**
 * Runs the chosen tests on a mutant. A test may depend on earlier tests of its file that were not chosen. So a failure
 * counts only if the unchanged code passes the same selection, and otherwise the whole file runs.
 */
async function judge(
  mutant: RandomMutant,
  chosen: readonly TestResult[],
  all: readonly TestResult[],
): Promise<Verdict> {
  if (chosen.length === 0) return survived;
  const maxCpuMs = Math.round(
    15_000 + 3 * chosen.reduce((sum, test) => sum + test.probed!.cpuMs, 0),
  );
  const options = { bails: true, maxCpuMs };
  const run = await runOne({ sources: [mutant], selections: selectionsOf(chosen) }, options);
  const failed = firstCatch(run);
  if (failed === undefined) return verdictOf(run);

  const isOfFile = ({ file }: TestResult): boolean => file === failed.file;
  const selections = selectionsOf(chosen.filter(isOfFile));
  const control = await runOne({ sources: [], selections }, options);
  if (verdictOf(control).type === "survived") return verdictOf(run);
  const more = all.filter((test) => isOfFile(test) && !chosen.includes(test));
  if (more.length > 0) return judge(mutant, [...chosen, ...more], all);
  return undecided(`${titleOf(failed)} also fails without a mutant`);
}

async function runOne(job: TestJob, options: TestOptions): Promise<TestRun> {
  return (await runTests([job], options))[0]!;
}

/** Code that an import or a hook executes may matter to every test that imports it. */
function testsThatReach(
  { file }: RandomMutant,
  number: number,
  tests: readonly TestResult[],
): TestResult[] {
  return tests.some(({ probed }) => probed!.reachedBefore.includes(number))
    ? tests.filter((test) => distancesFrom(test.file).has(file))
    : tests.filter(({ probed }) => probed!.reached.includes(number));
}

/** Prefers quick tests, and tests that import the file of the mutant directly or nearly so. */
function withinBudget(
  tests: readonly TestResult[],
  { file }: RandomMutant,
  budgetMs: number,
): TestResult[] {
  const rank = (test: TestResult): number =>
    (test.probed!.cpuMs + 10) * (distancesFrom(test.file).get(file) ?? 10) ** 2;
  let spentMs = 0;
  return tests
    .toSorted((a, b) => rank(a) - rank(b))
    .filter(({ probed }) => (spentMs += probed!.cpuMs) - probed!.cpuMs < budgetMs);
}

function selectionsOf(tests: readonly TestResult[]): Selection[] {
  const byFile = Map.groupBy(tests, ({ file }) => file);
  return Array.from(byFile, ([file, own]) => ({ file, ids: own.map(({ id }) => id) }));
}

/** A stage that runs the first `count` seeds of the simulator. */
export async function simulatorStage(
  mutants: readonly RandomMutant[],
  count: number,
): Promise<Stage> {
  const seeds = Array.from({ length: count }, (_, i) => i + 1);
  const isSimulated = ({ file }: RandomMutant): boolean =>
    count > 0 && distancesFrom("test/simulation/run.ts").has(file);
  const control = mutants.some(isSimulated) ? await firstFailure({ mutated: null, seeds }) : null;
  if (control !== null) throw new Error(`seed ${control.seed} fails without a mutant`);
  return async (mutant) => {
    if (!isSimulated(mutant)) return { verdict: survived, ran: "no seeds" };
    const verdict = await firstFailure({ mutated: mutant, seeds }).then(
      (failure): Verdict =>
        failure === null ? survived : { type: "caught", by: `seed ${failure.seed}` },
      undecided,
    );
    return { verdict, ran: `${count} seeds` };
  };
}
