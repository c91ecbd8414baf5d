import { readFileSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { type Mutant, mutate } from "../mutants/mutant.ts";
import { simulatorMutants as mutants } from "../mutants/mutants.ts";
import { firstFailure } from "../mutants/run-seeds.ts";
import { type Seed, searchOrder } from "../mutants/seed-search.ts";

const usage = `Usage: npm run sim:mutants -- [options]

Runs the simulator on code with known mistakes, and prints the first seed that catches each. Begins with
the seed recorded in test/mutants/seeds.json. If that one no longer catches the mutant, which any change
of the code can cause, tries its variations and other seeds. 257/3 means --seed 257 --variation 3.

A new seed counts only if the unchanged code passes it. A crash is no catch.

  --mutant NAME,…  run only these mutants
  --seeds K        the most seeds to try for each mutant (default 3000; 1 tries only the recorded seed)
  --search         ignore the recorded seed of each mutant
  --record         record the seeds found
  --jobs N         mutants at the same time (default: the number of processors)
  --help           print this text
`;

const recordFile = join(import.meta.dirname, "../mutants/seeds.json");

type Seeds = Readonly<Record<string, Seed>>;

const readRecord = (): Seeds => JSON.parse(readFileSync(recordFile, "utf8")) as Seeds;

/** The seeds that the unchanged code has passed. */
const controlled = new Set<Seed>();

/**
 * The control: runs the seeds on the unchanged code, in one process.
 *
 * @throws Error if one fails.
 */
async function control(wanted: readonly Seed[]): Promise<void> {
  const seeds = wanted.filter((seed) => !controlled.has(seed));
  const failure = seeds.length === 0 ? null : await firstFailure({ mutated: null, seeds });
  if (failure !== null)
    throw new Error(`seed ${failure.seed} fails without a mutant: ${failure.violation}`);
  for (const seed of seeds) controlled.add(seed);
}

function selectMutants(given: string | undefined): readonly Mutant[] {
  if (given === undefined) return mutants;
  return given.split(",").map((name) => {
    const mutant = mutants.find((each) => each.name === name);
    if (mutant === undefined) throw new Error(`unknown mutant ${name}`);
    return mutant;
  });
}

function wholeNumber(option: string, text: string): number {
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new Error(`--${option} must be a whole number from 1 on, not ${text}`);
}

const inParallel = (jobs: number, work: (job: number) => Promise<void>): Promise<unknown> =>
  Promise.all(Array.from({ length: jobs }, (_, job) => work(job)));

function printRow(name: string, seed: string, text: string): void {
  process.stdout.write(`${name.padEnd(44)} ${seed.padStart(10)}  ${text}\n`);
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      mutant: { type: "string" },
      seeds: { type: "string", default: "3000" },
      search: { type: "boolean", default: false },
      record: { type: "boolean", default: false },
      jobs: { type: "string", default: String(availableParallelism()) },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) {
    process.stdout.write(usage);
    return 0;
  }
  const [count, jobs] = [wholeNumber("seeds", values.seeds), wholeNumber("jobs", values.jobs)];
  const wanted = selectMutants(values.mutant);
  const recorded = readRecord();
  const firstSeedOf = ({ name }: Mutant): Seed | undefined =>
    values.search ? undefined : recorded[name];
  const found = new Map<string, Seed>();

  const hunt = async (mutant: Mutant): Promise<void> => {
    const { name } = mutant;
    const seeds = searchOrder(firstSeedOf(mutant), Object.values(recorded), count);
    const failure = await firstFailure({ mutated: mutate(mutant), seeds });
    if (failure === null) return printRow(name, "NOT CAUGHT", "");
    const { seed, violation } = failure;
    if (seed !== recorded[name]) await control([seed]);
    found.set(name, seed);
    // At once, because a whole search takes long.
    if (values.record) record(name, seed);
    const how = violation.split("\n")[0]!.slice(0, 100);
    if (seed === recorded[name]) printRow(name, `${seed} `, how);
    else printRow(name, `${seed}*`, `(run ${seeds.indexOf(seed) + 1}) ${how}`);
  };

  printRow("mutant", "seed ", "violation");
  // Seed 1 shows that the process works. `npm run sim` runs the other recorded seeds unchanged, but no variations.
  const variations = wanted.map(firstSeedOf).filter((seed) => typeof seed === "string");
  const controls = [...new Set<Seed>([1, ...variations])];
  await inParallel(jobs, (job) => control(controls.filter((_, i) => i % jobs === job)));
  // The rare mutants begin first, so that no process is left alone with a long search at the end.
  const rarity = ({ name }: Mutant): number => Number.parseInt(String(recorded[name] ?? 1e9));
  const queue = wanted.toSorted((a, b) => rarity(b) - rarity(a));
  await inParallel(jobs, async () => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const { name } = mutant;
      await hunt(mutant).catch((error: unknown) => printRow(name, "UNDECIDED", String(error)));
    }
  });

  const missed = wanted.length - found.size;
  const searched = [...found].filter(([name, seed]) => seed !== recorded[name]).length;
  process.stdout.write(`\n${wanted.length} mutants, ${missed} not caught\n`);
  if (searched > 0 && !values.record)
    process.stdout.write(`* ${searched} new seeds, for --record\n`);
  return missed === 0 ? 0 : 1;
}

/** Keeps the file sorted, and drops mutants that no longer exist. */
function record(mutant: string, seed: Seed): void {
  const seeds: Seeds = { ...readRecord(), [mutant]: seed };
  const names = mutants.map(({ name }) => name).filter((name) => seeds[name] !== undefined);
  const sorted = Object.fromEntries(names.toSorted().map((name) => [name, seeds[name]]));
  writeFileSync(recordFile, `${JSON.stringify(sorted, null, 2)}\n`);
}

main().then(
  (code) => (process.exitCode = code),
  (error: unknown) => {
    const what = error instanceof Error ? error.message : String(error);
    process.stderr.write(`sim:mutants: ${what}\n\n${usage}`);
    // Ends the processes that still run.
    process.exit(2);
  },
);
