/** Requests of new isolates beside a region that is down, usually long after the failover. */
import { expect, test } from "vitest";
import { MemoryBucket } from "../../support/memory-bucket.ts";
import {
  bearer,
  createToken,
  guardedWorld,
  rootToken,
  withAccessControl,
} from "../../world/access-control.ts";
import type { GeographySimulation } from "../../world/world.ts";

const root = bearer(rootToken);
const vars = { SLEEP_AFTER_MS: "1000" };
const regions = ["enam", "wnam", "weur", "eeur", "apac"] as const;
const withJson = (body: object) => ({
  headers: { ...root.headers, "Content-Type": "application/json" },
  body: JSON.stringify(body),
});

/** Lets the region of replica 1 fail, and the namespace and the registry replace their leaders. */
async function failOver(world: GeographySimulation, fate: "dead" | "silent"): Promise<void> {
  world.strikeRegion("enam", fate);
  for (let n = 0; n < 2; n++) {
    await world.ask("wnam", "PUT", "/keys/a", { ...root, body: "1" });
    await world.ask("wnam", "PUT", "/v1/ns/other", root);
  }
}

/** Creates a namespace with one replica. The read places the two empty objects in other regions. */
async function createSingle(world: GeographySimulation): Promise<void> {
  await world.ask("enam", "GET", "/v1/ns/single", root);
  await world.succeed("enam", "PUT", "/v1/ns/single", withJson({ replicas: 1 }));
}

test.each([3, 5])("With %i replicas, requests do not wait for one that hangs", (count) =>
  withAccessControl(
    async (world) => {
      const scoped = bearer((await createToken(world, { can: ["read", "write"] })).token);
      await failOver(world, "silent");
      const check = async (maxMs: number, method: string, path: string, more: object = root) => {
        // All objects are evicted meanwhile.
        await world.pause(150_000);
        world.forget();
        const { ms } = await world.succeed("enam", method, path, more);
        expect(ms, `${method} ${path}`).toBeLessThanOrEqual(maxMs);
      };
      for (const token of [root, scoped]) {
        for (const level of ["linearizable", "session", "any", "bounded&max_staleness=1s"])
          await check(1300, "GET", `/keys/a?consistency=${level}`, token);
        await check(1300, "PUT", "/keys/a", { ...token, body: "2" });
      }
      await check(1900, "POST", "/backups");
      // The hanging replica may have the only copy of the namespace, so a creation waits for it once.
      await check(2900, "PUT", "/v1/ns/new");
      // A second wait for the hanging replica would add 300 ms.
      await check(count === 3 ? 1900 : 2100, "PUT", "/v1/ns/new", withJson({ history: "1h" }));
      await check(2500, "DELETE", "/v1/ns/new?confirm=new");
    },
    {
      regions: regions.slice(0, count),
      vars: { ...vars, REPLICAS: String(count) },
      backups: new MemoryBucket().binding,
    },
  ),
);

test.each(["auto", "on"])(
  "[K8] With BATCHERS=%s, a token check does not wait for a hanging voter beyond the nearest one",
  (BATCHERS) =>
    withAccessControl(
      async (world) => {
        const scoped = bearer((await createToken(world, { can: ["write"] })).token);
        await failOver(world, "silent");
        await world.pause(150_000);
        // The nearest replica of the registry is then in memory, but needs a confirmation.
        await world.succeed("oc", "PUT", "/keys/a", { ...scoped, body: "2" });
        await world.pause(1000);
        world.forget();
        const { ms } = await world.succeed("wnam", "PUT", "/keys/a", { ...scoped, body: "3" });
        expect(ms).toBeLessThanOrEqual(1300);
      },
      { vars: { ...vars, BATCHERS } },
    ),
);

test("[W4] With five replicas, a read and its token check take the connections of hanging batchers", () =>
  withAccessControl(
    async (world) => {
      const scoped = bearer((await createToken(world, { can: ["read"] })).token);
      await world.pause(150_000);
      world.strikeRegion("enam", "silent");
      world.forget();
      const { ms } = await world.succeed("enam", "GET", "/keys/a", scoped);
      expect(ms).toBeLessThanOrEqual(4000);
    },
    { regions, coldStartMs: 700, vars: { ...vars, REPLICAS: "5", BATCHERS: "on" } },
  ));

test.each(["apac", "oc", "afr"] as const)(
  "A write from %s creates its namespace although the sleeping registry's leader hangs",
  (from) =>
    withAccessControl(
      async (world) => {
        await world.pause(150_000);
        world.strikeRegion("enam", "silent");
        const { ms } = await world.succeed(from, "PUT", "/v1/ns/new/keys/a", root);
        expect(ms).toBeLessThanOrEqual(4600);
      },
      { vars },
    ),
);

test("[B1] A creation waits for a slow replica that has the only copy", () =>
  withAccessControl(
    async (world) => {
      await createSingle(world);
      // The registry must not be slow too.
      await failOver(world, "dead");
      world.strikeRegion("enam", null);
      const fault = world.degrade({ region: "enam", kind: "latency", degree: 1050 });
      const path = "/v1/ns/single";
      expect((await world.ask("weur", "PUT", path, withJson({ create: false }))).status).toBe(200);
      expect(fault.hits).toBeGreaterThan(0);
    },
    { vars },
  ));

test.each(["dead", "silent"] as const)(
  "[B5] If replica 1 is %s, only a missing namespace is not found",
  (fate) =>
    withAccessControl(
      async (world) => {
        await createSingle(world);
        await failOver(world, fate);
        world.forget();
        for (const path of ["/v1/ns/new", "/v1/ns/newer/keys/a"]) {
          const missing = await world.ask("enam", "GET", path, root);
          expect(missing.status).toBe(404);
          expect(missing.ms).toBeLessThan(2400);
        }
        expect((await world.ask("enam", "GET", "/v1/ns/single", root)).status).toBe(503);
      },
      { vars },
    ),
);

test.each([
  ["enam", "dead"],
  ["enam", "silent"],
  ["wnam", "silent"],
] as const)("A store without a registry serves reads if %s is %s", (region, fate) => {
  const world = guardedWorld({ vars });
  return world.run(async () => {
    world.strikeRegion(region, fate);
    expect((await world.ask("enam", "GET", "/keys/a", root)).status).toBe(404);
  });
});

test("Reads of missing namespaces share their calls to the registry, which also checks tokens", () =>
  withAccessControl(
    async (world) => {
      await failOver(world, "dead");
      let calls = 0;
      world.observeCalls(({ to, path }) => {
        if (/_quorumkv\W2$/.test(to) && path.includes("client")) calls++;
      });
      const reads = Array.from({ length: 100 }, (_, isolate) =>
        world.ask("weur", "GET", `/v1/ns/user-${isolate % 5}/keys/a`, { ...root, isolate }),
      );
      for (const { status } of await Promise.all(reads)) expect(status).toBe(404);
      expect(calls).toBeGreaterThan(0);
      expect(calls).toBeLessThan(34);
      expect(world.batchers("_quorumkv")).toHaveLength(4);
    },
    { vars },
  ));
