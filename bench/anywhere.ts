/**
 * Measures how many first requests miss their timeout in random situations, in virtual time: `npm run bench -- anywhere`.
 * Without arguments, it updates docs/internals/benchmarks.md. `--help` lists the arguments.
 */
import { writeFileSync } from "node:fs";
import type { Outcome, RunOptions } from "../test/world/anywhere/first-request.ts";
import { readArguments } from "./anywhere/arguments.ts";
import type { Job } from "./anywhere/job.ts";
import {
  comparisonOf,
  seedsOf,
  summaryOf,
  tableForUsers,
  tableOfDimensions,
} from "./anywhere/report.ts";
import { exceededBackstops, regressionsIn } from "./anywhere/verdict.ts";
import { writeMeasured } from "./markdown.ts";
import { previousRelease } from "./releases.ts";
import { Threads } from "./threads.ts";

const args = process.argv.slice(2);
const { situations, options, jobs, savePath, others, isChecked, isDefaultSample, showsDetails } =
  readArguments(args);

const faults: string[] = [];

async function runAll(given: RunOptions): Promise<Outcome[]> {
  // Each build gets new threads, because their memory grows with every situation.
  const threads = new Threads<Job>(new URL("anywhere/job.ts", import.meta.url), jobs);
  const outcomes: Outcome[] = [];
  const running = situations.map((situation) => threads.run<Outcome>({ situation, ...given }));
  for (const each of await Promise.allSettled(running)) {
    if (each.status === "fulfilled") outcomes.push(each.value);
    else faults.push(String(each.reason));
  }
  await threads.close();
  return outcomes;
}

const all = await runAll(options);
for (const { trace } of all) if (trace.length > 0) console.log(`${trace.join("\n")}\n`);
if (showsDetails) console.log(tableOfDimensions(all));
console.log(`${all.length} situations:\n${summaryOf(all)}`);
console.log(`Missed: ${seedsOf(all.filter(({ isMissed }) => isMissed))}`);
if (savePath !== undefined) writeFileSync(savePath, JSON.stringify(all));

const baseline =
  others ??
  (isChecked ? await runAll({ ...options, release: previousRelease, isTraced: false }) : null);
if (baseline !== null) {
  const name = others === null ? `Release ${previousRelease}` : "The other build";
  console.log(`\n${comparisonOf(all, baseline, name)}`);
  if (isChecked) faults.push(...regressionsIn(all, baseline));
}

const wrong = all.filter(({ isWrong }) => isWrong);
if (wrong.length > 0) faults.push(`An increment was lost or doubled: ${seedsOf(wrong)}`);
if (isChecked && isDefaultSample) faults.push(...exceededBackstops(all));
for (const fault of faults) console.error(fault);
if (faults.length > 0) process.exitCode = 1;
else if (args.length === 0)
  writeMeasured("internals/benchmarks.md", tableForUsers(all), "anywhere");
