/**
 * Measures the first request of a new isolate to a sleeping namespace, beside one plain Durable Object, in virtual time:
 * `npm run bench -- first`. Without arguments, it updates docs/internals/benchmarks.md. `--help` lists the arguments.
 */
import { readArguments } from "./first/arguments.ts";
import { type Case, plainCases } from "./first/cases.ts";
import { measure, type Medians } from "./first/measure.ts";
import { detailsOf, tablesOf } from "./first/report.ts";
import { writeMeasured } from "./markdown.ts";

const args = process.argv.slice(2);
const { selected, isTraced, ...plan } = readArguments(args);

const results = new Map<Case, Medians>();
for (const each of [...plainCases, ...selected]) {
  const medians = await measure(each, plan);
  results.set(each, medians);
  console.log(detailsOf(each, medians, isTraced));
}

const measured = tablesOf(results, plan);
console.log(`\n${measured}`);
if (args.length === 0) writeMeasured("internals/benchmarks.md", measured, "first");
