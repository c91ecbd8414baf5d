/** Replicas near their clients, wherever those are. */
import { expect, test } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import type { SettingsVars } from "../../../src/protocol/settings.ts";
import { medianOf, timeBusyPuts, whileWorking } from "../../world/clients.ts";
import { followClients, regionsOf } from "../../world/follow-clients.ts";
import { World } from "../../world/world.ts";

const dayMs = 24 * 60 * 60_000;

const earth = (vars: Partial<SettingsVars>): World =>
  new World({
    regions: ["wnam", "enam", "weur"],
    weather: { jitter: 0 },
    vars: { SLEEP_AFTER_MS: "1000", ...vars },
  });

/** The longest time of a write to the disk, which a put to a sleeping group takes more. */
const flushMs = 13;

/** A put from Japan waits for apac-se, the nearest separate region, and for a disk. */
const japanPutMs = 93;

/** Returns the medians of requests from a region, in ms: of a busy client, and of one that lets the group sleep. */
async function timesFrom(
  world: World,
  from: Region,
): Promise<Readonly<Record<"put" | "rarePut" | "any", number>>> {
  const taken = await whileWorking(world, [from], () => world.pause(30_000));
  const { put: rare, any } = taken.get(from)!;
  return { put: await timeBusyPuts(world, from), rarePut: medianOf(rare), any: medianOf(any) };
}

test("Replicas follow clients from Europe to Japan, and no request fails", async () => {
  const world = earth({});
  const placements: string[][] = [];
  const times = await world.run(async () => {
    for (const from of ["weur", "apac-ne"] as const) {
      await whileWorking(world, [from], async () => {
        await world.pause(20_000);
        await followClients(world, from);
      });
      placements.push(await regionsOf(world, from));
      // Then the requests so far hardly count any more, and each replica may be replaced.
      await world.pause(30 * dayMs);
    }
    // This edge knows only replicas that have left the group.
    await world.succeed("weur", "PUT", "/keys/a", { body: "1" });
    return timesFrom(world, "apac-ne");
  });
  expect(placements).toEqual([
    ["weur", "enam", "eeur"],
    ["apac-se", "weur", "apac-ne"],
  ]);
  expect(times.put).toBeLessThanOrEqual(japanPutMs);
  expect(times.rarePut).toBeLessThan(japanPutMs + flushMs);
  expect(times.any).toBeLessThan(20);
});

test("A namespace that a client in Japan creates is near it from the second request on", async () => {
  const world = earth({ REGIONS: "auto" });
  const [second, times] = await world.run(async () => {
    await world.succeed("apac-ne", "PUT", "/keys/a", { body: "1" });
    // The bound is that of a median, so this single put gets the mean time of a flush.
    for (const { disk } of world.replicas()) disk.flushMs = [9, 9];
    const { ms } = await world.succeed("apac-ne", "PUT", "/keys/a", { body: "2" });
    return [ms, await timesFrom(world, "apac-ne")];
  });
  expect(second).toBeLessThanOrEqual(japanPutMs);
  expect(times.put).toBeLessThanOrEqual(japanPutMs);
  expect(times.rarePut).toBeLessThan(japanPutMs + flushMs);
  expect(times.any).toBeLessThan(20);
});

test("The requests that a replaced leader has counted still count", async () => {
  const world = new World({ regions: ["apac", "wnam", "apac-ne"] });
  const clients = await world.run(async () => {
    const put = () => world.succeed("weur", "PUT", "/keys/a", { body: "1" });
    for (let i = 0; i < 40; i++) await put();
    await world.pause(2000);
    await put();
    const { text } = await world.succeed("weur", "POST", "/cluster/optimize");
    expect(JSON.parse(text)).toMatchObject({ next: { type: "replace", replica: "1" }, done: true });
    // The edge first reports to the last leader that it knows.
    for (let i = 0; i < 2; i++) {
      await world.pause(20_000);
      await put();
    }
    const described = await world.succeed("weur", "GET", "");
    return (JSON.parse(described.text) as { clients: Record<string, { writes: number }> }).clients;
  });
  expect(clients.weur?.writes).toBeGreaterThan(40);
});

test("Replicas move to Europe for clients in Africa, although most of their reads get no faster", async () => {
  const world = earth({});
  const [placement, putMs] = await world.run(async () => {
    await whileWorking(world, ["afr"], async () => {
      await world.pause(100_000);
      await followClients(world, "afr");
    });
    return [await regionsOf(world, "afr"), await timeBusyPuts(world, "afr")] as const;
  });
  expect(placement).toEqual(expect.arrayContaining(["weur", "eeur"]));
  expect(putMs).toBeLessThan(210);
});

test("Replicas in apac and apac-ne are separated, and no request fails", async () => {
  const world = new World({ regions: ["apac", "wnam", "apac-ne"] });
  const warnings = async (): Promise<unknown> =>
    JSON.parse((await world.succeed("apac-ne", "GET", "/cluster")).text).warnings;
  await world.run(async () => {
    await whileWorking(world, ["apac-ne"], async () => {
      await world.pause(20_000);
      expect(await warnings()).toMatchObject([{ replicas: ["1", "3"] }]);
      await followClients(world, "apac-ne");
    });
    expect((await regionsOf(world, "apac-ne")).toSorted()).toEqual(["apac-ne", "apac-se", "wnam"]);
    // The status shows the removal as pending until the slow alarm has confirmed it.
    await world.pause(15 * 60_000);
    expect(await warnings()).toEqual([]);
  });
});

test("An edge finds a namespace that is in other regions than those that it would choose", async () => {
  const world = earth({ REGIONS: "auto" });
  await world.run(async () => {
    const regions = ["apac", "wnam", "apac-ne"];
    await world.succeed("apac-ne", "PUT", "", { body: JSON.stringify({ regions }) });
    await world.succeed("apac-ne", "PUT", "/keys/a", { body: "1" });
    for (const from of ["apac-se", "me"] as const) {
      expect((await world.succeed(from, "GET", "/keys/a")).text).toBe("1");
      expect(await regionsOf(world, from)).toEqual(regions);
    }
  });
});
