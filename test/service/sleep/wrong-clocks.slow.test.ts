/** One replica of an evicted group has a wrong clock, and the edges have the right one: docs/internals/replica-rules.md, X6. */
import { describe, expect, test } from "vitest";
import { coldStartMs, commitMs, firstBackoffMs } from "../../world/durations.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const hourMs = 3_600_000;

/**
 * Delays replica 3 until the leader has heard replica 2 and the edge has retried its write. The leader then knows two
 * clocks that contradict each other, and only the clock in the request shows which one is wrong.
 */
const pastRetryMs = coldStartMs + commitMs("enam", "wnam") + firstBackoffMs;

const withClock = (id: string, leadMs: number, work: (world: World) => Promise<void>) =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" }, weather: {} }, async (world) => {
    await world.pause(2 * hourMs);
    world.replica(id).clockLeadMs = leadMs;
    await work(world);
  });

describe.each(
  ["1", "3"].flatMap((id) => [-hourMs, -90_000, hourMs].map((ms) => [id, ms] as const)),
)("[X6] While the clock of replica %s leads by %i ms", (id, leadMs) => {
  test.each([
    ["a lock is held for its time", 0],
    ["a lock is held for its time if replica 3 responds late", pastRetryMs],
  ])("%s", (_, slowMs) =>
    withClock(id, leadMs, async (world) => {
      world.replica("3").disk.slowMs = slowMs;
      const lock = async (body: string) =>
        (await world.ask("enam", "POST", "/locks/job?ttl=60s", { body })).status;
      expect(await lock("first")).toBe(200);
      await world.pause(2000);
      expect(await lock("second")).toBe(409);
      await world.pause(50_000);
      expect(await lock("second")).toBe(409);
    }),
  );

  test("a value lives for its time, and no longer", () =>
    withClock(id, leadMs, async (world) => {
      const get = async () => (await world.ask("weur", "GET", "/keys/b")).status;
      await world.succeed("enam", "PUT", "/keys/b?ttl=60s", { body: "1" });
      const dueMs = Date.now() + 60_000;
      await world.pause(30_000);
      // The edge then reads at the replica beside it.
      world.forget("weur");
      expect(await get()).toBe(200);
      await world.pause(dueMs - 1500 - Date.now());
      // A follower learns only the leader's clock from this write.
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      await world.pause(3000);
      expect(await get()).toBe(404);
    }));
});
