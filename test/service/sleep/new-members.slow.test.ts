/** New members of a namespace whose replicas are evicted between its writes. */
import { expect, test } from "vitest";
import { replicas } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

test("[A16] A new member is confirmed at the next comparison, so a later divergence is repaired", () => {
  const world = new World({ regions: replicas, vars: { SLEEP_AFTER_MS: "1000" } });
  const lastIndex = (): number =>
    world.replica("1").disk.exec<{ n: number }>("SELECT max(last_index) AS n FROM log").one().n;
  const writeUpTo = async (index: number, pauseMs: number): Promise<void> => {
    do {
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      await world.pause(pauseMs);
    } while (lastIndex() < index);
  };
  const isCopy = (): boolean => world.replica("4").hasMeta("audit", "sources");
  return world.run(async () => {
    // States are compared at each 256th entry. The group is awake only between two comparisons.
    await writeUpTo(245, 0);
    await world.succeed("enam", "POST", "/cluster/members", { body: '{"replaces":"2"}' });
    await world.pause(15_000);
    expect(isCopy()).toBe(true);
    await writeUpTo(260, 15_000);
    expect(isCopy()).toBe(false);

    await writeUpTo(500, 0);
    await world.pause(15_000);
    // As after a command that the replica has applied differently. Without its seal, the row is valid.
    world
      .replica("3")
      .damage("UPDATE machine SET hash = '2.0000000000000000', retention = json(retention)");
    await writeUpTo(520, 15_000);

    const log = world.errors.join();
    expect(log).toContain("DIVERGED");
    expect(log).not.toContain("cannot tell which is correct");
    const { text } = await world.succeed("enam", "GET", "/cluster");
    expect(new Set(text.match(/2\.[0-9a-f]{16}/g)).size).toBe(1);
  });
});
