/**
 * Compares the CPU time of each operation with a plain Durable Object and with etcd, if that is on the PATH:
 * `npm run bench -- cpu`. It needs Linux and an idle machine. A run without options writes its table to docs/internals/benchmarks.md.
 *
 * `--keys N,N` the sizes of the namespace, in multiples of 1,000 (10000,300000), `--value-bytes N` (200),
 * `--only REGEXP` only the operations whose name matches, `--scale X` X times as many calls of each operation (1).
 */
import { parseArgs } from "node:util";
import { measureAll, type Times } from "./cpu/measure.ts";
import { operationsOn, pageSize } from "./cpu/operations.ts";
import { reportOf } from "./cpu/report.ts";
import { writeMeasured } from "./markdown.ts";

const { values } = parseArgs({
  options: {
    keys: { type: "string", default: "10000,300000" },
    "value-bytes": { type: "string", default: "200" },
    only: { type: "string", default: "" },
    scale: { type: "string", default: "1" },
  },
});
const sizes = values.keys.split(",").map(Number);
const [valueBytes, scale] = [Number(values["value-bytes"]), Number(values.scale)];
if (!sizes.every((keys) => keys > 0 && keys % pageSize === 0))
  throw new Error("--keys must be multiples of 1000");
if (!(valueBytes > 0 && scale > 0)) throw new Error("--value-bytes and --scale must be positive");
const only = new RegExp(values.only);

const measured = new Map<number, readonly Times[]>();
for (const keys of sizes) {
  console.log(`${keys} keys: CPU time in µs`);
  const [fill, ...others] = operationsOn(keys, valueBytes, scale);
  // The other operations need the keys of the import.
  measured.set(keys, await measureAll([fill!, ...others.filter(({ name }) => only.test(name))]));
}
const report = reportOf(measured, valueBytes);
console.log(`\n${report}`);
if (process.argv.length === 2) writeMeasured("internals/benchmarks.md", report, "cpu");
