import type { Region } from "../../src/edge/group/regions.ts";
import { medianOf, timeBusyPuts } from "../../test/world/clients.ts";
import { GeographySimulation } from "../../test/world/world.ts";
import { table } from "../markdown.ts";
import type { Section } from "./section.ts";

const regions: readonly Region[] = ["enam", "wnam", "weur"];
const puts = 40;

/** Measures the first put after a pause, in which the group has fallen asleep. */
export async function measurePauses(): Promise<Section> {
  const rows: string[][] = [];
  for (const from of regions) {
    const world = new GeographySimulation({ regions, vars: { SLEEP_AFTER_MS: "1000" } });
    const times = await world.run(async () => [
      await timeBusyPuts(world, from),
      await timeRarePuts(world, from, []),
      await timeRarePuts(world, from, ["1", "2", "3"]),
    ]);
    rows.push([from].concat(times.map(String)));
  }
  const head = ["client in", "one after the other", "after a pause", "after an eviction"];
  return {
    text: `**Put after a pause**, with replicas in ${regions.join(", ")}.\n\n${table(head, rows)}`,
  };
}

async function timeRarePuts(
  world: GeographySimulation,
  from: Region,
  evicted: readonly string[],
): Promise<number> {
  const timesMs: number[] = [];
  for (let i = 0; i < puts; i++) {
    await world.pause(20_000);
    for (const id of evicted) world.restart(id);
    timesMs.push((await world.succeed(from, "PUT", "/keys/a", { body: "1" })).ms);
  }
  return medianOf(timesMs);
}
