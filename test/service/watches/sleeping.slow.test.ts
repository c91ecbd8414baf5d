/** A new watch leaves a sleeping namespace asleep, unless its replica is behind. */
import { expect, test } from "vitest";
import { dollarsOf } from "../../world/bill.ts";
import { inWorld } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const put = (world: World, query = "") =>
  world.succeed("enam", "PUT", `/keys/k${query}`, { body: "x" });

/** The namespace has revision 4. */
const asleep = (work: (world: World) => Promise<void>) =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    await put(world);
    await world.pause(60_000);
    await work(world);
  });

test.each(["", "&from=4", "&from=4&wait=6s", "&from=4&wait=0"])(
  "[H10] The watch ?key=k%s sets no alarm, and costs about as much as two gets",
  (query) =>
    asleep(async (world) => {
      for (const region of ["weur", "enam"] as const) {
        const counts = await world.count(async () => {
          const { status, body } = await world.fetch(region, "GET", `/watch?key=k${query}`, {
            isolate: region === "weur" ? 7 : 8,
          });
          expect(status).toBe(200);
          await body!.cancel();
          await world.pause(20_000);
        });
        expect(counts).toMatchObject({ alarmsSet: 0, rows: 0 });
        // The leader serves a poll that does not wait, and is billed while its followers start.
        expect(dollarsOf(counts)).toBeLessThan(query.endsWith("wait=0") ? 2.2 : 2);
      }
    }),
);

test("[H10] A poll gets a write that its evicted follower has missed", () =>
  asleep(async (world) => {
    world.strike("3", "dead");
    await put(world);
    await world.pause(20 * 60_000);
    world.strike("3", null);
    const { text } = await world.succeed("weur", "GET", "/watch?key=k&from=4&wait=2s");
    expect(JSON.parse(text).events).toHaveLength(1);
  }));

test("[H10] A watch that begins now shows no earlier write", () =>
  asleep(async (world) => {
    await put(world);
    await world.pause(60_000);
    const { text } = await world.succeed("wnam", "GET", "/watch?key=k&wait=2s");
    expect(JSON.parse(text)).toMatchObject({ events: [], revision: 5 });
  }));

test("[H10] A watch at an evicted follower gets an expiry in time", () =>
  asleep(async (world) => {
    await put(world, "?ttl=60");
    await world.pause(40_000);
    const { text, ms } = await world.succeed("weur", "GET", "/watch?key=k&from=5&wait=50s");
    expect(JSON.parse(text).events).toMatchObject([{ type: "expire" }]);
    expect(ms).toBeLessThan(23_000);
  }));

test.each(["dead", "silent"] as const)(
  "[H10] A watch opens within 2 s beside a %s leader",
  (fate) =>
    asleep(async (world) => {
      world.strike("1", fate);
      const { nowMs } = world.agenda;
      expect((await world.fetch("weur", "GET", "/watch?key=k")).status).toBe(200);
      expect(world.agenda.nowMs - nowMs).toBeLessThan(2000);
    }),
);

test("[H10] A poll does not trust a deposed leader that a weak read has started", () =>
  asleep(async (world) => {
    world.strike("1", "dead");
    await put(world);
    await world.pause(20 * 60_000);
    for (const id of ["2", "3"]) world.cut("1", id);
    world.strike("1", null);
    await world.succeed("enam", "GET", "/keys/k?consistency=any", { isolate: 7 });
    const { text } = await world.succeed("enam", "GET", "/watch?key=k&from=4&wait=0", {
      isolate: 8,
    });
    expect(JSON.parse(text).events).toHaveLength(1);
  }));
