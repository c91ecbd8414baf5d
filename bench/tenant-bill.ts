/** The monthly bill of an application with many tenants. They are equally busy, so one namespace is simulated. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { messagesARequest, objectPrices, workerDollars } from "../src/protocol/prices.ts";
import { peers } from "../test/replica/prices.ts";
import { billOf, type Load, loads, secondsAMonth } from "../test/world/bill.ts";
import { docs, table, writeMeasured } from "./markdown.ts";

// The text of docs/reference/cost.md names these figures too.
const tenants = 2000;
const millions = 50;
const isolates = 300;
const secondsADay = 24 * 3600;

const perSecond = (millions * 1e6) / tenants / secondsAMonth;

/** Each request reads the flag of a tenant and counts its usage. */
const application = (tenantsOfNamespace: number): Load => ({
  ...loads.limit,
  isolates,
  warmUpSeconds: 0,
  request: (n, _, draw) => {
    const key = `${Math.floor(draw() * tenantsOfNamespace)}/usage`;
    const then = [
      { op: "get", key: `hot${n % 10}` },
      { op: "increment", key },
    ];
    return ["POST", "/txn", { body: JSON.stringify({ then }) }];
  },
});

/** Returns the price of a million requests, without the Worker's. A whole day includes an erasure. */
async function priceOf(load: Load, rate = perSecond, seconds = secondsADay): Promise<number> {
  return (await billOf(load, rate, Math.round(seconds * rate))).dollars - workerDollars;
}

/** Simulates the application, prints its bill and the price of history, and writes them to the manual. */
export async function writeTenantBill(): Promise<void> {
  const metering = application(1);
  const write = await priceOf(metering);
  const shared = await priceOf(
    { ...application(tenants), warmUpSeconds: 60 },
    tenants * perSecond,
    180,
  );
  // A tenant's object reads and counts in one call.
  const plain = peers["one Durable Object"]!.put - workerDollars;
  const bill = writeRows({
    "The Worker's requests": Array<number>(3).fill(millions * workerDollars),
    "A transaction in each request": [write, shared, plain].map((price) => millions * price),
  });
  // The history must be full, so that old values are removed too.
  const more = (await priceOf({ ...metering, history: "24h", warmUpSeconds: secondsADay })) - write;
  const history =
    `A history of 24 hours adds $${more.toFixed(2)} to a million transactions of the [application above](#a-month-with-many-tenants), ` +
    `or $${Math.round(millions * more)} to its month.\n`;
  console.log(`${bill}\n${history}`);
  writeMeasured("reference/cost.md", history, "history");
}

/** Writes the bill's row for streams, given the monthly price of one idle stream. */
export function writeTenantStreams(idleDollars: number): void {
  // The replicas of a busy namespace stay in memory, but seldom agree. So each isolate with streams sends a message and a call to all
  // three, up to twice in 7 s.
  const checks = (2 * 3 * secondsAMonth) / 7 / 1e6;
  const busyDollars = checks * (1 + 1 / messagesARequest) * objectPrices.request;
  // The WebSockets of a plain object hibernate, which costs nothing.
  writeRows({
    "An open stream for each tenant": [tenants * idleDollars, isolates * busyDollars, 0],
  });
}

/** Replaces the rows with these titles and the sum, and returns the table. The other rows stay, since another benchmark writes them. */
function writeRows(dollars: Record<string, readonly number[]>): string {
  const page = readFileSync(join(docs, "reference/cost.md"), "utf8");
  const lines = page
    .split(/<!-- \/?tenants -->/)[1]!
    .trim()
    .split("\n");
  const [head, , ...rows] = lines.slice(0, -1).map((line) => line.slice(2, -2).split(" | "));
  for (const [title, cells] of Object.entries(dollars)) {
    const row = rows.find(([first]) => first === title);
    if (row === undefined) throw new Error(`the monthly bill has no row "${title}"`);
    row.splice(1, cells.length, ...cells.map((each) => each.toFixed(0)));
  }
  const sum = (column: number): string =>
    `**${rows.reduce((total, row) => total + Number(row[column]), 0)}**`;
  const bill = table(head!, [...rows, ["**Sum**", ...[1, 2, 3].map(sum)]]);
  writeMeasured("reference/cost.md", bill, "tenants");
  return bill;
}
