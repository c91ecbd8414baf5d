/**
 * Measures mirrors with a bound of 5 s in the simulation: `npm run bench -- mirrors [--only PART] [--scale FACTOR]`.
 * Writes its tables to docs/internals/benchmarks.md, and exits with 1 if a figure misses its goal.
 *
 * --only   `delay`: a change behind a failed follower. `price`: idle mirrors. `fleet`: 2,000 mirrors while a replica hangs.
 * --scale  multiplies the numbers of mirrors and isolates. The goals apply only to 1, the default.
 */
import { parseArgs } from "node:util";
import { QuorumKV } from "../src/client/index.ts";
import type { Region } from "../src/base/regions.ts";
import { workerDollars } from "../src/protocol/prices.ts";
import { type Mirror, mirror } from "../src/structures/mirror.ts";
import { countsOfAll, dollarsOf, secondsAMonth } from "../test/world/bill.ts";
import { difference } from "../test/world/counts.ts";
import { replicas } from "../test/world/in-world.ts";
import { World } from "../test/world/world.ts";
import { table, writeMeasured } from "./markdown.ts";

const { values } = parseArgs({ options: { only: { type: "string" }, scale: { type: "string" } } });
const scale = Number(values.scale ?? 1);

const boundMs = 5000;
const regions: readonly Region[] = ["weur", "enam", "wnam", "sam", "apac", "oc"];
/** By this time, each isolate has replaced its calls by position checks. */
const warmUpMs = 130_000;
const openingMs = 4000;
const openingGapMs = 13;
const faultMs = 20_000;

let isMissed = false;
function judged(text: string, isMet: boolean): string {
  if (isMet || scale !== 1) return text;
  isMissed = true;
  return `${text} MISSED`;
}

const whole = (count: number): string => Math.round(count).toLocaleString("en-US");
const seconds = (ms: number): string => (ms / 1000).toFixed(1);

function publish(name: string, head: readonly string[], rows: readonly string[][]): void {
  console.log(table(head, rows));
  writeMeasured("internals/benchmarks.md", table(head, rows), name);
}

interface Size {
  readonly mirrors: number;
  readonly isolates: number;
}

const scaled = ({ mirrors, isolates }: Size): Size => ({
  mirrors: Math.ceil(mirrors * scale),
  isolates: Math.ceil(isolates * scale),
});

interface Fleet {
  readonly world: World;
  readonly mirrors: Mirror[];
  /** The requests of all mirrors to the Worker. */
  requests: number;
}

const put = (world: World, key: string, body: string) =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body, isolate: -1 });

/**
 * Spreads the mirrors of 25 flags over the isolates, and those over six regions. Replica 3 serves the first mirror.
 *
 * @param ageMs the time for which each isolate has one mirror. The others open afterwards, which shortens the run.
 */
function withFleet<T>(
  { mirrors, isolates }: Size,
  ageMs: number,
  work: (fleet: Fleet) => Promise<T>,
): Promise<T> {
  const vars = { SLEEP_AFTER_MS: "1000" };
  const world = new World({ regions: replicas, vars, orphansSockets: true });
  // The world replaces only `Date`, and a mirror also reads this clock.
  performance.now = () => world.agenda.nowMs;
  return world.run(async () => {
    for (let n = 0; n < 25; n++, await world.pause(5000)) await put(world, `flags/${n}`, "on");
    const fleet: Fleet = { world, mirrors: [], requests: 0 };
    const opening: Promise<Mirror>[] = [];
    for (let n = 0; n < mirrors; n++) {
      opening.push(open(fleet, n % isolates));
      // Isolates that begin together would send their reads in bursts.
      await world.pause(n < isolates ? Math.floor(openingMs / isolates) : openingGapMs);
      if (n === isolates - 1) await world.pause(ageMs);
    }
    fleet.mirrors.push(...(await Promise.all(opening)));
    await world.pause(boundMs);
    const result = await work(fleet);
    for (const each of fleet.mirrors) each.close();
    return result;
  });
}

function open(fleet: Fleet, isolate: number): Promise<Mirror> {
  const binding = fleet.world.binding(regions[isolate % regions.length]!, { isolate });
  const fetch = (url: string, init?: RequestInit): Promise<Response> => {
    fleet.requests++;
    return binding.fetch(url, init);
  };
  const kv = new QuorumKV({ fetch }, { namespace: "shop", warn() {} });
  return mirror(kv, { prefix: "flags/", maxStaleness: `${boundMs}ms`, staleIfError: "1h" });
}

/** Writes a flag, and returns the time from the acknowledgement until all mirrors have it. */
async function timeOfChange({ world, mirrors }: Fleet): Promise<number> {
  await put(world, "flags/0", "off");
  const startMs = Date.now();
  while (mirrors.some((each) => each.get("flags/0") !== "off") && Date.now() - startMs < 60_000)
    await world.pause(50);
  return Date.now() - startMs;
}

const hang = (world: World): void => world.strike("3", "silent");

const faults: Record<string, (world: World) => void> = {
  hangs: hang,
  crashes: (world) => world.strike("3", "dead"),
  "is cut off from both peers": (world) => ["1", "2"].forEach((id) => world.cut("3", id)),
  "is reset, and leaves its sockets open": (world) => world.restart("3"),
};

async function writeDelays(): Promise<void> {
  // The faults fall on all phases of the proofs, in a new stream and in an old one.
  const phases = Math.ceil(8 * scale);
  const agesMs = [0, warmUpMs].flatMap((ms) =>
    Array.from({ length: phases }, (_, i) => ms + 170 * i),
  );
  const rows: string[][] = [];
  for (const [fault, cause] of Object.entries(faults)) {
    const times: number[] = [];
    for (const ageMs of agesMs) {
      const time = await withFleet({ mirrors: 1, isolates: 1 }, ageMs, (fleet) => {
        cause(fleet.world);
        return timeOfChange(fleet);
      });
      times.push(time);
    }
    const [meanMs, maxMs] = [times.reduce((a, b) => a + b) / times.length, Math.max(...times)];
    rows.push([fault, seconds(meanMs), judged(seconds(maxMs), maxMs <= 3000)]);
  }
  publish("mirror-delay", ["The mirror's follower", "Mean, s", "Longest, s"], rows);
}

/** The goal is in dollars a month. Larger fleets need less time for a steady figure. */
const pricedFleets = [
  { mirrors: 1, isolates: 1, billedMs: 600_000, goal: 0.05 },
  { mirrors: 100, isolates: 30, billedMs: 60_000, goal: 2 },
  { mirrors: 2990, isolates: 300, billedMs: 30_000, goal: 15 },
] as const;

async function writePrices(): Promise<void> {
  const rows: string[][] = [];
  for (const { billedMs, goal, ...full } of pricedFleets) {
    const size = scaled(full);
    const cells = await withFleet(size, warmUpMs, async (fleet) => {
      const [before, requests] = [countsOfAll(fleet.world), fleet.requests];
      await fleet.world.pause(billedMs);
      const counts = difference(countsOfAll(fleet.world), before);
      if (counts.alarmsRung > 0) throw new Error("idle mirrors keep their namespace awake");
      // `dollarsOf` includes one request to the Worker.
      const millionths = dollarsOf(counts) + (fleet.requests - requests - 1) * workerDollars;
      const dollars = (millionths * secondsAMonth) / (billedMs / 1000) / 1e6;
      const rates = [counts.messages, counts.requests].map((n) =>
        ((1000 * n) / billedMs).toFixed(1),
      );
      return [...rates, judged(dollars.toFixed(dollars < 1 ? 3 : 2), dollars <= goal)];
    });
    rows.push([whole(size.mirrors), whole(size.isolates), ...cells]);
  }
  const head = [
    "Idle mirrors",
    "Isolates",
    "Messages a second",
    "Calls a second",
    "Dollars a month",
  ];
  publish("mirror-price", head, rows);
}

async function writeFleet(): Promise<void> {
  const size = scaled({ mirrors: 2000, isolates: 300 });
  const { rows, changeMs } = await withFleet(size, warmUpMs, async (fleet) => {
    const { world, mirrors } = fleet;
    hang(world);
    const change = timeOfChange(fleet);
    const periods: string[][] = [];
    for (const period of ["first", "next"]) {
      const [before, requests] = [countsOfAll(world), fleet.requests];
      const late = new Set<Mirror>();
      for (let ms = 0; ms < faultMs; ms += 250, await world.pause(250))
        for (const each of mirrors) if (each.ageMs > boundMs) late.add(each);
      const calls = (1000 * difference(countsOfAll(world), before).requests) / faultMs;
      periods.push([
        `the ${period} ${faultMs / 1000} s`,
        judged(whole(calls), calls < 500),
        whole((1000 * (fleet.requests - requests)) / faultMs),
        whole(late.size),
      ]);
    }
    return { rows: periods, changeMs: await change };
  });
  const head = ["Calls to objects a second", "Requests a second", "Mirrors beyond their bound"];
  publish("mirror-fleet", [`${whole(size.mirrors)} mirrors`, ...head], rows);
  console.log(`All mirrors had the change after ${seconds(changeMs)} s.`);
}

const parts = { delay: writeDelays, price: writePrices, fleet: writeFleet };
if (values.only !== undefined && !Object.hasOwn(parts, values.only))
  throw new Error(`--only must be one of ${Object.keys(parts).join(", ")}`);
for (const [name, write] of Object.entries(parts))
  if ((values.only ?? name) === name) await write();
process.exitCode = isMissed ? 1 : 0;
