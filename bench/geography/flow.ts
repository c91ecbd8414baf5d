import { type Spread, spreadOf } from "./spread.ts";
import { World } from "../../test/world/world.ts";

/** Throughput and latency of concurrent puts. */
export interface Flow extends Spread {
  readonly perSecond: number;
}

const clients = 32;
const seconds = 3;
/** Several runs, because the random start decides whether entries leave in bursts or evenly. */
const worlds = 3;

/**
 * Runs clients near the leader that put 100 bytes each, one put after the other.
 *
 * @param roundTripMs between any two replicas.
 * @param connections limit of concurrent calls for each object.
 */
export async function measureFlow(roundTripMs: number, connections: number): Promise<Flow> {
  const taken: number[] = [];
  for (let seed = 1; seed <= worlds; seed++) {
    const world = new World({
      regions: ["enam", "wnam", "weur"],
      seed,
      connections,
      weather: { roundTripMs: (from, to) => (from === to ? 0 : roundTripMs) },
    });
    taken.push(...(await world.run(() => putAll(world, roundTripMs))));
  }
  return { perSecond: taken.length / seconds / worlds, ...spreadOf(taken) };
}

async function putAll(world: World, roundTripMs: number): Promise<number[]> {
  const taken: number[] = [];
  const body = "x".repeat(100);
  await world.succeed("enam", "PUT", "/keys/first", { body });
  await world.pause(1000);
  const endMs = world.agenda.nowMs + 1000 * seconds;
  const client = async (_: unknown, n: number): Promise<void> => {
    await world.pause(roundTripMs * Math.random());
    while (world.agenda.nowMs < endMs) {
      taken.push((await world.succeed("enam", "PUT", `/keys/${n}`, { body })).ms);
    }
  };
  await Promise.all(Array.from({ length: clients }, client));
  return taken;
}
