/** Cloudflare creates a replica at its first request, even a read of a namespace that does not exist yet. */
import { expect, test } from "vitest";
import { type Region, regions, roundTripMs } from "../../../src/base/regions.ts";
import { timeBusyPuts, whileWorking } from "../../world/clients.ts";
import { followClients } from "../../world/follow-clients.ts";
import { World, type WorldOptions } from "../../world/world.ts";

const america = ["enam", "wnam", "weur"];
const europe = ["eeur", "wnam", "weur"];
const asia = ["apac-ne", "wnam", "apac-se"];

/** The table in docs/guides/geography.md. */
const near = {
  wnam: america,
  enam: america,
  sam: america,
  weur: europe,
  eeur: europe,
  afr: europe,
  me: europe,
  "apac-se": asia,
  apac: asia,
  "apac-ne": asia,
  oc: ["oc", "wnam", "apac-se"],
};

const earth = (weather: WorldOptions["weather"] = {}): World =>
  new World({
    regions: ["wnam", "enam", "weur"],
    weather,
    vars: { SLEEP_AFTER_MS: "1000", REGIONS: "auto" },
  });

/** The regions that the store shows for its replicas, by id. */
async function shownRegions(world: World, from: Region): Promise<string[]> {
  const { text } = await world.succeed(from, "GET", "/cluster/members");
  return (JSON.parse(text) as { members: { region: string }[] }).members.map(
    ({ region }) => region,
  );
}

const creations = { "a write": ["/keys/a", "1"], "a PUT": ["", "{}"] } as const;

test.each([
  ["weur", "apac-ne", "a write"],
  ["weur", "apac-ne", "a PUT"],
  ["apac-ne", "weur", "a write"],
  ["weur", "enam", "a write"],
  ["enam", "apac-se", "a PUT"],
] as const)(
  "After a read from %s, a namespace that %s creates by %s shows the regions near the reader",
  async (reader, writer, creation) => {
    const world = earth();
    const shown = await world.run(async () => {
      expect((await world.ask(reader, "GET", "/keys/a")).status).toBe(404);
      const [path, body] = creations[creation];
      await world.succeed(writer, "PUT", path, { body });
      return shownRegions(world, writer);
    });
    expect(shown).toEqual(near[reader]);
  },
);

test("The replicas of such a namespace move to its clients, once round trips have confirmed their regions", async () => {
  const world = earth({ jitter: 0 });
  const putMs = await world.run(async () => {
    await world.ask("weur", "GET", "/keys/a");
    await whileWorking(world, ["apac-ne"], async () => {
      await world.pause(20_000);
      await followClients(world, "apac-ne");
    });
    return timeBusyPuts(world, "apac-ne");
  });
  expect(putMs).toBeLessThan(93);
});

test("Replicas with a wrongly guessed region move to the clients only after their replacement", async () => {
  const world = earth({ jitter: 0 });
  const putMs = await world.run(async () => {
    await world.ask("weur", "GET", "/keys/a");
    await world.succeed("apac-ne", "PUT", "/keys/a", { body: "1", isolate: 2, hasLocation: false });
    await whileWorking(world, ["apac-ne"], async () => {
      await world.pause(20_000);
      await followClients(world, "apac-ne");
    });
    expect(await shownRegions(world, "apac-ne")).toEqual(america);
    for (const replaces of ["1", "3"]) {
      await world.succeed("apac-ne", "POST", "/cluster/members", {
        body: JSON.stringify({ replaces }),
      });
      await world.pause(20_000);
    }
    // New replicas stay for a week.
    await world.pause(8 * 24 * 3_600_000);
    await whileWorking(world, ["apac-ne"], async () => {
      await world.pause(20_000);
      await followClients(world, "apac-ne");
    });
    return timeBusyPuts(world, "apac-ne");
  });
  expect(putMs).toBeLessThan(93);
});

const networks = {
  usual: {},
  "slower by a quarter": { roundTripMs: (a: string, b: string) => 1.25 * roundTripMs(a, b) },
  "slower by 150 ms": { roundTripMs: (a: string, b: string) => 150 + roundTripMs(a, b) },
  "without delays": { roundTripMs: () => 0 },
};

test.each(Object.entries(networks))(
  "Without an earlier read, replicas count as near their first writer on a network that is %s",
  async (_, weather) => {
    for (const writer of regions) {
      const world = earth(weather);
      const shown = await world.run(async () => {
        await world.succeed(writer, "PUT", "/keys/a", { body: "1" });
        return shownRegions(world, writer);
      });
      expect(shown, writer).toEqual(near[writer]);
    }
  },
);

test("Regions that the client names are not changed", async () => {
  const world = earth();
  const shown = await world.run(async () => {
    await world.ask("weur", "GET", "/keys/a");
    const body = JSON.stringify({ regions: near["apac-ne"] });
    for (let i = 0; i < 2; i++) await world.succeed("apac-ne", "PUT", "", { body });
    return shownRegions(world, "apac-ne");
  });
  expect(shown).toEqual(near["apac-ne"]);
});
