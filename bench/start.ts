/**
 * Measures the CPU time of cold starts on workerd, for projects as wrangler bundles them. It needs Linux, and uses the
 * package in dist, so run `npm run build` first.
 * `npm run bench -- start [rounds] [folder of another built checkout, to compare]`. A run without arguments writes its
 * table to docs/reference/performance.md.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { writeMeasured } from "./markdown.ts";
import { measure, prepare, type Times, withoutBaseline } from "./start/measure.ts";
import { describeRatios, describeTimes } from "./start/report.ts";
import { emptyWorker, peers, subjectsOfCheckout } from "./start/subjects.ts";

const given = process.argv.slice(2);
const rounds = Number(given[0] ?? 9);
const otherCheckout = given[1];
if (!Number.isInteger(rounds) || rounds < 1 || given.length > 2) {
  console.error("Usage: npm run bench -- start [ROUNDS] [FOLDER OF ANOTHER BUILT CHECKOUT]");
  process.exit(2);
}

const folder = mkdtempSync(join(tmpdir(), "quorumkv-start-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const own = await subjectsOfCheckout("quorumkv", join(import.meta.dirname, ".."), folder);
const others =
  otherCheckout === undefined
    ? []
    : await subjectsOfCheckout("other checkout", resolve(otherCheckout), folder);
const [baseline, prepared] = await Promise.all([
  prepare(emptyWorker, folder),
  Promise.all([...peers, ...own, ...others].map((subject) => prepare(subject, folder))),
]);

const results = prepared.map(({ name }) => ({ name, rounds: [] as Times[] }));
for (let round = 1; round <= rounds; round++) {
  console.log(`round ${round} of ${rounds}`);
  const empty = await measure(baseline);
  for (const [i, each] of prepared.entries()) {
    results[i]!.rounds.push(withoutBaseline(await measure(each), empty));
  }
}

const measured = describeTimes(results);
console.log(`\n${measured}`);
if (others.length > 0) {
  const compared = results.slice(peers.length);
  console.log(describeRatios(compared.slice(0, own.length), compared.slice(own.length)));
}
if (given.length === 0) writeMeasured("reference/performance.md", measured, "start");
