/** Writes of a client beside a follower, which may know the result before the leader's response arrives: C7 to C9. */
import { expect, test } from "vitest";
import { heartbeatMs } from "../../world/durations.ts";
import { inWorld, served } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

test.each<[string, string, (world: World) => void]>([
  ["the follower beside the client", "weur/follower/3 after 1", () => {}],
  ["the follower, though it has restarted", "weur/follower/3 after 1", (w) => w.restart("3")],
])("The result of a write comes from %s", async (_, expected, prepare) => {
  const response = await inWorld({}, async (world) => {
    prepare(world);
    return world.succeed("weur", "PUT", "/keys/a", { body: "2" });
  });
  expect(served(response)).toBe(expected);
});

test.each<[string, (world: World) => void]>([
  ["the follower is dead", (w) => w.strike("3", "dead")],
  ["the follower hangs", (w) => w.strike("3", "silent")],
  ["both are cut off", (w) => w.cut("1", "3")],
])(
  "[L15] The result comes from the leader if %s, at most a heartbeat later for one write",
  async (_, fail) => {
    const [first, second] = await inWorld({}, async (world) => {
      fail(world);
      const put = () => world.succeed("weur", "PUT", "/keys/a", { body: "2" });
      return [await put(), await put()];
    });
    expect(served(second)).toBe("enam/leader/1 after 2");
    expect(first.ms - second.ms).toBeLessThanOrEqual(heartbeatMs);
  },
);

test("A write finds the next leader at once if the last one has died", async () => {
  const response = await inWorld({}, async (world) => {
    world.strike("1", "dead");
    await world.pause(10_000);
    return world.succeed("weur", "PUT", "/keys/a", { body: "2" });
  });
  expect(served(response)).toMatch(/leader\/[23] after [23]$/);
});

test.each<[string, string, string, RequestInit]>([
  ["a lock, for which clients wait there", "POST", "/locks/job?ttl=10s", {}],
  ["a write for which the client names it", "PUT", "/replicas/1/keys/a", {}],
])("The result of %s comes from the leader", async (_, method, path, init) => {
  const response = await inWorld({}, (world) =>
    world.succeed("weur", method, path, { body: "me", ...init }),
  );
  expect(served(response)).toBe("enam/leader/1 after 2");
});

test("The follower returns an early result for a write with an Idempotency-Key, and a retry at the leader gets the same result", async () => {
  const [first, retry] = await inWorld({}, async (world) => {
    const init = { body: "me", headers: { "Idempotency-Key": "1" } };
    return [
      await world.succeed("weur", "PUT", "/keys/new", init),
      await world.succeed("enam", "PUT", "/keys/new", init),
    ];
  });
  expect(served(first)).toBe("weur/follower/3 after 1");
  expect([first.status, retry.status]).toEqual([201, 201]);
  expect(retry.headers.get("KV-Revision")).toBe(first.headers.get("KV-Revision"));
});

test("The first write after a sleep takes one round trip, like the others", async () => {
  const response = await inWorld(
    { vars: { SLEEP_AFTER_MS: "2000" }, coldStartMs: 0 },
    async (world) => {
      await world.pause(20_000);
      return world.succeed("weur", "PUT", "/keys/a", { body: "2" });
    },
  );
  expect(served(response)).toBe("weur/follower/3 after 1");
});
