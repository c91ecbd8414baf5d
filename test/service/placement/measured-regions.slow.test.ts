/** The round trips between the replicas settle a region that the creation has left uncertain. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { bearer, rootToken } from "../../world/access-control.ts";
import { whileWorking } from "../../world/clients.ts";
import { Tenants } from "../../world/tenants.ts";
import { World } from "../../world/world.ts";

const root = bearer(rootToken);

beforeEach(() => void vi.spyOn(console, "log").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

/** Creates the namespace without a location, after a read has placed its objects. */
const withUnlocated = (placedFrom: Region, check: (store: Tenants) => Promise<void>) =>
  new Tenants({ vars: { REGIONS: "auto" } }).run(["other"], async (store) => {
    await store.world.ask(placedFrom, "GET", "/keys/a", { ...root, isolate: 1 });
    const creation = { ...root, isolate: 2, hasLocation: false };
    await store.world.succeed("enam", "PUT", "/v1/ns/shop", creation);
    await check(store);
  });

/** True if the leader has timed a round trip to each of its followers. */
async function hasAllRoundTrips({ world }: Tenants): Promise<boolean> {
  const statuses = await Promise.all(world.replicas("shop").map((each) => world.describe(each)));
  return statuses.some(
    (status) =>
      status.type === "status" &&
      status.role === "leader" &&
      status.members.every(({ id }) => id === status.id || status.roundTripsMs?.[id] !== undefined),
  );
}

/**
 * Keeps the group awake with concurrent writes until its round trips are measured. The leader times only heartbeats without
 * entries, and chance decides in which pause between the writes a follower gets one.
 */
async function keepBusy(store: Tenants): Promise<void> {
  for (let round = 0; round < 5 || !(await hasAllRoundTrips(store)); round++) {
    expect(round, "the rounds until all followers are timed").toBeLessThan(30);
    await Promise.all(
      [1, 2, 3].map((isolate) =>
        store.world.succeed("enam", "PUT", "/keys/a", { ...root, isolate }),
      ),
    );
    await store.world.pause(500);
  }
}

const read = async (store: Tenants, path: string) => JSON.parse(await store.send("GET", path));

test("Round trips confirm the regions in each report, and turn placement on", () =>
  withUnlocated("enam", async (store) => {
    await keepBusy(store);
    expect(await read(store, "/v1/ns/shop")).toMatchObject({ placement: "advise" });
    for (const path of ["/v1/ns/shop", "/cluster", "/cluster/members", "/v1/status"])
      expect(await store.send("GET", path), path).not.toMatch(/uncertain/i);
  }));

test("Without round trips, the regions stay uncertain, and nothing advises a replacement", () =>
  withUnlocated("enam", async (store) => {
    await store.world.pause(60_000);
    const { uncertain_regions, placement_off } = await read(store, "/v1/ns/shop");
    expect(uncertain_regions).toEqual(["enam", "weur"]);
    expect(placement_off).toContain("needs no repair");
    expect(placement_off).not.toContain("replace");
  }));

test("A replacement is advised for the replica that the round trips show elsewhere", () =>
  withUnlocated("weur", async (store) => {
    await keepBusy(store);
    const { uncertain_regions, placement_off } = await read(store, "/v1/ns/shop");
    expect(uncertain_regions).toEqual(["enam"]);
    expect(placement_off).toContain("fit eeur instead of enam");
    await store.cli(/`quorumkv (.*)`/.exec(placement_off)![1]!);
    await keepBusy(store);
    const { replicas } = await read(store, "/cluster");
    expect(replicas.map(({ region }) => region)).toEqual(["wnam", "weur", "eeur"]);
  }));

test.each(["apac-ne", "oc"] as const)("Round trips confirm no replica that %s has placed", (from) =>
  withUnlocated(from, async (store) => {
    await keepBusy(store);
    expect((await read(store, "/v1/ns/shop")).uncertain_regions).toEqual(["enam", "weur"]);
  }),
);

test("A slow replica does not pass for a distant one", () =>
  withUnlocated("enam", async (store) => {
    await store.world.pause(60_000);
    store.world.degrade({ region: "weur", kind: "latency", degree: 150 });
    await keepBusy(store);
    const { uncertain_regions, placement_off } = await read(store, "/v1/ns/shop");
    expect(uncertain_regions).toEqual(["weur"]);
    expect(placement_off).not.toContain("replace");
  }));

test.each(["enam,wnam,eeur", "wnam,enam,weur"])(
  "Round trips confirm no replica that REGIONS=%s has placed",
  (REGIONS) =>
    new Tenants({ vars: { REGIONS } }).run(["other"], async (store) => {
      await store.world.ask("enam", "GET", "/keys/a", root);
      store.world.deploy({ REGIONS: "auto" });
      await store.send("PUT", "/v1/ns/shop");
      await keepBusy(store);
      for (const { id, region, regionUncertain } of (await read(store, "/cluster")).replicas)
        expect(regionUncertain ?? store.world.replica(id, "shop").region === region, id).toBe(true);
    }),
);

test("A new isolate moves no replica while an earlier value of REGIONS leaves a region uncertain", async () => {
  const world = new World({
    regions: ["enam", "wnam", "eeur"],
    weather: { jitter: 0 },
    vars: { REGIONS: "enam,wnam,eeur" },
  });
  await world.run(async () => {
    await world.succeed("enam", "PUT", "/v1/ns/other");
    await world.ask("enam", "GET", "/keys/a");
    world.deploy({ REGIONS: "auto" });
    await world.succeed("enam", "PUT", "/v1/ns/shop");
    await whileWorking(world, ["weur"], async () => {
      for (const isolate of [101, 102]) {
        await world.pause(20_000);
        const { text } = await world.succeed("enam", "POST", "/cluster/optimize", { isolate });
        expect(JSON.parse(text).next?.type).not.toBe("replace");
      }
    });
    const { text } = await world.succeed("enam", "GET", "/v1/ns/shop");
    expect(JSON.parse(text).uncertain_regions).toContain("weur");
  });
});
