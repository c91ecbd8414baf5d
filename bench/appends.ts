/**
 * Compares appends with puts from three regions, in virtual time and with the CPU limits of objects: `npm run bench -- appends [RATE…]`.
 * Without rates, it writes its table to docs/internals/benchmarks.md.
 *
 * It fails unless each append succeeds with one request, at most 1.1 times the latency of a put, and no more written rows.
 */
import { QuorumKV } from "../src/client/index.ts";
import { replicas } from "../test/world/in-world.ts";
import { World } from "../test/world/world.ts";
import { table, writeMeasured } from "./markdown.ts";

type Write = (kv: QuorumKV, i: number) => Promise<unknown>;

const value = "x".repeat(200);
const append: Write = (kv) => kv.append("log/", value);
const put: Write = (kv, i) => kv.put(`log/${String(i).padStart(16, "0")}`, value);

function measure(write: Write, rate: number) {
  const total = Math.max(1200, 6 * rate);
  const world = new World({ regions: replicas, capacity: {}, vars: { OPEN_STORE: "on" } });
  return world.run(async () => {
    let requests = 0;
    const clients = replicas.map((from) => {
      const fetch = (url: string, init?: RequestInit): Promise<Response> => {
        requests++;
        return world.binding(from).fetch(url, init);
      };
      return new QuorumKV({ fetch }, { namespace: "shop", timeout: "5s", warn() {} });
    });
    for (const kv of clients) await kv.put("a", "");
    await world.pause(500);
    requests = 0;
    const times: number[] = [];
    const send = async (i: number): Promise<void> => {
      await world.pause((i * 1000) / rate);
      const startMs = Date.now();
      await write(clients[i % clients.length]!, i);
      times.push(Date.now() - startMs);
    };
    const { rows } = await world.count(() =>
      Promise.allSettled(Array.from({ length: total }, (_, i) => send(i))),
    );
    times.sort((a, b) => a - b);
    const at = (share: number): number => times[Math.floor(share * (times.length - 1))]!;
    const figures = { medianMs: at(0.5), p99Ms: at(0.99), requests: requests / total };
    const stored = await clients[0]!.count({ prefix: "log/" });
    return { ...figures, failed: total - Math.min(stored, times.length), rows: rows / total };
  });
}

const given = process.argv.slice(2).map(Number);
const lines: string[][] = [];
for (const rate of given.length > 0 ? given : [10, 100, 1000]) {
  const [appends, puts] = [await measure(append, rate), await measure(put, rate)];
  const both = (name: keyof typeof puts, digits = 0): string =>
    `${appends[name].toFixed(digits)} / ${puts[name].toFixed(digits)}`;
  const cells = [both("failed"), both("requests", 2), both("medianMs"), both("p99Ms")];
  lines.push([rate.toLocaleString("en-US"), ...cells, both("rows", 2)]);
  const isSlower = appends.medianMs > 1.1 * puts.medianMs || appends.p99Ms > 1.1 * puts.p99Ms;
  const hasMoreRows = Number(appends.rows.toFixed(2)) > Number(puts.rows.toFixed(2));
  if (appends.failed > 0 || appends.requests > 1 || isSlower || hasMoreRows) {
    console.error(`At ${rate} a second, appends fail or cost more than puts.`);
    process.exitCode = 1;
  }
}
const measured = table(
  [
    "Writes a second",
    "Failed",
    "Requests for each",
    "Median, ms",
    "p99, ms",
    "Rows written for each",
  ],
  lines,
);
console.log(measured);
if (given.length === 0) writeMeasured("internals/benchmarks.md", measured, "appends");
