/** Writes to a group that sleeps, also after its replicas have left memory: Q10 to Q12, D8 and D9. */
import { describe, expect, test } from "vitest";
import { inWorld, served } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const ids = ["1", "2", "3"];

const evictAll = (world: World): void => {
  for (const id of ids) world.restart(id);
};

const asleep = <T>(work: (world: World) => Promise<T>): Promise<T> =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" }, coldStartMs: 0 }, async (world) => {
    await world.pause(20_000);
    evictAll(world);
    return work(world);
  });

const put = (world: World, body: string, query = "") =>
  world.succeed("enam", "PUT", `/keys/a${query}`, { body });

/** The value that each replica has without asking the others. */
const valuesOf = (world: World): Promise<string[]> =>
  Promise.all(
    ids.map(
      async (id) => (await world.ask("enam", "GET", `/replicas/${id}/keys/a?consistency=any`)).text,
    ),
  );

test.each([
  ["moves its leader", "POST", "/cluster/leader", '{"replica":"2"}'],
  ["adds a member", "POST", "/cluster/members", '{"region":"weur"}'],
  ["removes a member", "DELETE", "/cluster/members/3", null],
  ["removes its leader", "DELETE", "/cluster/members/1", null],
  ["is deleted", "DELETE", "?confirm=shop", null],
])("An evicted group %s at the first request", async (_, method, path, body) => {
  const { status, text } = await asleep((world) => world.ask("enam", method, path, { body }));
  expect(status, text).toBeLessThan(300);
});

describe("A write to an evicted group", () => {
  test("[D9] takes one round trip, and sets no alarm", async () => {
    await asleep(async (world) => {
      expect(served(await put(world, "2"))).toBe("enam/leader/1 after 1");
      expect(world.alarms).toEqual([]);
    });
  });

  test("sets no alarm either if its edge knows nothing, or is beside a follower", async () => {
    await asleep(async (world) => {
      for (const from of ["oc", "weur"] as const) {
        await world.succeed(from, "PUT", "/keys/a", { body: from });
        expect(world.alarms).toEqual([]);
        await world.pause(20_000);
        evictAll(world);
      }
      expect(await valuesOf(world)).toEqual(["weur", "weur", "weur"]);
    });
  });

  test("[Q11] [R20] is read at every replica after the next eviction, without waking the group", async () => {
    await asleep(async (world) => {
      // Enough for several checkpoints, each by another instance.
      for (let i = 0; i < 150; i++) {
        await put(world, String(i));
        await world.pause(20_000);
        evictAll(world);
      }
      expect(await valuesOf(world)).toEqual(["149", "149", "149"]);
      evictAll(world);
      world.strike("1", "dead");
      const read = await world.succeed("weur", "GET", "/keys/a");
      expect([read.text, served(read)]).toEqual(["149", "weur/follower/3 after 1"]);
      expect(world.alarms).toEqual([]);
    });
  });

  test.each(["dead", "silent"] as const)(
    "[Q12] reaches a follower that was %s, without another request",
    async (fate) => {
      await asleep(async (world) => {
        world.strike("3", fate);
        expect(served(await put(world, "2"))).toBe("enam/leader/1 after 1");
        await world.pause(1000);
        world.strike("3", null);
        await world.pause(60_000);
        expect(world.alarms).toEqual([]);
        expect(await valuesOf(world)).toEqual(["2", "2", "2"]);
      });
    },
  );

  test("survives the loss of its leader just after the response", async () => {
    await asleep(async (world) => {
      world.cut("1", "3");
      await put(world, "2");
      world.strike("1", "dead");
      evictAll(world);
      // The election may take longer than the first read waits.
      const first = await world.ask("weur", "GET", "/keys/a");
      expect(first.status === 503 || first.text === "2").toBe(true);
      await world.pause(20_000);
      expect((await world.succeed("weur", "GET", "/keys/a")).text).toBe("2");
    });
  });

  test("is not lost with a leader that the others have replaced while it was away", async () => {
    await asleep(async (world) => {
      world.strike("1", "dead");
      await world.succeed("wnam", "PUT", "/keys/a", { body: "2" });
      await world.pause(120_000);
      evictAll(world);
      world.strike("1", null);
      // This edge still knows the old leader.
      expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("2");
      await put(world, "3");
      await world.pause(60_000);
      expect(await valuesOf(world)).toEqual(["3", "3", "3"]);
    });
  });

  test("can be followed by a rebuild from its leader", async () => {
    await asleep(async (world) => {
      await put(world, "2");
      await world.pause(20_000);
      for (const id of ["2", "3"]) world.strike(id, "dead");
      world.restart("1");
      const confirm = "I accept that acknowledged writes may be lost";
      const body = JSON.stringify({ survivor: "1", lost: ["2", "3"], confirm });
      await world.succeed("enam", "POST", "/cluster/rebuild", { body });
      expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("2");
    });
  });

  test("has its whole time to live, however long the group has slept", async () => {
    await asleep(async (world) => {
      await world.succeed("enam", "PUT", "/keys/b?ttl=30d", { body: "1" });
      await world.pause(3_600_000);
      evictAll(world);
      expect(served(await put(world, "2", "?ttl=60s"))).toBe("enam/leader/1 after 1");
      await world.pause(55_000);
      expect((await world.ask("enam", "GET", "/keys/a")).status).toBe(200);
      await world.pause(10_000);
      expect((await world.ask("enam", "GET", "/keys/a")).status).toBe(404);
    });
  });
});
