import { table } from "../markdown.ts";
import { type Spread, spreadOf } from "./spread.ts";
import { World } from "../../test/world/world.ts";

/** Failures of the leader. */
const mishaps = {
  restarts: (world: World) => world.restart("1"),
  dies: (world: World) => world.strike("1", "dead"),
  "stops responding": (world: World) => world.strike("1", "silent"),
  "stops responding while asleep": (world: World) => world.strike("1", "silent"),
} as const;
type Mishap = keyof typeof mishaps;

type Timers = readonly [heartbeatMs: number, electionMinMs: number, electionMaxMs: number];

const isAsleep = (mishap: Mishap): boolean => mishap === "stops responding while asleep";

const worlds = 40;

/** Measures how long writes wait after a failure of the leader, with the timers of a deployment. */
export const measureFailovers = (): Promise<string> => tableOfFailovers([500, 2000, 4000]);

export const measureShortTimers = async (): Promise<string> =>
  `**With all timers halved.**\n\n${await tableOfFailovers([250, 1000, 2000])}`;

async function tableOfFailovers(timers: Timers): Promise<string> {
  const rows: string[][] = [];
  for (const mishap of Object.keys(mishaps) as Mishap[]) {
    const { p50Ms, maxMs } = await measureFailover(mishap, timers);
    rows.push([mishap, ...[p50Ms, maxMs].map((ms) => `${(ms / 1000).toFixed(1)} s`)]);
  }
  return table(["The leader", "Median time without writes", `Longest of ${worlds} runs`], rows);
}

async function measureFailover(mishap: Mishap, [heartbeat, least, most]: Timers): Promise<Spread> {
  const vars = {
    HEARTBEAT_MS: String(heartbeat),
    ELECTION_MIN_MS: String(least),
    ELECTION_MAX_MS: String(most),
    SLEEP_AFTER_MS: isAsleep(mishap) ? "1000" : "0",
  };
  const taken: number[] = [];
  for (let seed = 1; seed <= worlds; seed++) {
    const world = new World({ regions: ["enam", "wnam", "weur"], seed, vars });
    taken.push(await world.run(() => interrupt(world, mishap)));
  }
  return spreadOf(taken);
}

async function interrupt(world: World, mishap: Mishap): Promise<number> {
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
