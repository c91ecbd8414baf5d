/**
 * Measures latency between regions: `npm run bench -- geography`. Runs the deployed Worker and its
 * objects in simulated time, so the machine has no influence. Prints all sections, and writes some of them to
 * docs/internals/geography-simulation.md.
 *
 * `--network` prints the effects of packet loss and of the number of entries in flight instead, and
 * updates nothing. Neither does `--only TEXT`, which prints the sections whose function has that text in its name.
 */
import { parseArgs } from "node:util";
import { writeMeasured } from "../markdown.ts";
import { measureDays } from "./days.ts";
import { measureFailovers } from "./failover.ts";
import { measureCachedReads } from "./hot-reads.ts";
import { measureLosses } from "./loss.ts";
import { measureMoves } from "./moves.ts";
import { measurePauses } from "./pauses.ts";
import { describeDistances, measurePlaces } from "./places.ts";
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

const published = new Set<unknown>([measureMoves, measureFailovers, describeDistances]);
const sections = ["Simulated. Medians in ms.\n"];
for (const question of chosen) {
  const section = await question();
  console.log(section);
  if (published.has(question)) sections.push(section);
}
if (!values.network && values.only === "")
  writeMeasured("internals/geography-simulation.md", sections.join("\n"));
