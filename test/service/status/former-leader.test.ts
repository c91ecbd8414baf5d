/** A leader that was killed while its group slept returns as the leader of its old term. */
import { expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";

test("The cluster status shows a former leader as a follower of its successor", () =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await world.pause(20_000);
    world.strike("1", "dead");
    await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
    await world.pause(40_000);
    world.strike("1", null);
    await world.pause(3000);
    const { leader, replicas } = JSON.parse((await world.succeed("weur", "GET", "/cluster")).text);
    expect(leader).toBe("2");
    expect(replicas).toMatchObject([
      { role: "follower", term: 1, leader },
      { role: "leader", term: 2, leader },
      { role: "follower", term: 2 },
    ]);
  }));
