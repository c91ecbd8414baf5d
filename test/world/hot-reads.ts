/** Measures reads of a Zipf distribution of keys, while a client in another region writes them. */
import type { Region } from "../../src/base/regions.ts";
import { workerDollars } from "../../src/protocol/prices.ts";
import { Random } from "../../src/raft/random.ts";
import { dollarsOf } from "./bill.ts";
import { difference, type ObjectCounts } from "./counts.ts";
import { World } from "./world.ts";
import { zipfKey } from "./zipf.ts";

export interface HotReads {
  readonly from: Region;
  readonly perSecond: number;
  /** The staleness bound; null for linearizable reads. */
  readonly bound: string | null;
  /** The isolates in `from`, among which the reads are spread at random. */
  readonly isolates?: number;
  readonly writesPerSecond?: number;
  /** True if each read asks for another key, which is missing. */
  readonly isEachKeyNew?: boolean;
  readonly warmUpSeconds: number;
  readonly seconds: number;
}

export interface HotReadResults {
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The share of reads from memory. */
  readonly hits: number;
  /** Calls and alarms for each read, and the price of a million reads, beyond those of the writes alone. */
  readonly calls: number;
  readonly alarms: number;
  readonly dollars: number;
}

const keys = 1000;
const value = "x".repeat(100);

interface Run {
  readonly counts: ObjectCounts;
  readonly reads: readonly { readonly ms: number; readonly isHit: boolean }[];
}

/** The replicas are in enam, wnam and weur. All requests arrive at random times, and writes come from wnam. */
export async function measureHotReads(load: HotReads): Promise<HotReadResults> {
  const { counts, reads } = await run(load);
  const extra = difference(counts, (await run({ ...load, perSecond: 0 })).counts);
  const times = reads.map(({ ms }) => ms).toSorted((a, b) => a - b);
  const { length } = reads;
  return {
    p50Ms: times[Math.floor(0.5 * length)]!,
    p99Ms: times[Math.floor(0.99 * length)]!,
    hits: reads.filter(({ isHit }) => isHit).length / length,
    calls: (extra.requests + extra.alarmsRung) / length,
    alarms: extra.alarmsSet / length,
    dollars: workerDollars + (dollarsOf(extra) - workerDollars) / length,
  };
}

function run(load: HotReads): Promise<Run> {
  const { from, bound, isolates = 1, writesPerSecond = 1, warmUpSeconds, seconds } = load;
  const world = new World({
    regions: ["enam", "wnam", "weur"],
    vars: { SLEEP_AFTER_MS: "1000" },
  });
  const query = bound === null ? "" : `?consistency=bounded&max_staleness=${bound}`;
  const reads: Run["reads"][number][] = [];
  const pending: Promise<unknown>[] = [];
  return world.run(async () => {
    for (let first = 0; first < keys; first += 100) {
      const puts = Array.from({ length: 100 }, (_, i) => ({
        op: "put",
        key: `k${first + i}`,
        value,
      }));
      await world.succeed("enam", "POST", "/txn", { body: JSON.stringify({ then: puts }) });
    }
    await world.pause(30_000);
    const beginMs = world.agenda.nowMs + 1000 * warmUpSeconds;
    const endMs = beginMs + 1000 * seconds;
    const repeat = async (
      rate: number,
      random: Random,
      send: (key: number) => Promise<unknown>,
    ) => {
      const draw = (): number => random.between(1, 999_999) / 1e6;
      for (let atMs = world.agenda.nowMs; (atMs -= (Math.log(draw()) * 1000) / rate) < endMs;) {
        if (atMs > world.agenda.nowMs) await world.pause(Math.ceil(atMs - world.agenda.nowMs));
        pending.push(send(zipfKey(draw())));
      }
    };
    const choice = new Random(3);
    const read = async (key: number): Promise<void> => {
      const isCounted = world.agenda.nowMs >= beginMs;
      const path = `/keys/${load.isEachKeyNew === true ? `new${pending.length}` : `k${key}`}${query}`;
      const isolate = choice.between(0, isolates - 1);
      const { status, text, ms, headers } = await world.ask(from, "GET", path, { isolate });
      if (status !== 200 && status !== 404) throw new Error(`GET ${path}: ${status} ${text}`);
      if (isCounted) reads.push({ ms, isHit: headers.get("KV-Cache") === "hit" });
    };
    // No read goes through this isolate.
    const write = (key: number): Promise<unknown> =>
      world.succeed("wnam", "PUT", `/keys/k${key}`, { body: value, isolate: isolates });
    const count = async (): Promise<ObjectCounts> => {
      await world.pause(1000 * warmUpSeconds);
      const before = world.countsSoFar();
      await world.pause(1000 * seconds);
      return difference(world.countsSoFar(), before);
    };
    const [counts] = await Promise.all([
      count(),
      repeat(writesPerSecond, new Random(1), write),
      repeat(load.perSecond, new Random(2), read),
    ]);
    await Promise.all(pending);
    return { counts, reads };
  });
}
