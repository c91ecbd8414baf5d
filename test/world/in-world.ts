import type { Region } from "../../src/base/regions.ts";
import { oceanMs } from "./durations.ts";
import { World, type TimedResponse, type WorldOptions } from "./world.ts";

/** The regions of replicas 1, 2 and 3. */
export const replicas: readonly Region[] = ["enam", "wnam", "weur"];

/** The number of times that the request has crossed an ocean, there and back. */
export const trips = ({ ms }: TimedResponse): number => Math.round(ms / oceanMs);

/** Runs a test in a world in which replica 1 leads, and the edges beside the replicas know that. Within a region, calls take no time. */
export async function inWorld<T>(
  more: Partial<WorldOptions>,
  work: (world: World) => Promise<T>,
): Promise<T> {
  const roundTripMs = (from: string, to: string): number => (from === to ? 0 : oceanMs);
  const world = new World({
    regions: replicas,
    weather: { roundTripMs, jitter: 0 },
    ...more,
  });
  return world.run(async () => {
    for (const from of replicas) await world.succeed(from, "PUT", "/keys/a", { body: "1" });
    await world.pause(1000);
    return work(world);
  });
}

/** The replica that has served a request, and its round trips. */
export const served = (response: TimedResponse): string =>
  `${response.headers.get("KV-Served-By")} after ${trips(response)}`;
