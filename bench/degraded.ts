/**
 * Measures the share of calls that fail beside faults and noise, in virtual time: `npm run bench -- degraded`. `--help` lists the arguments.
 */
import { parseArgs } from "node:util";
import { degradationKinds } from "../test/world/degradation.ts";
import { cases } from "./degraded/cases.ts";
import { compare, detailsOf, tableOfCases } from "./degraded/comparison.ts";
import { measureKind, tableOfKinds } from "./degraded/degrees.ts";
import type { Job } from "./degraded/job.ts";
import { Threads } from "./threads.ts";

const usage = `Usage: npm run bench -- degraded [NAME…] [options]

Without names, runs everything.

  --seed N        the first seed (default: 1)
  --seeds N       the number of seeds for each case (default: 1 with names; otherwise 3, and 1 for slow cases)
  --jobs N        the number of threads (default: 2)
  --rate N        calls a second for the kinds of faults (default: 4)
  --replicas 3|5  replicas for the kinds of faults (default: 3)

Kinds of faults of one region, each at four degrees: ${degradationKinds.join(", ")}

Cases; "cases" names all that are not slow:
${Object.entries(cases)
  .map(([name, { about, isSlow }]) => `  ${name.padEnd(28)}${about}${isSlow ? " (slow)" : ""}`)
  .join("\n")}`;

function refuse(message: string): never {
  console.error(`${message}\n\n${usage}`);
  process.exit(2);
}

function readArguments() {
  const text = { type: "string" } as const;
  const options = { seed: text, seeds: text, jobs: text, rate: text, replicas: text };
  try {
    return parseArgs({
      allowPositionals: true,
      options: { ...options, help: { type: "boolean" } },
    });
  } catch (error) {
    return refuse((error as Error).message);
  }
}

const { values, positionals } = readArguments();
if (values.help) {
  console.log(usage);
  process.exit(0);
}

function wholeNumber(name: "seed" | "seeds" | "jobs", otherwise: number): number {
  const number = Number(values[name] ?? otherwise);
  return Number.isSafeInteger(number) && number > 0
    ? number
    : refuse(`--${name} must be a whole number above 0`);
}

const [seed, perSecond] = [wholeNumber("seed", 1), Number(values.rate ?? 4)];
const replicas = Number(values.replicas ?? 3);
if (replicas !== 3 && replicas !== 5) refuse("--replicas must be 3 or 5");
if (!(perSecond > 0)) refuse("--rate must be above 0");
const known = new Set(["cases", ...degradationKinds, ...Object.keys(cases)]);
for (const name of positionals) if (!known.has(name)) refuse(`There is no case or kind "${name}".`);

const isAll = positionals.length === 0;
const isNamed = (name: string): boolean => isAll || positionals.includes(name);
const selected = Object.entries(cases)
  .filter(([name, { isSlow }]) => isNamed(name) || (!isSlow && isNamed("cases")))
  .map(([name, { isSlow }]) => {
    const length = wholeNumber("seeds", isAll && !isSlow ? 3 : 1);
    return { name, seeds: Array.from({ length }, (_, i) => seed + i) };
  });
const traffic = {
  perSecond,
  replicas,
  seed,
  calls: Math.max(120, Math.ceil(5 * perSecond)),
} as const;

/** A run that breaks a check, such as the one for lost writes, leaves the other results intact. */
async function withoutFailures<T>(running: readonly Promise<T>[]): Promise<T[]> {
  const results: T[] = [];
  for (const each of await Promise.allSettled(running)) {
    if (each.status === "fulfilled") results.push(each.value);
    else {
      console.error(String(each.reason));
      process.exitCode = 1;
    }
  }
  return results;
}

const threads = new Threads<Job>(
  new URL("degraded/job.ts", import.meta.url),
  wholeNumber("jobs", 2),
);
const [comparisons, kinds] = await Promise.all([
  withoutFailures(
    selected.map(async ({ name, seeds }) => {
      const comparison = await compare(threads, name, seeds);
      console.log(detailsOf(comparison));
      return comparison;
    }),
  ),
  withoutFailures(
    degradationKinds.filter(isNamed).map((kind) => measureKind(threads, kind, traffic)),
  ),
]);
await threads.close();

if (kinds.length > 0) console.log(`\n${tableOfKinds(kinds)}`);
if (comparisons.length > 0) console.log(`\nStore / plain object:\n${tableOfCases(comparisons)}`);
