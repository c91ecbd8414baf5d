import type { Region } from "../../src/base/regions.ts";
import { medianOf } from "../../test/world/clients.ts";
import { regionsOf } from "../../test/world/follow-clients.ts";
import { World } from "../../test/world/world.ts";
import { table } from "../markdown.ts";
import { defaultRegions } from "./placement.ts";

/** The regions of the clients, and how many days they stay there. */
const journey = [
  ["weur", 7],
  ["apac-ne", 14],
] as const satisfies readonly (readonly [Region, number])[];

const hourMs = 60 * 60_000;
const requestsPerHour = 20;

/** Lets the replicas follow clients by themselves for some weeks. Throws if any request fails. */
export async function measureDays(): Promise<string> {
  const world = new World({
    regions: defaultRegions,
    vars: { SLEEP_AFTER_MS: "1000" },
  });
  const rows = await world.run(async () => {
    await world.succeed(journey[0][0], "PUT", "", { body: '{"placement":"auto"}' });
    const all: string[][] = [];
    for (const [from, days] of journey) {
      for (let day = 1; day <= days; day++) {
        const { putMs, readMs } = await spendDay(world, from);
        const placement = (await regionsOf(world, from)).join(", ");
        // Days on which nothing has changed are left out.
        if (day > 1 && all.at(-1)!.at(-1) === placement) continue;
        all.push([`${from}, day ${day}`, `${putMs}/${readMs}`, placement]);
      }
    }
    return all;
  });
  const head = ["clients in", "put/read on this day", "replicas at its end, leader first"];
  return `**Clients that move**, with \`"placement":"auto"\` and ${24 * requestsPerHour} requests a day. None of them failed.

${table(head, rows)}`;
}

/** Sends a day's requests from a region, and returns the median latencies. */
async function spendDay(
  world: World,
  from: Region,
): Promise<{ readonly putMs: number; readonly readMs: number }> {
  const puts: number[] = [];
  const reads: number[] = [];
  for (let hour = 0; hour < 24; hour++) {
    for (let i = 0; i < requestsPerHour / 2; i++) {
      puts.push((await world.succeed(from, "PUT", "/keys/a", { body: "1" })).ms);
      reads.push((await world.succeed(from, "GET", "/keys/a")).ms);
    }
    await world.pause(hourMs);
  }
  return { putMs: medianOf(puts), readMs: medianOf(reads) };
}
