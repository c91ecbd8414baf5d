/** Requests of new isolates beside a region that is down, usually long after the failover. */
import { expect, test } from "vitest";
import { startingMs } from "../../../src/protocol/cold-starts.ts";
import { statusTimeoutMs } from "../../../src/base/statuses.ts";
import { MemoryBucket } from "../../support/edge/memory-bucket.ts";
import {
  bearer,
  createToken,
  guardedWorld,
  rootToken,
  withAccessControl,
} from "../../world/access-control.ts";
import {
  coldStartMs,
  commitMs,
  electionMs,
  flushMs,
  delayedMs,
  silentMs,
  tripMs,
  writeMs,
} from "../../world/durations.ts";
import type { World } from "../../world/world.ts";

const root = bearer(rootToken);
const vars = { SLEEP_AFTER_MS: "1000" };
const regions = ["enam", "wnam", "weur", "eeur", "apac"] as const;
const withJson = (body: object) => ({
  headers: { ...root.headers, "Content-Type": "application/json" },
  body: JSON.stringify(body),
});

/** A write from enam after the failover. */
const putMs = writeMs("enam", "wnam", "weur");

/** Lets the region of replica 1 fail, and the namespace and the registry replace their leaders. */
async function failOver(world: World, fate: "dead" | "silent"): Promise<void> {
  world.strikeRegion("enam", fate);
  for (let n = 0; n < 2; n++) {
    await world.ask("wnam", "PUT", "/keys/a", { ...root, body: "1" });
    await world.ask("wnam", "PUT", "/v1/ns/other", root);
  }
}

/** Creates a namespace with one replica. The read places the two empty objects in other regions. */
async function createSingle(world: World): Promise<void> {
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
      // The live replicas that complete a majority, and all live replicas.
      const majorityMs = tripMs("enam", regions[(count + 1) / 2]!);
      const farthestMs = commitMs("enam", regions[count - 1]!);
      const coldCallMs = coldStartMs + majorityMs;
      // The edge waits until replica 1 is late, and starts the namespace and the registry one after the other.
      const statusesMs = coldCallMs + delayedMs("enam", "enam");
      for (const token of [root, scoped]) {
        // Two groups of five need more than six connections, so they start one after the other.
        const tokenMs = token === root ? 0 : count === 5 ? coldCallMs : startingMs;
        const readMs = tokenMs + startingMs + coldCallMs;
        for (const level of ["linearizable", "bounded&max_staleness=1s"])
          await check(readMs + 2 * flushMs, "GET", `/keys/a?consistency=${level}`, token);
        // These reads ask one replica at a time.
        for (const level of ["session", "any"])
          await check(Math.max(readMs, statusesMs), "GET", `/keys/a?consistency=${level}`, token);
        await check(tokenMs + coldCallMs + putMs + flushMs, "PUT", "/keys/a", {
          ...token,
          body: "2",
        });
      }
      await check(statusesMs + farthestMs + coldCallMs + 3 * majorityMs, "POST", "/backups");
      // A creation waits once for the hanging replica, while the registry starts. The record and the bootstrap follow.
      const registryMs = count === 5 ? coldCallMs + majorityMs : 0;
      await check(statusesMs + registryMs + putMs + 3 * majorityMs, "PUT", "/v1/ns/new");
      // The response needs the statuses of all live replicas. A second wait for the hanging one would add `delayedMs`.
      const settingMs = statusesMs + coldCallMs + putMs + farthestMs + 2 * majorityMs;
      await check(settingMs, "PUT", "/v1/ns/new", withJson({ history: "1h" }));
      // The deletion is one write to the namespace, and two to the registry.
      await check(statusesMs + coldStartMs + 3 * putMs, "DELETE", "/v1/ns/new?confirm=new");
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
        // The check asks replica 3 as soon as replica 1 is late.
        const tokenMs = delayedMs("wnam", "enam") + commitMs("wnam", "weur");
        // The batchers of the registry and of the namespace each need a start, and a trip to find their leader.
        const batchersMs = BATCHERS === "on" ? 2 * (coldStartMs + tripMs("wnam", "weur")) : 0;
        expect(ms).toBeLessThanOrEqual(batchersMs + tokenMs + writeMs("wnam", "wnam", "weur"));
      },
      { vars: { ...vars, BATCHERS } },
    ),
);

test("A creation asks a member again that has not joined yet, instead of waiting for one that hangs", () =>
  withAccessControl(
    async (world) => {
      await failOver(world, "silent");
      world.forget();
      // The edge's call for the status then reaches replica 3 before the first call of its leader.
      world.degrade({ from: "wnam", to: "weur", callers: "objects", kind: "latency", degree: 30 });
      const { ms } = await world.succeed("enam", "PUT", "/v1/ns/new", root);
      expect(ms).toBeLessThanOrEqual(
        coldStartMs + delayedMs("enam", "enam") + putMs + 5 * tripMs("enam", "weur"),
      );
    },
    { vars },
  ));

test("After the silent call of one read, the next read does not wait for that replica", () =>
  withAccessControl(
    async (world) => {
      await failOver(world, "silent");
      await world.pause(150_000);
      world.forget();
      await world.succeed("enam", "GET", "/keys/a", root);
      await world.pause(silentMs("enam", "enam"));
      const { ms } = await world.succeed("enam", "GET", "/keys/a?consistency=any", root);
      expect(ms).toBeLessThanOrEqual(tripMs("enam", "weur"));
    },
    { vars },
  ));

const slowStartMs = 700;

test("[W4] With five replicas, a read and its token check take the connections of hanging batchers", () =>
  withAccessControl(
    async (world) => {
      const scoped = bearer((await createToken(world, { can: ["read"] })).token);
      await world.pause(150_000);
      world.strikeRegion("enam", "silent");
      world.forget();
      const { ms } = await world.succeed("enam", "GET", "/keys/a", scoped);
      // The batchers get a round trip beyond their time. The connections then suffice for one group after the other.
      const batchersMs = silentMs("enam", "enam") + 2 * tripMs("enam", "apac");
      expect(ms).toBeLessThanOrEqual(batchersMs + 2 * (slowStartMs + tripMs("enam", "apac")));
    },
    { regions, coldStartMs: slowStartMs, vars: { ...vars, REPLICAS: "5", BATCHERS: "on" } },
  ));

test.each(["apac", "oc", "afr"] as const)(
  "A write from %s creates its namespace although the sleeping registry's leader hangs",
  (from) =>
    withAccessControl(
      async (world) => {
        await world.pause(150_000);
        world.strikeRegion("enam", "silent");
        const { ms } = await world.succeed(from, "PUT", "/v1/ns/new/keys/a", root);
        const farMs = Math.max(tripMs(from, "wnam"), tripMs(from, "weur"));
        // The edge waits until replica 1 of the new namespace is late, and starts the registry meanwhile.
        const missingMs = coldStartMs + farMs + delayedMs(from, "enam");
        // A follower of the registry takes over at once, and records the group.
        const recordMs = electionMs("wnam", "weur") + writeMs(from, "wnam", "weur");
        // The write travels beside the bootstrap, and awaits one vote.
        const firstWriteMs = commitMs("wnam", "weur") + writeMs(from, "wnam", "weur");
        expect(ms).toBeLessThanOrEqual(missingMs + recordMs + firstWriteMs);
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
        const coldCallMs = coldStartMs + tripMs("enam", "weur");
        const registryMs = writeMs("enam", "wnam", "weur");
        const isSilent = fate === "silent";
        for (const [path, maxMs] of [
          // The statuses, a read through a new batcher of the registry, and the last read.
          ["/v1/ns/new", (isSilent ? statusTimeoutMs : coldCallMs) + 2 * coldCallMs + registryMs],
          // A get waits for replica 1 only until it is late, and only once.
          [
            "/v1/ns/newer/keys/a",
            (isSilent ? delayedMs("enam", "enam") : 0) +
              coldCallMs +
              registryMs +
              2 * tripMs("wnam", "weur"),
          ],
        ] as const) {
          const missing = await world.ask("enam", "GET", path, root);
          expect(missing.status).toBe(404);
          expect(missing.ms, path).toBeLessThan(maxMs);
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
