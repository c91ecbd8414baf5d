import { parseArgs } from "node:util";
import { type PlanOverrides, type RunResult, runPlanOf, run } from "./run.ts";
import { shrink } from "./shrink.ts";
import { runSeeds } from "./seeds.ts";
import { Coverage } from "./coverage.ts";
import { type FaultName, allFaults, describeFaults } from "./fault-profile.ts";

const usage = `Usage: npm run sim -- [options]

Runs simulated worlds, each drawn from a seed. Stops at the first one that breaks an invariant.

  --runs K           number of seeds (default 200)
  --minutes M        run for this time instead
  --first N          the first seed (default 1)
  --jobs N           worlds at the same time (default: the number of processors)

  --seed N           run only this seed
  --variation N      keep the parameters of the seed, but draw other events
  --trace            print its events, one per line

  --replicas N  --clients N  --batchClients N  --edges N  --ms N  --without FAULT,FAULT…
                     override the parameters drawn from the seed
  --help             print this text
`;

/** A run of at least this many seeds must reach every coverage event. */
const minRunsForCoverage = 2000;

const numbers = ["variation", "replicas", "clients", "batchClients", "edges", "ms"] as const;

function readArguments() {
  const number = { type: "string" } as const;
  const { values } = parseArgs({
    options: {
      runs: number,
      minutes: number,
      first: number,
      jobs: number,
      seed: number,
      ...Object.fromEntries(numbers.map((name) => [name, number])),
      without: { type: "string" },
      trace: {
        type: "boolean",
        default: false,
      },
      help: {
        type: "boolean",
        default: false,
      },
    },
  });
  const given = values as Readonly<Record<string, string | boolean | undefined>>;
  if (given["help"] === true) {
    process.stdout.write(usage);
    process.exit(0);
  }
  const read = (name: string): number | undefined => {
    const text = given[name];
    if (text === undefined) return undefined;
    const value = Number(text);
    if (Number.isFinite(value) && value >= 0 && (name === "minutes" || Number.isInteger(value))) {
      return value;
    }
    throw new Error(`--${name} must be a number, not ${String(text)}`);
  };
  return {
    runs: read("runs"),
    minutes: read("minutes"),
    first: read("first") ?? 1,
    jobs: read("jobs"),
    seed: read("seed"),
    isTraced: given["trace"] === true,
    changes: {
      ...Object.fromEntries(
        numbers.flatMap((name) => {
          const value = read(name);
          return value === undefined ? [] : [[name, value]];
        }),
      ),
      without: readFaults(given["without"]),
    } as PlanOverrides,
  };
}

function readFaults(text: string | boolean | undefined): FaultName[] {
  if (typeof text !== "string" || text === "") return [];
  const names = text.split(",");
  const unknown = names.find((name) => !allFaults.includes(name as FaultName));
  if (unknown === undefined) return names as FaultName[];
  throw new Error(`--without: unknown fault ${unknown}; the faults are ${allFaults.join(", ")}`);
}

/** The command that replays a run. */
function replay(seed: number, { without = [], ...numbersGiven }: PlanOverrides): string {
  const options = Object.entries(numbersGiven).map(([name, value]) => ` --${name} ${value}`);
  const off = without.length === 0 ? "" : ` --without ${without.join(",")}`;
  return `npm run sim -- --seed ${seed}${options.join("")}${off} --trace`;
}

function report({ plan, violation, events, ms, answers }: RunResult): string {
  const { seed, replicas, clients, batchClients, edges, faults } = plan;
  const participants = `${replicas} replicas, ${clients} clients, ${batchClients} batch clients, ${edges} edges`;
  const simulation = `seed ${seed}: ${participants}, ${plan.ms} ms of ${describeFaults(faults)}`;
  const end = violation === null ? "every invariant held" : `VIOLATION ${violation.message}`;
  return `${simulation}\n${events} events in ${ms} ms, ${answers} requests answered: ${end}\n`;
}

async function runOne(seed: number, changes: PlanOverrides, isTraced: boolean): Promise<boolean> {
  const write = isTraced ? (line: string) => void process.stdout.write(`${line}\n`) : undefined;
  const outcome = await run(runPlanOf(seed, changes), write);
  process.stdout.write(report(outcome));
  return outcome.violation === null;
}

async function explain(seed: number, changes: PlanOverrides): Promise<void> {
  process.stdout.write(report(await run(runPlanOf(seed, changes))));
  process.stdout.write(`\nReplay it:  ${replay(seed, changes)}\nShrinking …\n`);
  const smaller = await shrink(seed, changes);
  process.stdout.write(`\n${report(await run(runPlanOf(seed, smaller)))}`);
  process.stdout.write(`\nReplay it:  ${replay(seed, smaller)}\n`);
}

/** Returns false if the run has enough seeds to reach every event, and has missed one. */
function checkCoverage({ missing }: Coverage, seeds: number): boolean {
  if (seeds < minRunsForCoverage) return true;
  process.stdout.write(
    `coverage events that ${seeds} seeds never reached: ${missing.join(", ") || "none"}\n`,
  );
  return missing.length === 0;
}

async function main(): Promise<number> {
  const { runs = 200, minutes, first, jobs, seed, isTraced, changes } = readArguments();
  if (seed !== undefined) return (await runOne(seed, changes, isTraced)) ? 0 : 1;
  const startMs = performance.now();
  const { events, answers, count, counts, failed } = await runSeeds({
    first,
    changes,
    ...(jobs === undefined ? {} : { jobs }),
    ...(minutes === undefined ? { runs } : { untilMs: Date.now() + minutes * 60_000 }),
  });
  const seconds = (performance.now() - startMs) / 1000;
  const coverage = new Coverage();
  coverage.add(counts);
  for (const [name, times] of Object.entries(coverage.counts)) {
    process.stdout.write(`${String(times).padStart(9)}  ${name}\n`);
  }
  process.stdout.write(
    `\n${count} seeds from ${first}, ${events} events in ${seconds.toFixed(1)} s ` +
      `(${Math.round(events / seconds)} per second), ${answers} requests answered\n`,
  );
  if (failed !== null) {
    await explain(failed, changes);
    return 1;
  }
  if (!checkCoverage(coverage, count)) return 1;
  process.stdout.write("every invariant held\n");
  return 0;
}

main().then(
  (code) => (process.exitCode = code),
  (error: unknown) => {
    const what = error instanceof Error ? (error.stack ?? error.message) : String(error);
    process.stderr.write(`sim: ${what}\n\n${usage}`);
    process.exitCode = 2;
  },
);
