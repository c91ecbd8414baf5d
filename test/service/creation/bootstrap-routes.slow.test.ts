/** The replicas that an edge avoids while and after it creates a group. The edge is in wnam, beside replica 2. */
import { expect, test } from "vitest";
import { maxDelayMs } from "../../../src/protocol/cold-starts.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { inWorld, trips } from "../../world/in-world.ts";
import type { ObservedCall } from "../../world/network.ts";
import type { World } from "../../world/world.ts";

const key = "/v1/ns/fresh/keys/a";

const create = (world: World) => world.succeed("wnam", "PUT", key, { body: "1" });

/** Returns the calls that the edge makes during `work`. */
async function callsDuring(world: World, work: () => Promise<unknown>): Promise<ObservedCall[]> {
  const calls: ObservedCall[] = [];
  world.observeCalls((call) => void calls.push(call));
  await work();
  world.observeCalls(null);
  return calls.filter(({ from }) => from === "wnam");
}

test.each([
  ["times out", "fresh/1", "request"],
  ["fails at once", "fresh/2", "error"],
] as const)(
  "After a reservation at the nearest replica %s, a bounded read begins at %s",
  (_, replica, fault) =>
    inWorld({}, async (world) => {
      world.links.set("wnam fresh/2", fault);
      await create(world);
      world.mend();
      const [first] = await callsDuring(world, () =>
        world.succeed("wnam", "GET", `${key}?consistency=bounded&max_staleness=10s`),
      );
      expect(first?.to).toBe(replica);
    }),
);

test("A creation waits only once for a region that is down", () =>
  inWorld({}, async (world) => {
    world.forget();
    world.strikeRegion("wnam", "silent");
    // A second wait, for the registry or for the reservation, would add at least one round trip.
    expect(trips(await create(world))).toBeLessThanOrEqual(11);
  }));

test("A creation waits only once for the region of the registry's leader", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.pause(3000);
    world.forget();
    world.strikeRegion("enam", "silent");
    const calls: ObservedCall[] = [];
    world.observeCalls((call) => void calls.push(call));
    await world.ask("enam", "PUT", key, { body: "1" });
    // A second wait would leave no time to replace that leader, store the record, and begin the bootstrap.
    expect(calls.map(({ path }) => path)).toContain(replicaPaths.bootstrap);
  }));

test.each([
  ["includes a slow member", maxDelayMs - 50, 3],
  ["leaves out a late member, which joins afterwards", 2 * maxDelayMs, 2],
])("[B1] The bootstrap record %s", (_, slowMs, count) =>
  inWorld({}, async (world) => {
    await world.ask("wnam", "GET", key);
    world.replica("3", "fresh").disk.slowMs = slowMs;
    const calls = await callsDuring(world, () => create(world));
    const bootstrap = calls.find(({ path }) => path === replicaPaths.bootstrap);
    expect(bootstrap?.request).toHaveProperty("storages.length", count);
    await world.pause(5000);
    expect((await world.describe(world.replica("3", "fresh"))).type).toBe("status");
  }),
);

test.each([
  ["is in another region", {}],
  ["has no region", { REGIONS: "local" }],
])(
  "The edge finds the registry's leader with one empty batch if the unreachable member %s",
  (_, vars) =>
    inWorld({ vars, weather: { roundTripMs: () => 20, jitter: 0 } }, async (world) => {
      world.forget();
      world.links.set("wnam fresh/3", "request");
      const calls = await callsDuring(world, () => world.succeed("wnam", "PUT", "/v1/ns/fresh"));
      const paths = calls.filter(({ to }) => to.startsWith("_quorumkv/")).map(({ path }) => path);
      expect(new Set(paths)).toEqual(new Set([replicaPaths.client]));
    }),
);
