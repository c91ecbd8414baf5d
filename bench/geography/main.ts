/**
 * Measures latency between regions: `npm run bench -- geography`. Runs the deployed Worker and its
 * objects in simulated time, so the machine has no influence. Prints all sections, and writes
 * `Latencies` and `Failovers` to docs/reference/performance.md. `--help` lists the arguments.
 */
import { parseArgs } from "node:util";
import { writeMeasured } from "../markdown.ts";
import { measureDays } from "./days.ts";
import { measureFailovers, measureShortTimers } from "./failover.ts";
import { measureCachedReads } from "./hot-reads.ts";
import { measureLosses } from "./loss.ts";
import { measureLatencies, measureMoves } from "./moves.ts";
import { measurePauses } from "./pauses.ts";
import { describeDistances, measurePlaces } from "./places.ts";
import { measureWindows } from "./windows.ts";

const usage = `Usage: npm run bench -- geography [--only NAME] [--network]

  --only NAME  runs one section
  --network    prints the effects of packet loss (Losses) and of the number of entries in flight (Windows) instead

Sections:
  Latencies    a new namespace with REGIONS="auto", by the region of its clients; updates the manual
  Failovers    the time without writes after a failure of the leader; updates the manual
  ShortTimers  the failovers with all timers halved
  Moves        latencies before and after the steps of "quorumkv cluster optimize"
  Days         the clients move to another continent, with automatic placement
  Places       six placements of the replicas
  CachedReads  reads at the consistency level "bounded", from each region and at several rates
  Pauses       a put to a sleeping namespace
  Distances    the assumed round trips between all regions`;

const { values } = parseArgs({
  options: {
    network: { type: "boolean", default: false },
    only: { type: "string", default: "" },
    help: { type: "boolean" },
  },
});
if (values.help) {
  console.log(usage);
  process.exit();
}

const questions = values.network
  ? [measureLosses, measureWindows]
  : [
      measureLatencies,
      measureFailovers,
      measureShortTimers,
      measureMoves,
      measureDays,
      measurePlaces,
      measureCachedReads,
      measurePauses,
      describeDistances,
    ];

const chosen = questions.filter(({ name }) => name.includes(values.only));
if (chosen.length === 0)
  throw new Error(`--only must be a part of ${questions.map(({ name }) => name).join(", ")}`);

const markers = new Map<unknown, string>([
  [measureLatencies, "latencies"],
  [measureFailovers, "failovers"],
]);
for (const question of chosen) {
  const section = await question();
  console.log(section);
  const marker = markers.get(question);
  if (marker !== undefined) writeMeasured("reference/performance.md", section, marker);
}
