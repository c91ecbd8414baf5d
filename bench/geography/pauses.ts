import type { Region } from "../../src/base/regions.ts";
import { medianOf, timeBusyPuts } from "../../test/world/clients.ts";
import { World } from "../../test/world/world.ts";
import { table } from "../markdown.ts";

const regions: readonly Region[] = ["enam", "wnam", "weur"];
const puts = 40;
const coldStartsMs = [200, 700];

/** After these pauses, in ms, a group sleeps in memory, and is evicted. */
const pauseMs = { asleep: 4000, evicted: 30_000 } as const;

/** Measures the first put after a pause, in which the group has fallen asleep. */
export async function measurePauses(): Promise<string> {
  const rows: string[][] = [];
  for (const from of regions) {
    const times = [
      await inNewWorld(0, (world) => timeBusyPuts(world, from)),
      await inNewWorld(0, (world) => timeRarePuts(world, from, pauseMs.asleep)),
    ];
    for (const startMs of coldStartsMs)
      times.push(await inNewWorld(startMs, (world) => timeRarePuts(world, from, pauseMs.evicted)));
    rows.push([from, ...times.map(String)]);
  }
  const evictions = coldStartsMs.map((ms) => `after an eviction, cold start of ${ms} ms`);
  const head = ["client in", "one after the other", "after a pause", ...evictions];
  return `**Put after a pause**, with replicas in ${regions.join(", ")}.\n\n${table(head, rows)}`;
}

function inNewWorld<T>(coldStartMs: number, work: (world: World) => Promise<T>): Promise<T> {
  const world = new World({ regions, coldStartMs, vars: { SLEEP_AFTER_MS: "1000" } });
  return world.run(async () => {
    // With slow starts, the first write of a store can take longer than a request waits.
    await world.ask(regions[0]!, "PUT", "/keys/a", { body: "1" });
    return work(world);
  });
}

async function timeRarePuts(world: World, from: Region, idleMs: number): Promise<number> {
  const timesMs: number[] = [];
  for (let i = 0; i < puts; i++) {
    await world.pause(idleMs);
    timesMs.push((await world.succeed(from, "PUT", "/keys/a", { body: "1" })).ms);
  }
  return medianOf(timesMs);
}
