/**
 * Measures the first request of a new isolate to a sleeping namespace, beside one plain Durable Object, in virtual time:
 * `npm run bench -- first`. Without arguments, it updates docs/internals/benchmarks.md. `--help` lists the arguments.
 */
import { readArguments } from "./first/arguments.ts";
import { type Case, plainCases } from "./first/cases.ts";
import { compareWith } from "./first/compare.ts";
import { measure, type Medians } from "./first/measure.ts";
import { detailsOf, tablesForManual, tablesOf } from "./first/report.ts";
import { writeMeasured } from "./markdown.ts";

const args = process.argv.slice(2);
const { selected, isTraced, comparedRelease, ...plan } = readArguments(args);

if (comparedRelease !== null) {
  const regressions = await compareWith(comparedRelease, selected, plan);
  for (const line of regressions) console.error(line);
  process.exit(regressions.length > 0 ? 1 : 0);
}

const results = new Map<Case, Medians>();
for (const each of [...plainCases, ...selected]) {
  const medians = await measure(each, plan);
  results.set(each, medians);
  console.log(detailsOf(each, medians, isTraced));
}

console.log(`\n${tablesOf(results, plan)}`);
if (args.length === 0)
  writeMeasured("internals/benchmarks.md", tablesForManual(results, plan), "first");
