/** Measures imports, exports and other work on many keys: `npm run bench -- bulk`. `--help` lists the arguments. */
import { readArguments } from "./bulk/arguments.ts";
import { measureCpu } from "./bulk/cpu.ts";
import { operationsOn } from "./bulk/operations.ts";
import { tableOfCpu, tableOfWaits } from "./bulk/report.ts";
import { measureWaits } from "./bulk/waits.ts";
import { writeMeasured } from "./markdown.ts";
import { etcdVersion } from "./peers/etcd.ts";

const { parts, keys, rounds } = readArguments();

if (parts.includes("waits")) {
  const waits = await measureWaits(operationsOn(keys ?? 10_000));
  console.log(tableOfWaits(waits, ["plain", "etcd"]));
  // Fixed costs are scaled too, so figures of another size would differ.
  if (keys === null) writeMeasured("reference/performance.md", tableOfWaits(waits, []), "bulk");
}

if (parts.includes("cpu")) {
  const etcd = etcdVersion();
  console.log(etcd === null ? "Skipping etcd: it is not on the PATH.\n" : `With etcd ${etcd}.\n`);
  const operations = operationsOn(keys ?? 40_000);
  console.log(tableOfCpu(await measureCpu(operations, { rounds, hasEtcd: etcd !== null })));
}
