/**
 * Compares calls that need many requests with their floors, in virtual time from 100 ms away:
 * `npm run bench -- floors [PATTERN] [--scale N] [--binding]`. A floor is the time of the reads and commits that must follow each other.
 *
 * PATTERN is a regular expression that selects rows, and `--scale` multiplies their sizes. With `--binding`, all requests share
 * the six connections of one Worker request. Without arguments, it writes its table to docs/internals/benchmarks.md.
 */
import { parseArgs } from "node:util";
import { QuorumKV } from "../src/client/index.ts";
import { connectToStore } from "./bulk/clients.ts";
import { client, distantWorld } from "./bulk/waits.ts";
import { type Operation, operations } from "./floors/operations.ts";
import { table, writeMeasured } from "./markdown.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { scale: { type: "string", default: "1" }, binding: { type: "boolean" } },
});
const scale = Number(values.scale);
const selected = operations.filter(({ name }) => new RegExp(positionals[0] ?? "").test(name));
if (!(scale > 0)) throw new Error("--scale must be a positive number");
if (selected.length === 0) throw new Error(`no row matches "${positionals[0]}"`);

function measure({ name, size, prepare, run, floor, mergeGets = true }: Operation, row: number) {
  const [world, count] = [distantWorld(), Math.ceil(size * scale)];
  // Clients with the same URL share their retry budget.
  const url = `https://row-${row}.example`;
  const direct = (address: string, init?: RequestInit) =>
    world.fetch(client, "", address.slice(url.length), init);
  const send = values.binding ? world.binding(client).fetch : direct;
  let requests = 0;
  const fetch: typeof direct = (address, init) => (requests++, send(address, init));
  const msOf = async (work: () => Promise<unknown>): Promise<number> => {
    const startMs = world.agenda.nowMs;
    await work();
    return world.agenda.nowMs - startMs;
  };
  return world.run(async () => {
    performance.now = () => world.agenda.nowMs;
    const options = { namespace: "bench", mergeGets, warn() {} };
    const kv = values.binding
      ? new QuorumKV({ fetch }, options)
      : new QuorumKV(url, { ...options, fetch });
    const { cli } = await connectToStore(url, fetch);
    await prepare?.(await connectToStore(url, direct), count);
    await world.pause(500);
    const commitMs = await msOf(() => kv.put("a", "1"));
    await world.pause(500);
    const readMs = await msOf(() => kv.get("a"));
    const { reads = 0, commits = 0 } = floor(count);
    const floorMs = reads * readMs + commits * commitMs;
    requests = 0;
    const ms = await msOf(() => run({ kv, cli }, count));
    const figures = [ms / 1000, floorMs / 1000].map((seconds) => seconds.toFixed(2));
    return [name, count.toLocaleString("en"), `${requests}`, ...figures, (ms / floorMs).toFixed(1)];
  });
}

const rows: string[][] = [];
for (const [row, operation] of selected.entries()) {
  const failed = (error: Error): string[] => {
    process.exitCode = 1;
    return [operation.name, `failed: ${error.message}`];
  };
  rows.push(await measure(operation, row).catch(failed));
}
const measured = table(["Operation", "Size", "Requests", "Seconds", "Floor", "÷ floor"], rows);
console.log(measured);
if (process.argv.length === 2 && !process.exitCode)
  writeMeasured("internals/benchmarks.md", measured, "floors");
