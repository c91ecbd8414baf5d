/**
 * Measures overload: `npm run bench -- overload`. Determines the peak rate with 256 clients that wait
 * for each response, then offers multiples of it regardless of responses.
 *
 * `--seconds S` per load (3), `--rounds N` (3, the median counts), `--times 2,3` multiples instead
 * of 1, 1.5, 2 and 3.
 */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { type Load, measure } from "./load/measure.ts";
import type { OpenJob, OpenMeasured } from "./load/open-job.ts";
import { filling } from "./loads.ts";
import { median } from "./median.ts";
import { startSeparateWorkers } from "./stores.ts";
import type { Subject } from "./subject.ts";

const { values } = parseArgs({
  options: {
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "3" },
    times: { type: "string" },
  },
});
const seconds = Number(values.seconds);
const rounds = Number(values.rounds);
const factors = (values.times ?? "1,1.5,2,3").split(",").map(Number);
const mixes = [
  { name: "puts", gets: 0 },
  { name: "half gets", gets: 0.5 },
];
/**
 * Large enough that the replicas are the bottleneck and not the edge, of which a deployment has
 * many.
 */
const valueBytes = 16_000;
const keys = 1000;
/** More than can be in flight while responses are in time. */
const connections = 2000;
/**
 * Above this delay of the generator (99th percentile, ms) other processes have disturbed the run,
 * and it is repeated.
 */
const punctualMs = 100;
const maxAttempts = 5;

interface Trial extends OpenMeasured {
  /** Requests per second of clients that wait for responses, measured directly before. */
  readonly peak: number;
  /** True if leader and term stayed the same. */
  readonly isSteady: boolean;
}

async function offer(subject: Subject, load: Load, rate: number): Promise<OpenMeasured> {
  const { origin, style, prefix } = subject;
  const job: OpenJob = { ...load, origin, style, prefix, connections, seconds, rate };
  const script = join(import.meta.dirname, "load/open.ts");
  const { stdout } = await promisify(execFile)(process.execPath, [script, JSON.stringify(job)]);
  return JSON.parse(stdout) as OpenMeasured;
}

async function leadership({ origin, prefix }: Subject): Promise<string> {
  const response = await fetch(`${origin}${prefix.replace(/keys\/$/, "cluster")}`);
  const { leader, term } = await response.json<{ leader: string | null; term: number }>();
  return `${leader ?? "nobody"} in term ${term}`;
}

/** Offers a multiple of the peak rate. Repeats the run if the generator could not keep its rate. */
async function attempt(subject: Subject, gets: number, factor: number): Promise<Trial> {
  const load: Load = { gets, seconds, connections: 256, valueBytes, keys };
  for (let attempts = 1; ; attempts++) {
    const before = await leadership(subject);
    const { requests, failures, seconds: took } = await measure(subject, load);
    const peak = (requests - failures) / took;
    const seen = await offer(subject, load, factor * peak);
    const isSteady = (await leadership(subject)) === before;
    if (seen.lateMs <= punctualMs && took < seconds + 1) return { ...seen, peak, isSteady };
    const late =
      seen.lateMs > punctualMs
        ? `the generator was ${seen.lateMs.toFixed(0)} ms late`
        : `measuring the peak took ${took.toFixed(1)} s instead of ${seconds}`;
    if (attempts === maxAttempts) throw new Error(`${late}, each time: leave it the machine`);
    console.log(`  once more: ${late}`);
  }
}

const ms = (value: number): string => value.toFixed(value < 10 ? 1 : 0);
const percent = (share: number): string => (100 * share).toFixed(0);
const head = [
  "offered load",
  "requests per second",
  "completed within 1 s",
  "completed within 1 s, % of the peak",
  "rejected, %",
  "completed, p50/p99 ms",
  "rejected, p50/p99 ms",
  "failed, %",
  "leader",
];

function rowOf(name: string, trials: readonly Trial[]): string[] {
  const of = (figure: (trial: Trial) => number): number => median(trials.map(figure));
  const isSteady = trials.every((trial) => trial.isSteady);
  return [
    name,
    of(({ due }) => due / seconds).toFixed(0),
    of(({ inTime }) => inTime / seconds).toFixed(0),
    percent(of(({ inTime, peak }) => inTime / seconds / peak)),
    percent(of(({ refused, due }) => refused / due)),
    `${ms(of(({ p50Ms }) => p50Ms))}/${ms(of(({ p99Ms }) => p99Ms))}`,
    `${ms(of(({ refusedP50Ms }) => refusedP50Ms))}/${ms(of(({ refusedP99Ms }) => refusedP99Ms))}`,
    percent(of(({ failed, due }) => failed / due)),
    isSteady ? "unchanged" : "CHANGED",
  ];
}

const show = (cells: readonly string[]): void =>
  console.log(cells.map((cell, i) => cell.padEnd(head[i]!.length + 2)).join(""));

const subject = await startSeparateWorkers();
try {
  await measure(subject, { ...filling(valueBytes), keys });
  show(head);
  for (const { name, gets } of mixes) {
    for (const factor of factors) {
      const trials: Trial[] = [];
      for (let round = 0; round < rounds; round++) {
        trials.push(await attempt(subject, gets, factor));
      }
      show(rowOf(`${name}, ${factor} ×`, trials));
    }
  }
} finally {
  await subject.stop();
}
