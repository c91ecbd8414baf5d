/** Ticks for old history and old records of idempotency keys, in groups without writes. */
import { describe, expect, test } from "vitest";
import { inWorld, served } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const hourMs = 3_600_000;
const ids = ["1", "2", "3"];

const asleep = <T>(work: (world: World) => Promise<T>): Promise<T> =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" }, coldStartMs: 0 }, work);

/** Lets time pass, with an eviction of all replicas at the beginning and after each hour. */
async function idle(world: World, hours: number): Promise<void> {
  for (let hour = 0; hour < hours; hour++) {
    await world.pause(20_000);
    for (const id of ids) world.restart(id);
    await world.pause(hourMs - 20_000);
  }
}

const put = (world: World, headers = {}) =>
  world.succeed("enam", "PUT", "/keys/a", { body: "2", headers });

/** Turns the history on and replaces a value. Returns the revision of the replaced value. */
async function replaceValue(world: World, keep: string): Promise<number> {
  await world.succeed("enam", "PUT", `/history?keep=${keep}`);
  const { headers } = await put(world);
  await put(world);
  return Number(headers.get("KV-Revision"));
}

const statusAt = async (world: World, revision: number): Promise<number> =>
  (await world.ask("weur", "GET", `/keys/a?revision=${revision}`)).status;

describe("Without writes, old history", () => {
  test("is deleted three hours after its retention time, and leaves no alarm", async () => {
    await asleep(async (world) => {
      const revision = await replaceValue(world, "24h");
      await idle(world, 26);
      expect(await statusAt(world, revision)).toBe(200);
      await idle(world, 2);
      // The followers' alarms for a lost leader are only six hours before the erasure, so they are not worth moving.
      expect(world.alarms).toEqual(["shop/2", "shop/3"]);
      expect(await statusAt(world, revision)).toBe(410);
      await idle(world, 12);
      expect(world.alarms).toEqual([]);
      await idle(world, 6);
      expect(world.replicas().map(({ alarmMs }) => alarmMs)).toEqual([null, null, null]);
    });
  });

  test("is deleted although the leader is lost", async () => {
    await asleep(async (world) => {
      const revision = await replaceValue(world, "1h");
      await idle(world, 1);
      world.strike("1", "dead");
      await world.pause(14 * hourMs);
      const path = `/replicas/3/keys/a?revision=${revision}&consistency=any`;
      expect((await world.ask("weur", "GET", path)).status).toBe(410);
    });
  });
});

test("A pending cleanup delays no read or write of a sleeping group", async () => {
  await asleep(async (world) => {
    await put(world, { "Idempotency-Key": '"first"' });
    await idle(world, 25);
    expect(world.alarms).toHaveLength(3);
    const reads = await world.count(async () => {
      expect(served(await world.succeed("enam", "GET", "/keys/a"))).toBe("enam/leader/1 after 1");
      await world.pause(20_000);
    });
    expect([reads.alarmsSet, reads.alarmsRung]).toEqual([0, 0]);
    const writes = await world.count(async () => {
      expect(served(await put(world))).toBe("enam/leader/1 after 1");
      await world.pause(20_000);
    });
    expect(writes.alarmsRung).toBe(0);
  });
});

test.each(["1h", "24h"])(
  "Hourly writes with a history of %s ring alarms only for their two erasures",
  async (keep) => {
    await asleep(async (world) => {
      await replaceValue(world, keep);
      await idle(world, 1);
      const hours = 40;
      const counts = await world.count(async () => {
        for (let hour = 0; hour < hours; hour++) {
          await put(world);
          await idle(world, 1);
        }
      });
      // With the short history, the leader's alarm before each erasure is not worth moving. It wakes nobody.
      expect(counts.alarmsRung).toBe(keep === "1h" ? 8 : 6);
      expect(counts.alarmsSet).toBeLessThan(2 * hours);
    });
  },
);
