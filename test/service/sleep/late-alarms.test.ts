/** Alarms that the platform fires late. */
import { afterEach, expect, test, vi } from "vitest";
import { inWorld } from "../../world/in-world.ts";
import { SimulatedObject } from "../../world/object.ts";

afterEach(() => vi.restoreAllMocks());

test("No replica of a sleeping group returns an expired value because alarms are late", async () => {
  const { value: setAlarm } = Object.getOwnPropertyDescriptor(
    SimulatedObject.prototype,
    "setAlarm",
  )!;
  vi.spyOn(SimulatedObject.prototype, "setAlarm").mockImplementation(function (atMs) {
    const isLater = atMs !== null && atMs > Date.now() + 10_000;
    return setAlarm.call(this, isLater ? atMs + 600_000 : atMs);
  });
  const statuses = await inWorld({ vars: { SLEEP_AFTER_MS: "2000" } }, async (world) => {
    await world.succeed("weur", "PUT", "/keys/a?ttl=60s", { body: "1" });
    await world.pause(40_000);
    const before = await world.ask("weur", "GET", "/keys/a");
    await world.pause(45_000);
    return [before.status, (await world.ask("weur", "GET", "/keys/a")).status];
  });
  expect(statuses).toEqual([200, 404]);
});
