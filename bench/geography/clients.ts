import type { Region } from "../../src/base/regions.ts";
import { type Spread, spreadOf } from "./spread.ts";
import { type Latencies, type OperationKind, whileWorking } from "../../test/world/clients.ts";
import type { NetworkConditions } from "../../test/world/ways.ts";
import { World } from "../../test/world/world.ts";

export type Taken = Readonly<Record<OperationKind, Spread>>;

interface Circumstances {
  readonly seconds?: number;
  readonly weather?: Partial<NetworkConditions>;
}

/**
 * Runs a client in each region. Returns the latencies by region.
 *
 * @param replicas regions of the replicas, leader first.
 */
export async function measureClients(
  replicas: readonly Region[],
  clients: readonly Region[],
  { seconds = 100, weather = {} }: Circumstances = {},
): Promise<ReadonlyMap<Region, Taken>> {
  const world = new World({ regions: replicas, weather });
  return world.run(async () => {
    await world.succeed(replicas[0]!, "PUT", "/keys/first", { body: "1" });
    return measureFor(world, clients, seconds);
  });
}

/** Runs a client in each region of a world for some time. Returns the latencies by region. */
export async function measureFor(
  world: World,
  clients: readonly Region[],
  seconds: number,
): Promise<ReadonlyMap<Region, Taken>> {
  const taken = await whileWorking(world, clients, () => world.pause(1000 * seconds));
  return new Map([...taken].map(([from, latencies]) => [from, spreadsOf(latencies)]));
}

const spreadsOf = (latencies: Latencies): Taken =>
  Object.fromEntries(
    Object.entries(latencies).map(([kind, all]) => [kind, spreadOf(all)]),
  ) as unknown as Taken;
