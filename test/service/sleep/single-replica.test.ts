/** A group of one replica, which has no heartbeats and never becomes quiescent. */
import { expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";

test("The puts to a single replica share their alarms, and it flushes after the last one", () =>
  inWorld({ regions: ["enam"], vars: { REPLICAS: "1" } }, async (world) => {
    const { alarmsSet } = await world.count(async () => {
      for (let i = 0; i < 100; i++) await world.succeed("enam", "PUT", "/keys/a", { body: `${i}` });
    });
    expect(alarmsSet).toBe(0);
    const flush = await world.count(() => world.pause(60_000));
    expect(flush.rows).toBeGreaterThan(0);
    expect((await world.count(() => world.pause(3_600_000))).alarmsRung).toBe(0);
  }));
