/**
 * Bills traffic that arrives at random, in virtual time: `npm run bench -- bill`. It writes the monthly bill and the prices of
 * docs/reference/cost.md, and takes about fifteen minutes. `npm run bench -- bill tenants` writes only the monthly bill and the price of
 * history, in six minutes. `npm run bench -- bill ttl get --rates 1,20` only prints some lines.
 * `npm run bench -- bill devices` writes the prices of the recipe for presence. The monthly bill's row for streams comes from streams.ts.
 */
import { parseArgs } from "node:util";
import { billOf, loads } from "../test/world/bill.ts";
import { writeDeviceBill } from "./device-bill.ts";
import { table, writeMeasured } from "./markdown.ts";
import { writeTenantBill } from "./tenant-bill.ts";

type LoadName = keyof typeof loads;

const defaultRates = [0.02, 1, 5, 20, 100];
/** The manual takes its prices at the other rates from `npm run bench -- load`, which has many isolates. */
const shownRates = [0.02, 5, 20];
const shownNames: readonly LoadName[] = [
  "put",
  "ttl",
  "limit",
  "idempotent",
  "get",
  "any",
  "bounded",
  "mixed",
  "renewal",
  "poll",
];

const { values, positionals } = parseArgs({
  options: { rates: { type: "string" } },
  allowPositionals: true,
});
const isComplete = positionals.length === 0 && values.rates === undefined;
const allNames = [...Object.keys(loads), "tenants", "devices"];
const names = positionals.length > 0 ? positionals : shownNames;
const rates = values.rates?.split(",").map(Number) ?? defaultRates;
if (!names.every((name) => allNames.includes(name)) || !rates.every((rate) => rate > 0)) {
  console.error(
    `the loads are ${allNames.join(", ")}; --rates takes numbers above 0, such as 1,20`,
  );
  process.exit(2);
}

if (isComplete || positionals.includes("tenants")) await writeTenantBill();
if (isComplete || positionals.includes("devices")) await writeDeviceBill();
const loadNames = names.filter((name): name is LoadName => name in loads);
if (loadNames.length > 0) {
  const rows = await measurePrices(loadNames);
  const head = ["Requests a second", ...shownRates.map(String), "Workers KV"];
  if (isComplete) writeMeasured("reference/cost.md", table(head, rows), "prices");
}

/** Prints the counts of each load and rate. Returns a table row for each load, with the price of a million requests at `shownRates`. */
async function measurePrices(measured: readonly LoadName[]): Promise<string[][]> {
  console.log(
    "load          a second  dollars  Workers KV   calls    rows  alarms  busy ms  p50 ms",
  );
  const rows: string[][] = [];
  for (const name of measured) {
    const load = loads[name];
    const prices: number[] = [];
    for (const rate of rates) {
      const { dollars, counts, medianMs } = await billOf(load, rate, Math.max(1100, 30 * rate));
      if (shownRates.includes(rate)) prices.push(dollars);
      const calls = counts.requests + counts.alarmsRung;
      const figures = [dollars, load.workersKv, calls, counts.rows, counts.alarmsSet];
      const cells = [...figures.map(inDollars), counts.busyMs.toFixed(0), medianMs.toFixed(0)];
      console.log(
        name.padEnd(14) + [String(rate), ...cells].map((cell) => cell.padStart(9)).join(""),
      );
    }
    rows.push([load.title, ...[...prices, load.workersKv].map(inDollars)]);
  }
  return rows;
}

function inDollars(dollars: number): string {
  return Number.isNaN(dollars) ? "–" : dollars.toFixed(2);
}
