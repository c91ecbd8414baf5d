/**
 * Bills traffic that arrives at random, in virtual time: `npm run bench -- bill`. It writes the prices and the chart of
 * docs/reference/cost.md, and takes about seven minutes. `npm run bench -- bill ttl get --rates 1,20` only prints some lines.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { billOf, loads } from "../test/world/bill.ts";
import { docs, table, writeMeasured } from "./markdown.ts";
import { drawCharts } from "./plot.ts";

type LoadName = keyof typeof loads;

const allRates = [0.02, 0.2, 1, 3, 5, 8, 20, 100];
const secondsAMonth = 30 * 24 * 3600;

const { values, positionals } = parseArgs({
  options: { rates: { type: "string" } },
  allowPositionals: true,
});
const allNames = Object.keys(loads) as LoadName[];
const names = positionals.length > 0 ? (positionals as LoadName[]) : allNames;
const rates = values.rates?.split(",").map(Number) ?? allRates;
if (!names.every((name) => allNames.includes(name)) || !rates.every((rate) => rate > 0)) {
  console.error(
    `the loads are ${allNames.join(", ")}; --rates takes numbers above 0, such as 1,20`,
  );
  process.exit(2);
}

/** The price of a million requests of each load, by rate. */
const prices = new Map<LoadName, number[]>();
console.log("load          a second  dollars  Workers KV   calls    rows  alarms  busy ms  p50 ms");
for (const name of names) {
  prices.set(name, []);
  for (const rate of rates) {
    const { dollars, counts, medianMs } = await billOf(
      loads[name],
      rate,
      Math.max(1100, 30 * rate),
    );
    prices.get(name)!.push(dollars);
    const calls = counts.requests + counts.alarmsRung;
    const figures = [dollars, loads[name].workersKv, calls, counts.rows, counts.alarmsSet];
    const cells = [...figures.map(inDollars), counts.busyMs.toFixed(0), medianMs.toFixed(0)];
    console.log(
      name.padEnd(14) + [String(rate), ...cells].map((cell) => cell.padStart(9)).join(""),
    );
  }
}
if (positionals.length === 0 && values.rates === undefined) writeDocs();

function inDollars(dollars: number): string {
  return dollars.toFixed(2);
}

function rowOf(title: string, dollars: readonly number[]): string[] {
  return [title, ...dollars.map(inDollars)];
}

function writeDocs(): void {
  const rows = names.map((name) =>
    rowOf(loads[name].title, [...prices.get(name)!, loads[name].workersKv]),
  );
  const head = ["Requests a second", ...rates.map(String), "Workers KV"];
  writeMeasured("reference/cost.md", table(head, rows), "prices");
  writeMeasured("reference/cost.md", applicationTable(), "application");
  const chart = (title: string, shown: readonly LoadName[]) => ({
    title: `${title}: $ a million, by requests a second`,
    ticks: rates.map(String),
    lines: [
      { name: "Workers KV", values: rates.map(() => loads[shown[0]!].workersKv) },
      ...shown.map((name) => ({ name: labelOf(name), values: prices.get(name)! })),
    ],
  });
  const charts = [
    chart("Writes", ["put", "ttl", "limit", "idempotent"]),
    chart("Gets", ["get", "any", "bounded"]),
    chart("Sessions", ["mixed", "mixed-any"]),
  ];
  writeFileSync(join(docs, "reference/cost.svg"), drawCharts(charts));
}

function labelOf(name: LoadName): string {
  if (name === "mixed") return "1 put, 10 gets";
  return name === "mixed-any" ? "with gets at level any" : loads[name].title.replaceAll("`", "");
}

/** The monthly bill of an application with one namespace for its sessions, and one for its rate limit. */
function applicationTable(): string {
  const rows = [0.02, 1, 20].map((rate) => {
    const millions = (rate * secondsAMonth) / 1e6;
    const [sessions, limit] = (["mixed", "limit"] as const).map(
      (name) => millions * prices.get(name)![rates.indexOf(rate)]!,
    ) as [number, number];
    const workersKv = millions * (loads.mixed.workersKv + loads.limit.workersKv);
    const requests = `${rate} a second, ${millions.toPrecision(2)} million a month`;
    return rowOf(requests, [sessions, limit, sessions + limit, workersKv]);
  });
  return table(
    ["Requests of the application", "sessions", "rate limit", "sum", "Workers KV"],
    rows,
  );
}
