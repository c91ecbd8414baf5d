/** Reads of sessions, of sleeping groups, and after failures, in a world where each region has an edge. */
import { expect, test } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { inWorld, served } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

test.each<[Region, string]>([
  ["weur", "weur/follower/3 after 0"],
  ["enam", "enam/leader/1 after 1"],
])("A session in weur reads what was written in %s", async (from, expected) => {
  const response = await inWorld({}, async (world) => {
    const put = await world.succeed(from, "PUT", "/keys/a", { body: "2" });
    const headers = { "KV-Bookmark": put.headers.get("KV-Bookmark")! };
    return world.succeed("weur", "GET", "/keys/a?consistency=session", { headers });
  });
  expect(served(response)).toBe(expected);
});

/** These tests count round trips, to which cold starts would add. */
const sleeping = { vars: { SLEEP_AFTER_MS: "2000" }, coldStartMs: 0 };

const restartAll = (world: World): void => {
  for (const id of ["1", "2", "3"]) world.restart(id);
};

test.each<[string, string, (world: World) => void]>([
  ["all replicas respond", "enam/leader/1 after 1", () => {}],
  ["all replicas were evicted", "enam/leader/1 after 1", restartAll],
  ["its leader is dead", "wnam/follower/2 after 1", (world) => world.strike("1", "dead")],
  ["its leader hangs", "wnam/follower/2 after 1", (world) => world.strike("1", "silent")],
  ["a follower hangs", "enam/leader/1 after 1", (world) => world.strike("2", "silent")],
])(
  "[R18] [R24] An edge that knows no leader reads a sleeping group at once if %s",
  async (_, expected, fail) => {
    const responses = await inWorld(sleeping, async (world) => {
      await world.pause(60_000);
      fail(world);
      const both = [
        await world.ask("sam", "GET", "/keys/a"),
        await world.ask("oc", "GET", "/keys/a"),
      ];
      expect(world.alarms).toEqual([]);
      return both;
    });
    expect(responses.map(served)).toEqual([expected, expected]);
  },
);

test.each(["dead", "silent"] as const)(
  "[R18] An edge that knows the leader of a sleeping group reads at once from others if it is %s",
  async (fate) => {
    const responses = await inWorld(sleeping, async (world) => {
      await world.pause(60_000);
      world.strike("1", fate);
      // The second one does not ask the lost leader again.
      return [await world.ask("weur", "GET", "/keys/a"), await world.ask("weur", "GET", "/keys/a")];
    });
    expect(responses.map(served)).toEqual(["weur/follower/3 after 1", "weur/follower/3 after 1"]);
  },
);

test("[R22] A read shows the state of a rebuilt group, also if its lost replicas return", async () => {
  const reads = await inWorld(sleeping, async (world) => {
    await world.pause(60_000);
    for (const id of ["1", "2"]) world.strike(id, "dead");
    const confirm = "I accept that acknowledged writes may be lost";
    const body = JSON.stringify({ survivor: "3", lost: ["1", "2"], confirm });
    await world.succeed("weur", "POST", "/cluster/rebuild", { body });
    await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
    await world.pause(60_000);
    for (const id of ["1", "2"]) world.strike(id, null);
    // The lost replicas can confirm each other before the survivor responds. Its response still makes the edge wake them.
    await world.succeed("sam", "GET", "/keys/a");
    await world.pause(2000);
    return [
      await world.succeed("sam", "GET", "/keys/a"),
      await world.succeed("enam", "GET", "/keys/a"),
    ];
  });
  expect(reads.map(({ headers }) => headers.get("KV-Version"))).toEqual(["4", "4"]);
});

test("A key that begins with a byte order mark never names another key", () =>
  inWorld({}, async (world) => {
    const statusOf = async (key: string): Promise<number> => {
      await world.succeed("enam", "PUT", `/keys/${key}`, { body: "plain" });
      return (await world.ask("enam", "GET", `/keys/%EF%BB%BF${key}`)).status;
    };
    expect([await statusOf("k".repeat(196)), await statusOf("k".repeat(198))]).toEqual([404, 400]);
  }));
