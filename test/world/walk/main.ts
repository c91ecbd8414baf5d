/** `npm run walk`: runs walks in several processes, and prints their findings. */
import { fork } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { concernOf, gravestConcernOf, judge } from "./verdict.ts";
import type { WalkResult } from "./walk.ts";

const usage = `Usage: npm run walk -- [options]

Runs random walks over the whole service, and checks each response.

  --runs N           the number of seeds (default: 20)
  --first N          the first seed (default: a random one)
  --seed N           runs only this seed
  --jobs N           the number of processes (default: one for each core)
  --batchers on|off  whether requests go through batchers (default: on for every third seed)
  --replicas 5       gives all walks five replicas (default: about one in five)
  --mixed            lets half of the isolates and objects run the previous release
  --logs             runs only the walks of appends and followers (default: also for every fourth seed)
  --unavailable N    passes although N walks fail only for availability (default: none)
  --bail             starts no walk after a failure
  --trace            prints the requests and faults of --seed
  --calls            prints the calls to replicas as well
`;

/** A walk takes seconds. A longer one is stuck in a loop. */
const maxWalkMs = 300_000;

/** The findings that are printed for each walk. Later ones usually follow from the first. */
const maxFindings = 5;

const headlines = {
  safety: "is unsafe",
  availability: "fails only for availability",
  price: "has a needless hedge",
};

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function refuse(message: string): never {
  process.stderr.write(`${message}\n\n${usage}`);
  process.exit(2);
}

function readOptions() {
  const number = { type: "string" } as const;
  const flag = { type: "boolean", default: false } as const;
  const options = {
    runs: number,
    first: number,
    seed: number,
    jobs: number,
    batchers: { type: "string" } as const,
    replicas: number,
    unavailable: number,
    mixed: flag,
    logs: flag,
    bail: flag,
    trace: flag,
    calls: flag,
    help: flag,
  };
  try {
    return parseArgs({ options }).values;
  } catch (error) {
    return refuse((error as Error).message);
  }
}

const options = readOptions();

function numberOf(
  name: "runs" | "first" | "seed" | "jobs" | "unavailable",
  otherwise: number,
): number {
  if (options[name] === undefined) return otherwise;
  const number = Number(options[name]);
  return Number.isSafeInteger(number) && number > 0
    ? number
    : refuse(`--${name} must be a whole number above 0`);
}

if (options.help) {
  process.stdout.write(usage);
  process.exit(0);
}
const isTraced = options.trace || options.calls;
if (isTraced && options.seed === undefined) refuse("--trace and --calls need --seed");
const { batchers, replicas, mixed, logs } = options;
if (replicas !== undefined && replicas !== "5") refuse("--replicas must be 5");
if (batchers !== undefined && !["on", "off"].includes(batchers))
  refuse("--batchers must be on or off");
const first = numberOf("seed", numberOf("first", randomInt(1000, 100_000_000)));
const runs = options.seed === undefined ? numberOf("runs", 20) : 1;
const jobs = Math.min(runs, numberOf("jobs", availableParallelism()));
const maxUnavailable = numberOf("unavailable", 0);

const results: WalkResult[] = [];
const verdict = () => judge(results, maxUnavailable);
let nextSeed = first;

function report(result: WalkResult): void {
  const { seed, findings } = result;
  results.push(result);
  const concern = gravestConcernOf(findings);
  if (concern === undefined) return;
  const forced =
    (batchers ? ` --batchers ${batchers}` : "") +
    (replicas ? ` --replicas ${replicas}` : "") +
    (mixed ? " --mixed" : "") +
    (logs ? " --logs" : "");
  const shown = findings.filter((each) => concernOf(each) === concern).slice(0, maxFindings);
  const how = headlines[concern];
  print(`Seed ${seed} ${how}. Replay it: npm run walk -- --seed ${seed}${forced} --trace`);
  for (const finding of shown) print(`  ${finding}`);
  if (findings.length > shown.length) print(`  and ${findings.length - shown.length} more`);
}

/** Hands seeds to one process until none is left. A process that crashes or hangs fails its seed, and is replaced. */
async function runJob(): Promise<void> {
  const args = isTraced ? [options.calls ? "calls" : "steps"] : [];
  const child = fork(join(import.meta.dirname, "job.ts"), args);
  const crash = once(child, "exit").then(() => null);
  while (nextSeed < first + runs && !(options.bail && verdict().hasFailedForGood)) {
    const seed = nextSeed++;
    const timer = setTimeout(() => child.kill("SIGKILL"), maxWalkMs);
    child.send({ seed, batchers, replicas, mixed, logs });
    const message = await Promise.race([once(child, "message"), crash]);
    clearTimeout(timer);
    report(
      message?.[0] ?? {
        seed,
        findings: ["crash: the process has ended, or the walk has hung"],
        counts: {},
      },
    );
    if (message === null) return runJob();
  }
  child.disconnect();
  await crash;
}

print(`Seeds ${first} to ${first + runs - 1}`);
await Promise.all(Array.from({ length: jobs }, runJob));

const totals = new Map<string, number>();
for (const [name, count] of results.flatMap(({ counts }) => Object.entries(counts)))
  totals.set(name, (totals.get(name) ?? 0) + count);
for (const name of [...totals.keys()].sort())
  print(`${String(totals.get(name)).padStart(8)} ${name}`);
const { unsafe, unavailable, puts, passes } = verdict();
print(
  `Of ${puts.checked} checked puts, ${puts.hedged} have a needless hedge (limit: ${puts.maxHedged}).`,
);
print(
  `Of ${results.length} walks, ${unsafe} are unsafe, and ${unavailable} fail only for availability (limit: ${maxUnavailable}). They took ${Math.round(process.uptime())} s.`,
);
process.exitCode = passes ? 0 : 1;
