import { table } from "../markdown.ts";
import { type Spread, spreadOf } from "./spread.ts";
import { GeographySimulation } from "../../test/world/world.ts";

/** Failures of the leader. */
const mishaps = {
  restarts: (world: GeographySimulation) => world.restart("1"),
  dies: (world: GeographySimulation) => world.strike("1", "dead"),
  "stops responding": (world: GeographySimulation) => world.strike("1", "silent"),
  "stops responding while asleep": (world: GeographySimulation) => world.strike("1", "silent"),
} as const;
type Mishap = keyof typeof mishaps;

/** HEARTBEAT_MS, ELECTION_MIN_MS and ELECTION_MAX_MS: as deployed, and shorter. */
const timers = [
  [500, 2000, 4000],
  [250, 1000, 2000],
] as const;

const isAsleep = (mishap: Mishap): boolean => mishap === "stops responding while asleep";

const worlds = 40;

/** Measures how long writes fail after a failure of the leader. */
export async function measureFailovers(): Promise<string> {
  const all = Object.keys(mishaps) as Mishap[];
  const rows: string[][] = [];
  for (const each of timers) {
    const row = [each.join(", ")];
    for (const mishap of all) {
      const { p50Ms, maxMs } = await measureFailover(mishap, each);
      row.push(`${p50Ms}/${maxMs}`);
    }
    rows.push(row);
  }
  const head = ["`HEARTBEAT_MS`, `ELECTION_MIN_MS`, `…MAX_MS`"];
  return `**Time without writes** after a failure of the leader, for a client near another replica; median/maximum of ${worlds} runs.

${table([...head, ...all.map((mishap) => `it ${mishap}`)], rows)}`;
}

async function measureFailover(
  mishap: Mishap,
  [heartbeat, least, most]: (typeof timers)[number],
): Promise<Spread> {
  const vars = {
    HEARTBEAT_MS: String(heartbeat),
    ELECTION_MIN_MS: String(least),
    ELECTION_MAX_MS: String(most),
    SLEEP_AFTER_MS: isAsleep(mishap) ? "1000" : "0",
  };
  const taken: number[] = [];
  for (let seed = 1; seed <= worlds; seed++) {
    const world = new GeographySimulation({ regions: ["enam", "wnam", "weur"], seed, vars });
    taken.push(await world.run(() => interrupt(world, mishap)));
  }
  return spreadOf(taken);
}

async function interrupt(world: GeographySimulation, mishap: Mishap): Promise<number> {
  const put = () => world.ask("wnam", "PUT", "/keys/a", { body: "1" });
  await put();
  // The failure happens at a random time between two heartbeats.
  await world.pause(5000 + 1000 * Math.random());
  await put();
  if (isAsleep(mishap)) await world.pause(30_000);
  const { nowMs } = world.agenda;
  mishaps[mishap](world);
  while ((await put()).status >= 300);
  return world.agenda.nowMs - nowMs;
}
