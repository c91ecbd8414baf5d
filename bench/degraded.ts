/**
 * Measures the share of calls that fail while one region is degraded, in virtual time: `npm run bench -- degraded`. Updates
 * docs/internals/geography-simulation.md and its chart.
 *
 * With kinds of faults as arguments, or with `--rate N` (4 calls a second), `--replicas 3|5` or `--seed N` (1), it only prints.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { type DegradationKind, degradationKinds } from "../test/world/degradation.ts";
import { runDegraded } from "../test/world/degraded-traffic.ts";
import { docs, table, writeMeasured } from "./markdown.ts";
import { type Chart, drawCharts } from "./plot.ts";
import { plainWorker } from "./scattered/plain-object.ts";

const delaysMs = [300, 700, 1200, 2500];
const shares = [0.1, 0.3, 0.6, 0.9];

const faults: Readonly<Record<DegradationKind, readonly [title: string, degrees: number[]]>> = {
  latency: ["delay of each call, ms", delaysMs],
  flush: ["delay of each flush, ms", delaysMs],
  loss: ["share of calls that hang", shares],
  errors: ["share of calls that fail", shares],
  overloaded: ["share of calls refused as overloaded", shares],
  flapping: ["outages and pauses of so many ms", [1000, 3000, 7000, 12_000]],
};

const subjects = [
  { name: "plain object", region: "enam", worker: plainWorker },
  { name: "quorumkv, leader", region: "enam", worker: undefined },
  { name: "quorumkv, follower", region: "wnam", worker: undefined },
] as const;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rate: { type: "string", default: "4" },
    replicas: { type: "string", default: "3" },
    seed: { type: "string", default: "1" },
  },
});
const kinds = positionals.length > 0 ? (positionals as DegradationKind[]) : degradationKinds;
const [perSecond, replicas, seed] = [
  Number(values.rate),
  Number(values.replicas),
  Number(values.seed),
];
if (!kinds.every((kind) => degradationKinds.includes(kind)))
  throw new Error(`the kinds are ${degradationKinds.join(", ")}`);
if (replicas !== 3 && replicas !== 5) throw new Error("--replicas must be 3 or 5");
if (!(perSecond > 0 && seed > 0)) throw new Error("--rate and --seed must be above 0");
const traffic = {
  perSecond,
  replicas,
  seed,
  calls: Math.max(120, Math.ceil(5 * perSecond)),
} as const;

async function measure(kind: DegradationKind): Promise<Chart> {
  const [title, degrees] = faults[kind];
  const lines = [];
  for (const { name, region, worker } of subjects) {
    const percentages = [];
    for (const degree of degrees) {
      const { failedShare } = await runDegraded({
        ...traffic,
        worker,
        faults: [{ region, kind, degree }],
      });
      percentages.push(Math.round(1000 * failedShare) / 10);
    }
    lines.push({ name, values: percentages });
  }
  return { title, ticks: degrees.map(String), lines };
}

const charts: Chart[] = [];
for (const kind of kinds) charts.push(await measure(kind));
const results = table(
  ["fault", "degrees", ...subjects.map(({ name }) => `${name}, %`)],
  charts.map(({ title, ticks, lines }) =>
    [title, ticks.join(" / ")].concat(lines.map((line) => line.values.join(" / "))),
  ),
);
console.log(results);
if (process.argv.length === 2) {
  writeMeasured("internals/geography-simulation.md", results, "degraded");
  writeFileSync(join(docs, "internals/degraded.svg"), drawCharts(charts, 3));
}
