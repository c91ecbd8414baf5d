/** A namespace that gets only renewals sleeps between them, so its leader cannot see an outage by itself. */
import { expect, test } from "vitest";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const sleeping = { vars: { SLEEP_AFTER_MS: "1000" } };

/** Renews a lock with a TTL of 10 s for 50 s. Returns the status of the last renewal. */
async function hold(world: World): Promise<number> {
  const { token } = JSON.parse((await world.succeed("enam", "POST", "/locks/l?ttl=10s")).text);
  for (const endMs = world.agenda.nowMs + 50_000; ;) {
    const { status } = await world.ask("enam", "PUT", `/locks/l?token=${token}`);
    if (status === 412 || world.agenda.nowMs > endMs) return status;
    await world.pause(status === 200 ? 3300 : 1000);
  }
}

test.each([
  ["dead", "1", "2"],
  ["dead", "2", "3"],
  ["silent", "1", "2"],
] as const)("[X8] A renewed lock survives 12 s with %s replicas %s and %s", (fault, ...ids) =>
  inWorld(sleeping, async (world) => {
    const holding = hold(world);
    await world.pause(22_000);
    for (const id of ids) world.strike(id, fault);
    await world.pause(12_000);
    for (const id of ids) world.strike(id, null);
    expect(await holding).toBe(200);
  }),
);

test.each([500, 12_000])(
  "[X8] A lease expires although its leader starts slowly, and a follower cannot call it, with a read every %i ms",
  (pauseMs) =>
    inWorld({ ...sleeping, coldStartMs: 900 }, async (world) => {
      await world.succeed("enam", "POST", "/locks/l?ttl=20s");
      await world.pause(2000);
      for (const from of ["shop/3", "weur"])
        for (const to of ["shop/1", "shop/2"]) world.links.set(`${from} ${to}`, "request");
      for (const endMs = world.agenda.nowMs + 90_000; world.agenda.nowMs < endMs;) {
        await world.ask("weur", "GET", "/keys/a");
        await world.pause(pauseMs);
      }
      expect((await world.ask("enam", "GET", "/keys/l")).status).toBe(404);
    }),
);
