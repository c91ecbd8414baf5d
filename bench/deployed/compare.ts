/**
 * Compares the working tree with a commit, in alternating runs: `npm run bench:compare -- COMMIT`. Prints the median
 * ratios of the leader's processor time and of the throughput.
 *
 * `--rounds N` (5), `--seconds S` per load (2).
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";
import { type Load, measure } from "../load/measure.ts";
import { nameOf } from "../loads.ts";
import { table } from "../markdown.ts";
import { median } from "../median.ts";
import { type SeparateStore, startSeparately } from "./start.ts";
import { type Times, timesOf } from "./times.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: "string", default: "5" }, seconds: { type: "string", default: "2" } },
});
const [commit] = positionals;
if (commit === undefined) throw new Error("name the commit to compare with");
const seconds = Number(values.seconds);

const loads = [0, 1].flatMap((gets) =>
  [1, 64].map((connections): Load => ({ connections, seconds, gets, valueBytes: 100, keys: 2000 })),
);

const root = join(import.meta.dirname, "../..");
// The source of the commit finds the installed packages from there.
const cache = join(root, "node_modules/.cache");
mkdirSync(cache, { recursive: true });
const folder = mkdtempSync(join(cache, "compared-"));
const stores: SeparateStore[] = [];
const rounds = loads.map((): Times[][] => []);
try {
  const archive = join(folder, "source.tar");
  execFileSync("git", ["archive", "--output", archive, commit, "src", "bench"], { cwd: root });
  execFileSync("tar", ["-xf", archive], { cwd: folder });
  stores.push(await startSeparately("quorumkv"));
  stores.push(await startSeparately("quorumkv", { tree: relative(root, folder) }));
  for (const store of stores) await measure(store, { ...loads[1]!, seconds: null });
  // In the first round the runtime compiles the code, so it does not count.
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const [i, load] of loads.entries()) {
      const times: Times[] = [];
      for (const at of round % 2 === 0 ? [0, 1] : [1, 0])
        times[at] = await timesOf(stores[at]!, load);
      if (round > 0) rounds[i]!.push(times);
    }
  }
} finally {
  for (const store of stores) await store.stop();
  rmSync(folder, { recursive: true });
}

function compare(pairs: readonly Times[][], figure: keyof Times): string {
  const ratios = pairs.map(([own, other]) => own![figure] / other![figure]);
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  return `${median(ratios).toFixed(2)} (${range})`;
}

const figures = ["perSecond", "deciding", "followers", "edge"] as const;
const rows = loads.map((load, i) =>
  [nameOf(load)].concat(figures.map((figure) => compare(rounds[i]!, figure))),
);
const head = [
  `÷ ${commit}`,
  "requests a second",
  "time of the leader",
  "of a follower",
  "of the edge",
];
console.log(table(head, rows));
