/** A follower flushes before it confirms the quiesce flag, but not before it confirms a heartbeat. */
import { expect, test } from "vitest";
import { replicas } from "../../world/in-world.ts";
import { GeographySimulation } from "../../world/world.ts";

test.each([
  [600, 600, 600],
  [1200, 1200, 1200],
  [1800, 1800, 1800],
  [0, 600, 2400],
  [0, 0, 3000],
])("[Q12] A group sleeps although its flushes take %i, %i and %i ms longer", (...slowMs) => {
  const world = new GeographySimulation({ regions: replicas, vars: { SLEEP_AFTER_MS: "1000" } });
  const put = () => world.ask("weur", "PUT", "/keys/a", { body: "1" });
  /** Wakes the group, and counts the calls in the second minute after that. */
  const callsWhenIdle = async (): Promise<number> => {
    for (let i = 0; i < 12; i++) await Promise.all([put(), world.pause(100)]);
    await world.callObject("shop/1", "/poke", { method: "POST" });
    await world.pause(60_000);
    return (await world.count(() => world.pause(60_000))).requests;
  };
  return world.run(async () => {
    await put();
    await world.pause(60_000);
    for (const [i, ms] of slowMs.entries()) world.replica(`${i + 1}`).disk.slowMs = ms;
    expect(await callsWhenIdle()).toBe(0);
    for (const { disk } of world.replicas()) disk.slowMs = 0;
    expect(await callsWhenIdle()).toBe(0);
    expect((await put()).status).toBe(200);
    expect(await world.count(() => world.pause(60_000))).toMatchObject({ alarmsSet: 0 });
  });
});
