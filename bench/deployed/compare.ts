/**
 * Compares the working tree with a commit, in alternating runs: `npm run bench -- compare COMMIT`. Prints the median
 * ratios of the leader's CPU time and of the throughput. Each round starts new processes, because the speed of identical
 * code differs by up to 9 % between processes.
 *
 * `--rounds N` (5), `--seconds S` per load (2), `--only TEXT` for the loads with that text in their name.
 */
import { execFileSync } from "node:child_process";
import { cpSync, globSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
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
  options: {
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "2" },
    only: { type: "string", default: "" },
  },
});
const [commit] = positionals;
if (commit === undefined) throw new Error("name the commit to compare with");
const seconds = Number(values.seconds);

const loadOf = (gets: number, connections: number): Load => ({
  connections,
  seconds,
  gets,
  valueBytes: 100,
  keys: 2000,
});

const comparisons = [
  ...[loadOf(0, 1), loadOf(0, 64), loadOf(1, 1), loadOf(1, 64)].map((load) => ({
    name: nameOf(load),
    store: "quorumkv" as const,
    load,
  })),
  {
    name: `${nameOf(loadOf(1, 64))}, replicas 150 ms away`,
    store: "distant" as const,
    // This load makes few requests a second, and the kernel counts CPU time in steps of 10 ms.
    load: { ...loadOf(1, 64), seconds: 4 * seconds },
  },
].filter(({ name }) => name.includes(values.only));

const root = join(import.meta.dirname, "../..");
// The source of the commit finds the installed packages from there.
const cache = join(root, "node_modules/.cache");
mkdirSync(cache, { recursive: true });
const folder = mkdtempSync(join(cache, "compared-"));
const stores: SeparateStore[] = [];
const stopStores = () => Promise.all(stores.splice(0).map((store) => store.stop()));
const rounds = new Map(comparisons.map(({ name }): [string, Times[][]] => [name, []]));
try {
  const archive = join(folder, "source.tar");
  execFileSync("git", ["archive", "--output", archive, commit, "src", "bench"], { cwd: root });
  execFileSync("tar", ["-xf", archive], { cwd: folder });
  // Older commits lack the first file. Git has no generated modules, and no measured request loads them.
  const distant = "bench/deployed/distant-replica.ts";
  for (const path of [distant, ...globSync("src/**/*.generated.ts", { cwd: root })])
    cpSync(join(root, path), join(folder, path));
  const trees = [".", relative(root, folder)];
  for (const [kind, loads] of Map.groupBy(comparisons, ({ store }) => store)) {
    for (let round = 0; round < Number(values.rounds); round++) {
      for (const tree of trees) stores.push(await startSeparately(kind, { tree }));
      const order = round % 2 === 0 ? [0, 1] : [1, 0];
      for (const at of order) await measure(stores[at]!, { ...loadOf(0, 64), seconds: null });
      // In the first run of each load the runtime compiles the code, so it does not count.
      for (const { load } of loads) for (const at of order) await measure(stores[at]!, load);
      for (const { name, load } of loads) {
        const times: Times[] = [];
        for (const at of order) times[at] = await timesOf(stores[at]!, load);
        rounds.get(name)!.push(times);
      }
      await stopStores();
    }
  }
} finally {
  await stopStores();
  rmSync(folder, { recursive: true });
}

function compare(pairs: readonly Times[][], figure: keyof Times): string {
  const ratios = pairs.map(([own, other]) => own![figure] / other![figure]);
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  return `${median(ratios).toFixed(2)} (${range})`;
}

const figures = ["perSecond", "deciding", "followers", "edge", "total"] as const;
const rows = [...rounds].map(([name, pairs]) =>
  [name].concat(figures.map((figure) => compare(pairs, figure))),
);
const head = [
  `÷ ${commit}`,
  "requests a second",
  "time of the leader",
  "of a follower",
  "of the edge",
  "of all",
];
console.log(table(head, rows));
