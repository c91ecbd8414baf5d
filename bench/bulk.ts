/**
 * Simulates how long imports, exports and other work on a million keys take from 100 ms away: `npm run bench -- bulk`.
 * It writes its table to docs/reference/performance.md.
 *
 * `--keys N` the number of simulated keys, with a quarter as many records (10000). With this option, the manual is not changed.
 */
import { parseArgs } from "node:util";
import { operationsOn } from "./bulk/operations.ts";
import { tableOfWaits } from "./bulk/report.ts";
import { measureWaits } from "./bulk/waits.ts";
import { writeMeasured } from "./markdown.ts";

const { keys } = parseArgs({ options: { keys: { type: "string" } } }).values;
if (keys !== undefined && !/^[1-9]\d*$/.test(keys))
  throw new Error("--keys must be a positive integer");

const waits = await measureWaits(operationsOn(Number(keys ?? 10_000)));
console.log(tableOfWaits(waits, ["plain", "etcd"]));
// Fixed costs are scaled too, so figures of another size would differ.
if (keys === undefined) writeMeasured("reference/performance.md", tableOfWaits(waits, []), "bulk");
