/** Storage that fails for a while. The runtime resets an object at each write meanwhile. */
import { expect, test } from "vitest";
import { World } from "../../world/world.ts";

test.each([
  [["1", "2", "3"], 30_000],
  [["1", "2", "3"], 7000],
  [["1"], 30_000],
])("Writes are fast again after the disks of %j have failed, with one every %i ms", (ids, ms) => {
  const regions = ["enam", "wnam", "weur"] as const;
  const world = new World({ regions, vars: { SLEEP_AFTER_MS: "1000" } });
  const put = () => world.ask("enam", "PUT", "/keys/a", { body: "1" });
  return world.run(async () => {
    await put();
    await world.pause(30_000);
    for (const id of ids) world.replica(id).disk.isFailing = true;
    for (const endMs = world.agenda.nowMs + 40_000; world.agenda.nowMs < endMs;) await put();
    world.heal();
    const slow: string[] = [];
    for (let i = 0; i < 12; i++) {
      await world.pause(ms);
      const response = await put();
      if (response.status !== 200 || (i > 1 && response.ms > 1000))
        slow.push(`${i}: ${response.status} after ${response.ms} ms`);
    }
    expect(slow).toEqual([]);
  });
});
