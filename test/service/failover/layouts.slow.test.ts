/** Faults in the default layouts outside America, and in the default layout of five replicas. */
import { describe, expect, test } from "vitest";
import { type Region, roundTripMs } from "../../../src/base/regions.ts";
import { runScenario } from "../../world/scenario.ts";
import { World } from "../../world/world.ts";

describe.each([
  ["eeur", "weur"],
  ["apac-ne", "apac-se"],
  ["oc", "apac-se"],
] as const)("[W2] A first put to %s passes a cut link from %s within 2 s", (to, from) => {
  test.each([
    ["with the expected round trips", 1, true],
    ["with 20 % longer round trips", 1.2, true],
    ["without a location", 1, false],
  ])("%s", (_, factor, hasLocation) => {
    const weather = { roundTripMs: (a: Region, b: Region) => factor * roundTripMs(a, b) };
    const world = new World({ regions: [to, "wnam", from], weather });
    return world.run(async () => {
      await world.succeed(to, "PUT", "/keys/a", { body: "1" });
      await world.pause(2000);
      world.degrade({ from, to, kind: "loss", degree: 1, isTwoWay: true });
      await world.pause(6000);
      const request = { body: "2", hasLocation };
      expect((await world.ask(from, "PUT", "/keys/a?timeout=1950", request)).status).toBe(200);
    });
  });
});

test("[W2] A first get in Europe passes a cut link while the nearest replica is behind", () => {
  const world = new World({ regions: ["eeur", "wnam", "weur"] });
  return world.run(async () => {
    await world.succeed("eeur", "PUT", "/keys/a", { body: "1" });
    await world.pause(2000);
    world.degrade({ from: "weur", to: "eeur", kind: "loss", degree: 1, isTwoWay: true });
    await world.succeed("eeur", "PUT", "/keys/a", { body: "2" });
    await world.pause(500);
    expect((await world.ask("weur", "GET", "/keys/a?timeout=1950")).text).toBe("2");
  });
});

test.each([1, 2])(
  "A leader of five replicas serves all calls while two followers share a lossy region, seed %i",
  async (seed) => {
    const { early, newTerms } = await runScenario({
      seed,
      replicas: 5,
      vars: { REGIONS: "auto" },
      faults: [{ region: "wnam", kind: "loss", degree: 0.5 }],
      onFault: (world) =>
        expect(["2", "5"].map((id) => world.replica(id).region)).toEqual(["wnam", "wnam"]),
      isolates: 12,
      perSecond: 20,
      seconds: 7,
    });
    expect([early.failures, newTerms]).toEqual([[], 0]);
  },
);
