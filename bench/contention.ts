/**
 * Lets many clients change one key, in virtual time: `npm run bench -- contention [PART…] [--seeds 2] [--calls 100]`.
 * The parts are `rates`, `combiner`, `operations` and `bookings`. Unless an option changes their size, `rates` writes its first table
 * to docs/guides/choose-a-write.md, and `combiner` and `bookings` write theirs to docs/internals/benchmarks.md.
 */
import { parseArgs } from "node:util";
import type { World } from "../test/world/world.ts";
import { bookingWays } from "./contention/bookings.ts";
import {
  type Operation,
  operations,
  type Sample,
  sampleOperation,
} from "./contention/operations.ts";
import {
  type Call,
  isOutage,
  isServed,
  type Measured,
  type Phase,
  runPhases,
} from "./contention/traffic.ts";
import { type Way, ways } from "./contention/ways.ts";
import { shownRegions } from "./contention/world.ts";
import { table, writeMeasured } from "./markdown.ts";
import { median } from "./median.ts";

// Each conflict creates an error, whose stack would take much of the CPU time.
Error.stackTraceLimit = 0;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: "string" }, calls: { type: "string" } },
});
const seeds = Array.from({ length: Number(values.seeds ?? 2) }, (_, i) => i + 1);
const callsOfSeed = Number(values.calls ?? 100);

function report(
  name: string,
  head: string[],
  rows: string[][],
  page = "internals/benchmarks.md",
): void {
  console.log(table(head, rows));
  if (Object.keys(values).length === 0)
    writeMeasured(page, table(head, rows), `contention-${name}`);
}

/** A simulation replaces the globals, so only one can run at a time. */
async function inTurn<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const item of items) results.push(await run(item));
  return results;
}

/** Returns the calls of all seeds, by phase. */
async function measure(way: Way, perSecond: number, ...phases: Phase[]): Promise<Measured[]> {
  const runs = await inTurn(seeds, (seed) => runPhases(way, perSecond, phases, seed));
  return phases.map((_, i) => ({
    calls: runs.flatMap((run) => run[i]!.calls),
    price: runs.reduce((sum, run) => sum + run[i]!.price, 0),
  }));
}

function percent<Item>(all: readonly Item[], is: (item: Item) => boolean): string {
  const share = (100 * all.filter(is).length) / all.length;
  // 100 % means all.
  return all.length === 0 ? "–" : `${share > 99 ? Math.floor(share) : Math.round(share)} %`;
}

function medianMs(all: readonly Pick<Call, "ms">[]): string {
  const ms = median(all.map((each) => each.ms));
  return Number.isFinite(ms) ? ms.toFixed(0) : "–";
}

const served = ({ calls }: Pick<Measured, "calls">): string => percent(calls, isServed);
const dollars = ({ calls, price }: Measured): string =>
  (price / calls.filter(isServed).length).toFixed(2);
const byRegion = ({ calls }: Measured, show: (some: Call[]) => string): string =>
  shownRegions.map((region) => show(calls.filter((call) => call.region === region))).join(" / ");

async function measureRates(): Promise<void> {
  const rates = [1, 2, 5, 10, 100];
  const shares: string[][] = [];
  const details: string[][] = [];
  for (const way of Object.values(ways)) {
    const all = (
      await inTurn(rates, (rate) => measure(way, rate, { seconds: callsOfSeed / rate }))
    ).flat();
    const at = (rate: number): Measured => all[rates.indexOf(rate)]!;
    shares.push([way.title, ...all.map(served)]);
    details.push([
      way.title,
      byRegion(at(1), medianMs),
      ...[2, 10].map((rate) => byRegion(at(rate), (calls) => served({ calls }))),
      percent(at(10).calls, isOutage),
      [1, 10, 100].map(at).map(dollars).join(" / "),
    ]);
  }
  report(
    "rates",
    ["Calls a second on one key", ...rates.map(String)],
    shares,
    "guides/choose-a-write.md",
  );
  const head = [
    "Median ms at 1 a second",
    "Served at 2",
    "Served at 10",
    "Reported as an outage at 10",
    "Dollars at 1 / 10 / 100",
  ];
  console.log(table(["", ...head], details));
}

const faults: Record<string, (world: World) => unknown> = {
  dead: (world) => world.strikeRegion("enam", "dead"),
  hanging: (world) => world.strikeRegion("enam", "silent"),
  "500 ms slower": (world) => world.degrade({ region: "enam", kind: "latency", degree: 500 }),
};

async function measureCombiner(): Promise<void> {
  const rows: string[][] = [];
  async function compare(
    perSecond: number,
    ...phases: (Phase & { readonly title: string })[]
  ): Promise<void> {
    const own = await measure(ways.combiner, perSecond, ...phases);
    const plain = await measure(ways.plain, perSecond, ...phases);
    for (const [i, { title }] of phases.entries()) {
      const cells = (each: Measured): string[] => [served(each), medianMs(each.calls)];
      rows.push([title, ...cells(own[i]!), dollars(own[i]!), ...cells(plain[i]!)]);
    }
  }
  await compare(1 / 120, { title: "one call in two minutes, with cold starts", seconds: 2400 });
  for (const rate of [100, 400, 800])
    await compare(rate, { title: `${rate} a second`, seconds: 4 });
  for (const [name, begin] of Object.entries(faults)) {
    await compare(
      100,
      { title: `${name}: the first 3 s`, seconds: 3, begin },
      { title: `${name}: the next 5 s`, seconds: 5 },
      { title: `${name}: the 5 s after its recovery`, seconds: 5, begin: (world) => world.heal() },
    );
  }
  report(
    "combiner",
    ["", "Served", "Median ms", "Dollars", "Plain object: served", "Plain object: median ms"],
    rows,
  );
}

const sampleByRegion = (operation: Operation): Promise<Sample[][]> =>
  inTurn(shownRegions, async (region) =>
    (await inTurn(seeds, (seed) => sampleOperation(operation, region, seed))).flat(),
  );

const medianRequests = (samples: readonly Sample[]): string =>
  String(median(samples.map(({ requests }) => requests)));

async function measureOperations(): Promise<void> {
  const rows = await inTurn(operations, async (operation) => {
    const samples = await sampleByRegion(operation);
    return [
      operation.title,
      medianRequests(samples.flat()),
      samples.map(medianMs).join(" / "),
      percent(samples.flat(), ({ ms }) => ms === Infinity),
    ];
  });
  console.log(table(["Operation", "Store requests", "Median ms", "Failed"], rows));
}

async function measureBookings(): Promise<void> {
  const rates = [10, 50];
  const rows = await inTurn(bookingWays, async (way) => {
    const loads = await inTurn(rates, (rate) =>
      measure(way, rate, { seconds: callsOfSeed / rate }),
    );
    const samples = await sampleByRegion(way);
    return [
      way.title,
      ...loads.flat().map(served),
      samples.map(medianMs).join(" / "),
      medianRequests(samples.flat()),
    ];
  });
  const shares = rates.map((rate) => `Served at ${rate} a second`);
  report(
    "bookings",
    ["", ...shares, "One booking: median ms", "One booking: store requests"],
    rows,
  );
}

const parts = new Map([
  ["rates", measureRates],
  ["combiner", measureCombiner],
  ["operations", measureOperations],
  ["bookings", measureBookings],
]);
for (const name of positionals.length > 0 ? positionals : parts.keys()) {
  const part = parts.get(name);
  if (part === undefined) throw new Error(`the parts are ${[...parts.keys()].join(", ")}`);
  await part();
}
