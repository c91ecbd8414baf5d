/**
 * Measures the CPU time of objects and edges, each in a process of its own:
 * `npm run bench -- deployed`. The leader's CPU time limits the throughput of a namespace. Prints
 * the medians of all rounds.
 *
 * `--rounds N` (3), `--seconds S` per load (2).
 */
import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { type Load, measure } from "../load/measure.ts";
import { nameOf } from "../loads.ts";
import { table } from "../markdown.ts";
import { median } from "../median.ts";
import { startSeparately } from "./start.ts";
import { type Times, timesOf } from "./times.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "2" },
  },
});
const rounds = Number(values.rounds);
const seconds = Number(values.seconds);

const loads = [0, 1].flatMap((gets) =>
  [1, 64, 256].map((connections): Load => ({
    connections,
    seconds,
    gets,
    valueBytes: 100,
    keys: 2000,
  })),
);

/** The goals for the times of the leader and of the plain object. */
const goals = new Map([
  ["puts, 1 connection", "≥ 0.5"],
  ["puts, 64 connections", "≥ 4"],
  ["puts, 256 connections", "≥ 4"],
  ["gets, 64 connections", "≥ 6"],
  ["gets, 256 connections", "≥ 6"],
]);

interface Rounds {
  readonly plain: Times[];
  readonly naive: Times[];
  readonly own: Times[];
}

const measured = new Map(
  loads.map((load): [string, Rounds] => [nameOf(load), { plain: [], naive: [], own: [] }]),
);

const stores = {
  plain: await startSeparately("plain"),
  naive: await startSeparately("naive"),
  own: await startSeparately("quorumkv"),
};
try {
  for (const store of Object.values(stores)) await measure(store, { ...loads[1]!, seconds: null });
  // In the first round the runtime compiles the code, so it does not count.
  for (let round = 0; round <= rounds; round++) {
    for (const load of loads) {
      const name = nameOf(load);
      const times = {
        plain: await timesOf(stores.plain, load),
        own: await timesOf(stores.own, load),
        // Shows how much of an isolated write any replication costs.
        naive: load === loads[0] ? await timesOf(stores.naive, load) : null,
      };
      const cells = Object.entries(times).map(([store, time]) =>
        `${store} ${time?.deciding.toFixed(0) ?? "-"} µs`.padEnd(16),
      );
      console.log(`${name.padEnd(24)}${cells.join("")}`);
      if (round === 0) continue;
      measured.get(name)!.plain.push(times.plain);
      measured.get(name)!.own.push(times.own);
      if (times.naive !== null) measured.get(name)!.naive.push(times.naive);
    }
  }
} finally {
  for (const store of Object.values(stores)) await store.stop();
}

const middle = (all: readonly Times[], figure: keyof Times): string =>
  all.length === 0 ? "" : median(all.map((each) => each[figure])).toFixed(0);

const rows = [...measured].map(([name, { plain, naive, own }]) => {
  const ratio = median(own.map((each, round) => plain[round]!.deciding / each.deciding)).toFixed(1);
  const naiveUs = middle(naive, "deciding") || "not measured";
  const goal = goals.get(name) ?? "none";
  console.log(`${name}: plain ÷ leader ${ratio}, goal ${goal}; naive fan-out ${naiveUs}`);
  return [
    name,
    middle(plain, "deciding"),
    middle(own, "deciding"),
    `**${ratio}**`,
    middle(own, "followers"),
    middle(own, "edge"),
  ];
});
const head = [
  "µs for each request",
  "plain object",
  "leader",
  "plain ÷ leader",
  "each follower",
  "edge",
];
const { model } = cpus()[0]!;
const conditions = `${cpus().length} cores (${model.trim()}); ${rounds === 1 ? "one round" : `medians of ${rounds} rounds`}, ${seconds} s per load`;
console.log(`\n${conditions}.\n\n${table(head, rows)}`);
