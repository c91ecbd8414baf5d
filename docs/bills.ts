/** Whole monthly bills on the Workers Paid plan, from the operations that docs/internals/benchmarks.md counts. */
import {
  dollarsOf,
  gigabyteMonthDollars,
  objectPrices,
  workerPrices,
} from "../src/protocol/prices.ts";
import { read, rows } from "./figures.ts";

/** A month of an application. Reads and writes are in millions. */
export interface Month {
  readonly reads: number;
  readonly writes: number;
  readonly gigabytes: number;
}

const months: readonly Month[] = [
  { reads: 0.2, writes: 0.05, gigabytes: 0.1 },
  { reads: 5, writes: 1, gigabytes: 1 },
  { reads: 100, writes: 20, gigabytes: 20 },
];

const planDollars = 5;
const replicas = 3;

/** The share of the requests that are the first of their isolate. */
const firstRequests = 0.1;

/** The usage that the plan includes, in millions, except for the stored GB. The sources are those of the prices. */
const included = {
  requests: 10,
  cpuMs: 30,
  calls: 1,
  gigabyteSeconds: 0.4,
  rowsWritten: 50,
  gigabytes: 5,
};

/** Returns the dollars for each line of the bill. */
export function billOf({ reads, writes, gigabytes }: Month): Readonly<Record<string, number>> {
  const [get, put] = [counted("1 get"), counted("98 puts, each after eviction from memory")];
  const requests = reads + writes;
  const calls = reads * get.calls + writes * put.calls;
  const rowsWritten = reads * get.rowsWritten + writes * put.rowsWritten;
  const cpuMs = requests * (1 + firstRequests * coldStartMs());
  const counts = {
    requests: calls,
    peerRequests: calls - requests,
    rowsWritten,
    bytes: 0,
    rowsRead: 0,
    alarmsSet: 0,
    alarmsRung: 0,
    alarmsTakenBack: 0,
  };
  const usage = {
    requests,
    cpuMs,
    calls,
    rowsWritten,
    gigabyteSeconds: dollarsOf(counts).time / objectPrices.gigabyteSecond,
    gigabytes: replicas * gigabytes,
  };
  const beyond = (name: keyof typeof included): number => Math.max(0, usage[name] - included[name]);
  // Cloudflare rounds the usage of Durable Objects up to whole millions.
  const rounded = (name: keyof typeof included): number => Math.ceil(beyond(name));
  return {
    "The Workers Paid plan": planDollars,
    "Worker requests, 10 million included": beyond("requests") * workerPrices.request,
    "Worker CPU time, 30 million ms included": beyond("cpuMs") * workerPrices.cpuMs,
    "Requests to Durable Objects, 1 million included": rounded("calls") * objectPrices.request,
    "Their duration, 400,000 GB-seconds included":
      rounded("gigabyteSeconds") * objectPrices.gigabyteSecond,
    "Rows written, 50 million included": rounded("rowsWritten") * objectPrices.rowWritten,
    "Storage, 5 GB included": beyond("gigabytes") * gigabyteMonthDollars,
  };
}

/** Returns the counts of one request, from a row whose title begins with its number of requests. */
function counted(title: string): { readonly calls: number; readonly rowsWritten: number } {
  const [, calls, rowsWritten] = rows(read("docs/internals/benchmarks.md"), title)[0]!;
  const requests = Number.parseInt(title);
  return { calls: Number(calls) / requests, rowsWritten: Number(rowsWritten) / requests };
}

/** Returns the CPU time in which an isolate loads the store's modules for its first request. */
export function coldStartMs(): number {
  const [, loadMs, withGetMs] = /configures it \| ([\d.]+) \| ([\d.]+) \|/.exec(
    read("docs/reference/performance.md"),
  )!;
  return Number(withGetMs) - Number(loadMs);
}

export function formatBills(): string {
  const bills = months.map(billOf);
  const amount = (millions: number): string =>
    millions < 1 ? (millions * 1e6).toLocaleString("en") : `${millions} million`;
  const heads = months.map(
    ({ reads, writes, gigabytes }) =>
      `${amount(reads)} reads, ${amount(writes)} writes, ${gigabytes} GB`,
  );
  const sums = bills.map((bill) => Object.values(bill).reduce((sum, dollars) => sum + dollars));
  return [
    ["Dollars a month", ...heads],
    ["---", ...heads.map(() => "--:")],
    ["**Whole bill**", ...sums.map((sum) => `**${sum.toFixed(2)}**`)],
    ...Object.keys(bills[0]!).map((line) =>
      [line].concat(bills.map((bill) => bill[line]!.toFixed(2))),
    ),
  ]
    .map((cells) => `| ${cells.join(" | ")} |\n`)
    .join("");
}
