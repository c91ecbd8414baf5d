/** Leader checks that reach a follower while its leader is healthy. */
import { expect, test } from "vitest";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { firstBackoffMs } from "../../world/durations.ts";
import { World } from "../../world/world.ts";

const put = (world: World) => world.succeed("wnam", "PUT", "/keys/a", { body: "1" });

const checkLeaderAt = (world: World, id: string): void =>
  void world.callObject(`shop/${id}`, replicaPaths.checkLeader, { method: "POST" });

/** Runs a body in an active group, just after replica 1 has sent a heartbeat to replica 3. */
function afterHeartbeat<T>(body: (world: World) => Promise<T>): Promise<T> {
  const world = new World({ regions: ["enam", "wnam", "weur"] });
  return world.run(async () => {
    for (let n = 0; n < 3; n++) await put(world);
    await world.pause(2000);
    await new Promise<void>((resolve) =>
      world.observeCalls(({ from, to }) => {
        if (from === "shop/1" && to === "shop/3") resolve();
      }),
    );
    world.observeCalls(null);
    return body(world);
  });
}

test.each(["dead", "silent"] as const)(
  "[E20] a contact that the leader has answered does not delay the failover once it is %s",
  async (fate) => {
    const failoverMs = (checked: readonly string[]): Promise<number> =>
      afterHeartbeat(async (world) => {
        for (const id of checked) checkLeaderAt(world, id);
        await world.pause(200);
        world.strike("1", fate);
        return (await put(world)).ms;
      });
    // The two runs draw other pauses.
    expect(await failoverMs(["2", "3"])).toBeLessThan((await failoverMs([])) + firstBackoffMs);
  },
);

test("[E20] [E24] a flood of leader checks deposes no leader, and causes few calls to it", () =>
  afterHeartbeat(async (world) => {
    const termOf = async (): Promise<unknown> =>
      JSON.parse((await world.succeed("wnam", "GET", "/cluster")).text).term;
    const term = await termOf();
    expect(term).toBeGreaterThan(0);
    let calls = 0;
    world.observeCalls(({ from, to }) => {
      if (from === "shop/3" && to === "shop/1") calls++;
    });
    for (let check = 0; check < 600; check++) {
      for (const id of ["2", "3"]) checkLeaderAt(world, id);
      await world.pause(5);
    }
    // A second has five probes, four heartbeats that end a contact, and about ten round trips.
    expect(calls).toBeLessThan(3 * 22);
    expect(await termOf()).toBe(term);
  }));
