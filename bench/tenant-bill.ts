/** The monthly bill of an application with a namespace for each tenant. The tenants are equally busy, so one is simulated. */
import { objectPrices, workerDollars } from "../src/protocol/prices.ts";
import { peers } from "../test/replica/prices.ts";
import {
  billOf,
  type Load,
  loads,
  secondsAMonth,
  streamDollarsAMonth,
} from "../test/world/bill.ts";
import { table, writeMeasured } from "./markdown.ts";

// The text of docs/reference/cost.md names these figures too.
const tenants = 2000;
const millions = 50;
const isolates = 300;
const secondsADay = 24 * 3600;

const perSecond = (millions * 1e6) / tenants / secondsAMonth;
const increment = JSON.stringify({ then: [{ op: "increment", key: "usage" }] });

const reads: Load = { ...loads.get, isolates };
const metering: Load = {
  ...loads.limit,
  isolates,
  warmUpSeconds: 0,
  request: () => ["POST", "/txn", { body: increment }],
};

/** Returns the price of a million requests, without the Worker's. A whole day includes an erasure. */
async function priceOf(load: Load, seconds = secondsADay): Promise<number> {
  return (await billOf(load, perSecond, Math.round(seconds * perSecond))).dollars - workerDollars;
}

/** Simulates the application, prints its bill and the prices of a stream and of history, and writes them to the manual. */
export async function writeTenantBill(): Promise<void> {
  const read = await priceOf(reads, secondsADay / 8);
  const write = await priceOf(metering);
  const stream = await streamDollarsAMonth();
  // A tenant's object reads and counts in one call. Its WebSockets hibernate, which costs nothing.
  const plainRead = peers["one Durable Object"]!.get - workerDollars;
  const items: readonly (readonly [title: string, own: number, plain: number])[] = [
    ["The Worker's requests", millions * workerDollars, millions * workerDollars],
    ["A read in each request", millions * read, millions * plainRead],
    ["An increment in each request", millions * write, millions * objectPrices.rowWritten],
    ["An open stream for each tenant", tenants * stream, 0],
  ];
  const rows = items.map(
    ([title, own, plain]) => [title, Math.round(own), Math.round(plain)] as const,
  );
  const sum = (column: 1 | 2): string =>
    `**${rows.reduce((total, row) => total + row[column], 0)}**`;
  const bill = table(
    ["Dollars a month", "quorumkv", "One Durable Object for each tenant"],
    [...rows.map((row) => row.map(String)), ["**Sum**", sum(1), sum(2)]],
  );
  // The history must be full, so that old values are removed too.
  const more = (await priceOf({ ...metering, history: "24h", warmUpSeconds: secondsADay })) - write;
  const history =
    `A history of 24 hours adds $${more.toFixed(2)} to a million increments of the [application above](#a-month-with-many-tenants), ` +
    `or $${Math.round(millions * more)} to its month.\n`;
  const streams = `**An open stream or watch costs up to $${stream.toFixed(2)} a month**, with three replicas.\n`;
  console.log(`${bill}\n${streams}${history}`);
  writeMeasured("reference/cost.md", streams, "stream");
  writeMeasured("reference/cost.md", bill, "tenants");
  writeMeasured("reference/cost.md", history, "history");
}
