/**
 * Compares quorumkv with the alternatives on this machine: `npm run bench`. Each round starts all
 * stores again and applies the same loads in turn. Prints the medians of all rounds.
 *
 * `--rounds N` (3), `--seconds S` per load (3), `--only TEXT` only loads whose name contains it.
 * `--part stores` or `--part cache` measures only the comparison of
 * the stores, or only the gets from the edge cache.
 */
import { parseArgs } from "node:util";
import { measureCachedReads } from "./cached-reads.ts";
import { type Figures, measure } from "./load/measure.ts";
import { type NamedLoad, allLoads, filling } from "./loads.ts";
import { hasEtcd } from "./peers/etcd.ts";
import { reportOf } from "./report.ts";
import { type SubjectName, startSubject, subjectNames } from "./stores.ts";
import type { Subject } from "./subject.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
    part: { type: "string" },
  },
});
const { part = values.only === "" ? "all" : "stores" } = values;
if (!["all", "stores", "cache"].includes(part)) throw new Error("--part must be stores or cache");
const conditions = { rounds: Number(values.rounds), seconds: Number(values.seconds) };
const loads = allLoads(conditions.seconds).filter(({ name }) => name.includes(values.only));
const names = subjectNames.filter((name) => !name.startsWith("etcd") || hasEtcd());

const measured = new Map<SubjectName, Map<string, Figures[]>>(
  names.map((name) => [name, new Map(loads.map((load) => [load.name, []]))]),
);

function note(name: SubjectName, load: NamedLoad, figures: Figures): void {
  measured.get(name)!.get(load.name)!.push(figures);
  const { perSecond, p50Ms, p99Ms, failures } = figures;
  const cells = [load.name, name, `${perSecond.toFixed(0)}/s`, `${p50Ms.toFixed(2)} ms`];
  const line = `${cells.map((cell) => cell.padEnd(30)).join("")}p99 ${p99Ms.toFixed(2)} ms`;
  console.log(failures === 0 ? line : `${line}  ${failures} FAILED`);
}

/**
 * Applies each load to all stores in direct succession, because the speed of a shared machine
 * changes.
 */
async function measureAll(subjects: ReadonlyMap<SubjectName, Subject>): Promise<void> {
  let filledBytes = 0;
  for (const load of loads) {
    for (const [name, subject] of subjects) {
      if (load.valueBytes !== filledBytes) await measure(subject, filling(load.valueBytes));
      note(name, load, await measure(subject, load));
    }
    filledBytes = load.valueBytes;
  }
}

async function compareStores(): Promise<void> {
  for (let round = 1; round <= conditions.rounds; round++) {
    console.log(`round ${round} of ${conditions.rounds}`);
    const subjects = new Map<SubjectName, Subject>();
    try {
      for (const name of names) subjects.set(name, await startSubject(name));
      await measureAll(subjects);
    } finally {
      for (const subject of subjects.values()) await subject.stop();
    }
  }
  if (values.only === "") console.log(`\n${reportOf(measured, conditions)}`);
}

if (part !== "cache") await compareStores();
if (part !== "stores") console.log(`\n${await measureCachedReads(conditions)}`);
