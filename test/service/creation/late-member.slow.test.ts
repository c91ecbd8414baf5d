/** One slow region during a creation with `REGIONS=auto`. */
import { expect, test } from "vitest";
import { replicas } from "../../world/in-world.ts";
import { leadershipOf } from "../../world/scenario-run.ts";
import { World } from "../../world/world.ts";

function withRegistry(work: (world: World) => Promise<void>, creationMs = 200): Promise<void> {
  const vars = { SLEEP_AFTER_MS: "1000", REGIONS: "auto" };
  const world = new World({ regions: replicas, vars, creationMs });
  return world.run(async () => {
    await world.succeed("enam", "PUT", "/v1/ns/other");
    await world.pause(60_000);
    world.forget();
    await work(world);
  });
}

test.each([
  ["weur", "eeur", "weur"],
  ["apac", "apac-ne", "apac-se"],
] as const)(
  "[B3] A tenant in %s whose replica in %s is left out is led from %s",
  (from, region, led) =>
    withRegistry(async (world) => {
      world.degrade({ region, kind: "latency", degree: 700 });
      await world.succeed(from, "PUT", "/keys/a", { body: "0" });
      expect(world.replica((await leadershipOf(world)).leader!).region).toBe(led);
    }),
);

test("[B1] A silent replica does not double the time of a slow creation", () =>
  withRegistry(async (world) => {
    world.strikeRegion("weur", "silent");
    const { ms } = await world.succeed("enam", "PUT", "/keys/a?timeout=2000", { body: "0" });
    expect(ms).toBeLessThan(2 * 800);
  }, 800));

test.each([60, 140, 200])(
  "[B7] A region that is %d ms slow hides no replica on another continent",
  (degree) =>
    withRegistry(async (world) => {
      await world.ask("apac", "GET", "/keys/a");
      await world.pause(60_000);
      world.degrade({ region: "wnam", kind: "latency", degree });
      await world.succeed("enam", "PUT", "/keys/a", { body: "1" });
      const { members } = await world.describe(world.replica("1"));
      expect(members.filter((each) => each.isRegionUncertain).map(({ id }) => id)).toEqual([
        "1",
        "3",
      ]);
    }),
);

test("[O6] A put whose condition fails creates no namespace beside a dead replica", () =>
  withRegistry(async (world) => {
    world.strikeRegion("eeur", "dead");
    const put = { body: "1", headers: { "If-Match": '"41"' } };
    expect((await world.ask("weur", "PUT", "/keys/a", put)).status).toBe(412);
    world.heal();
    expect((await world.ask("enam", "GET", "")).status).toBe(404);
  }));

test("[B5] A read with little time does not wait for a registry that hangs", () =>
  withRegistry(async (world) => {
    for (const object of world.replicas("_quorumkv")) object.strike("silent");
    expect((await world.ask("enam", "GET", "/keys/a?timeout=1000")).status).toBe(404);
  }, 400));

test.each([200, 500])(
  "[B5] A crowd of short reads of missing namespaces does not reach the registry if objects start in %i ms",
  (creationMs) =>
    withRegistry(async (world) => {
      const read = (isolate: number) =>
        world.ask("weur", "GET", `/v1/ns/user-${isolate % 10}/keys/a?timeout=2000`, { isolate });
      const readAll = async (): Promise<void> => {
        const reads = await Promise.all(Array.from({ length: 50 }, (_, i) => read(i)));
        expect(new Set(reads.map(({ status }) => status))).toEqual(new Set([404]));
      };
      expect(await world.count(readAll, "_quorumkv")).toMatchObject({ requests: 0 });
    }, creationMs),
);
