/**
 * Measures latency between regions: `npm run bench -- geography`. Runs the deployed Worker and its
 * objects in simulated time, so the machine has no influence. Updates docs/internals/geography-simulation.md and its
 * chart.
 *
 * `--network` prints the effects of packet loss and of the number of entries in flight instead, and
 * updates nothing. Neither does `--only TEXT`, which prints the sections whose function has that text in its name.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { docs, writeMeasured } from "../markdown.ts";
import { drawCharts } from "../plot.ts";
import { measureDays } from "./days.ts";
import { measureFailovers } from "./failover.ts";
import { measureCachedReads } from "./hot-reads.ts";
import { measureLosses } from "./loss.ts";
import { measureMoves } from "./moves.ts";
import { measurePauses } from "./pauses.ts";
import { describeDistances, measurePlaces } from "./places.ts";
import type { Section } from "./section.ts";
import { measureWindows } from "./windows.ts";

const { values } = parseArgs({
  options: { network: { type: "boolean", default: false }, only: { type: "string", default: "" } },
});
const questions = values.network
  ? [measureLosses, measureWindows]
  : [
      measureMoves,
      measureDays,
      measurePlaces,
      measureCachedReads,
      measurePauses,
      measureFailovers,
      describeDistances,
    ];

const chosen = questions.filter(({ name }) => name.includes(values.only));
if (chosen.length === 0)
  throw new Error(`--only must be a part of ${questions.map(({ name }) => name).join(", ")}`);

const sections: Section[] = [];
for (const question of chosen) {
  const section = await question();
  console.log(section.text);
  sections.push(section);
}
if (!values.network && values.only === "") {
  const texts = sections.map(({ text }) => text);
  const about = "Simulated. Medians in ms.";
  writeMeasured("internals/geography-simulation.md", [`${about}\n`, ...texts].join("\n"));
  const charts = sections.flatMap((section) => section.charts ?? []);
  writeFileSync(join(docs, "internals/geography.svg"), drawCharts(charts));
}
