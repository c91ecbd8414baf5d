import { afterEach, expect, test, vi } from "vitest";
import type { ClusterStatus } from "../../../src/protocol/cluster-status.ts";
import { snapshotRoomBytes } from "../../../src/replica/storage/snapshots/room.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { replicas } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

afterEach(() => void vi.restoreAllMocks());

test("[J9] The leader replaces a follower that has no room for a snapshot", async () => {
  for (const level of ["log", "warn", "error"] as const)
    vi.spyOn(console, level).mockImplementation(() => {});
  const world = new World({ regions: replicas, vars: { SLEEP_AFTER_MS: "1000" } });
  await world.run(async () => {
    await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
    await world.pause(1000);
    world.strike("3", "dead");
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
    // The leader drops the log that the follower needs.
    const { index } = JSON.parse((await world.succeed("enam", "POST", "/compact")).text);
    for (let polls = 0; polls < 10; polls++) {
      await world.pause(1000);
      await world.succeed("enam", "POST", `/compact?index=${index}`);
    }
    // Only the instance that starts next, the follower's, finds its storage full.
    const usedBytes = vi.spyOn(DurableStorage.prototype, "usedBytes", "get");
    await world.succeed("enam", "PUT", "/keys/a", { body: "3" });
    const known = new Set(usedBytes.mock.contexts);
    const started: unknown[] = [];
    usedBytes.mockImplementation(function (this: unknown) {
      if (!known.has(this) && started.length === 0) started.push(this);
      return started.includes(this) ? snapshotRoomBytes : 0;
    });
    world.replica("3").isDamaged = true;
    world.strike("3", null);
    await world.succeed("enam", "PUT", "/keys/a", { body: "4" });
    await world.pause(60_000);
    const status = JSON.parse(
      (await world.succeed("enam", "GET", "/cluster")).text,
    ) as ClusterStatus;
    expect(status.replicas.map(({ id }) => id)).toEqual(["1", "2", "4"]);
    expect((await world.succeed("enam", "GET", "/replicas/4/keys/a?consistency=any")).text).toBe(
      "4",
    );
  });
});
