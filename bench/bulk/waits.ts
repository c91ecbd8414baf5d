/** Measures in virtual time how long a distant client waits for each operation. */
import { type Region, roundTripMs } from "../../src/base/regions.ts";
import { World } from "../../test/world/world.ts";
import { connectToStore } from "./clients.ts";
import type { Operation } from "./operations.ts";

export interface Wait {
  readonly operation: Operation;
  readonly ms: number;
}

/** The round trip between the client's region and each replica. */
export const distanceMs = 100;

export const client: Region = "sam";
const url = "https://kv.example";

/** Returns a world in which the client and its Worker are `distanceMs` from each replica. */
export const distantWorld = (): World =>
  new World({
    regions: ["enam", "wnam", "weur"],
    weather: {
      jitter: 0,
      roundTripMs: (from, to) =>
        (from === client) === (to === client) ? roundTripMs(from, to) : distanceMs,
    },
    vars: { SLEEP_AFTER_MS: "1000" },
  });

export function measureWaits(operations: readonly Operation[]): Promise<Wait[]> {
  const world = distantWorld();
  return world.run(async () => {
    const store = await connectToStore(url, (address, init = {}) =>
      world.fetch(client, init.method ?? "GET", address.slice(url.length), init),
    );
    const waits: Wait[] = [];
    for (const operation of operations) {
      await operation.prepare?.(store);
      await world.pause(2000);
      const startMs = world.agenda.nowMs;
      await operation.run(store);
      waits.push({ operation, ms: world.agenda.nowMs - startMs });
    }
    return waits;
  });
}
