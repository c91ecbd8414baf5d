/** A creation and a read of a missing namespace do not wait for a late replica, and are safe without it (B1, B2, B5 to B7). */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { type Region, roundTripMs } from "../../../src/base/regions.ts";
import { regionsNear } from "../../../src/base/first-regions.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { systemNamespace } from "../../../src/protocol/limits.ts";
import type { BootstrapRecord } from "../../../src/protocol/management.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { replicas } from "../../world/in-world.ts";
import { World, type WorldOptions } from "../../world/world.ts";

/** A number is an added latency, in ms. */
type Fault = "dead" | "silent" | number;

const minuteMs = 60_000;
const timeoutMs = 2000;
const faults: Fault[] = ["dead", "silent", 500];
const one = { body: "1" };
const json = (body: object) => ({ body: JSON.stringify(body) });

beforeEach(() => {
  for (const level of ["log", "warn"] as const)
    vi.spyOn(console, level).mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

/** Runs a test in a store whose registry is evicted, with its leader in enam. The namespace `shop` is missing. */
function inStore(work: (world: World) => Promise<void>, more: Partial<WorldOptions> = {}) {
  const vars = { SLEEP_AFTER_MS: "1000", ...more.vars };
  const world = new World({ regions: replicas, connections: 6, ...more, vars });
  return world.run(async () => {
    await world.succeed("enam", "PUT", "/v1/ns/other");
    await rest(world);
    await work(world);
  });
}

/** Waits until all objects are evicted, and ends all isolates. */
async function rest(world: World): Promise<void> {
  await world.pause(70_000);
  world.forget();
}

function fail(world: World, region: Region, fault: Fault): void {
  if (typeof fault === "number") world.degrade({ region, kind: "latency", degree: fault });
  else world.strikeRegion(region, fault);
}

/** Returns the status of a request that has to end within the timeout. */
async function inTime(world: World, from: Region, method: string, path: string, init = {}) {
  const { status, ms } = await world.ask(from, method, `${path}?timeout=${timeoutMs}`, init);
  expect(ms, `${method} ${path}`).toBeLessThan(timeoutMs);
  return status;
}

const statesOf = (world: World, ids: readonly string[]): Promise<string[]> =>
  Promise.all(ids.map(async (id) => (await world.describe(world.replica(id))).type));

async function membersOf(world: World): Promise<string[]> {
  const { text } = await world.succeed("oc", "GET", "/cluster/members");
  const { members } = JSON.parse(text) as { members: { id: string; region: string }[] };
  return members.map(({ id, region }) => `${id} ${region}`);
}

describe.for([
  ["enam", replicas.join(), replicas],
  ["apac", replicas.join(), replicas],
  ["apac", "auto", regionsNear("apac")],
] as const)("[B1] [B5] A new tenant in %s with REGIONS=%s", ([from, REGIONS, regions]) => {
  test.for(regions.flatMap((region) => faults.map((fault) => [region, fault] as const)))(
    "is served within 2 s if %s has the fault %s",
    ([region, fault]) =>
      inStore(
        async (world) => {
          fail(world, region, fault);
          // An earlier tenant has replaced the leader of the registry.
          if (region === "enam") await world.succeed("wnam", "PUT", "/v1/ns/earlier/keys/a", one);
          const then = [{ op: "put", key: "a", value: "1" }];
          for (const [method, path, init, status] of [
            ["PUT", "/v1/ns/put/keys/a", one, 201],
            ["POST", "/v1/ns/txn/txn", json({ if: [{ key: "a", revision: 0 }], then }), 200],
            ["GET", "/v1/ns/get/keys/a", {}, 404],
          ] as const) {
            await rest(world);
            expect(await inTime(world, from, method, path, init), path).toBe(status);
          }
          for (const namespace of ["put", "txn"])
            expect((await world.succeed(from, "GET", `/v1/ns/${namespace}/keys/a`)).text).toBe("1");
        },
        { vars: { REGIONS } },
      ),
  );
});

test.for(faults)(
  "[B2] [G10] The first put succeeds within 2 s after the region of the registry's leader has got the fault %s",
  (fault) =>
    inStore(async (world) => {
      fail(world, "enam", fault);
      expect(await inTime(world, "enam", "PUT", "/keys/a", one)).toBe(201);
    }),
);

test("[B2] [G10] A creation without a fault waits for the cold start of the registry's leader", () =>
  inStore(async (world) => {
    world.replica("1", systemNamespace).coldStartMs = 700;
    const leaders: string[] = [];
    world.observeCalls(({ request }) => {
      const { takeOverFrom } = (request ?? {}) as Partial<ClientBatch>;
      if (takeOverFrom !== undefined) leaders.push(takeOverFrom);
    });
    await world.succeed("enam", "PUT", "/keys/a", one);
    const { role } = await world.describe(world.replica("1", systemNamespace));
    expect([leaders, role]).toEqual([[], "leader"]);
  }));

test.for(["weur", "eeur", "wnam"] as const)(
  "[B1] [B7] A creation with chosen regions succeeds within 2 s while %s hangs",
  (region) =>
    inStore(async (world) => {
      const regions = ["weur", "eeur", "enam"];
      fail(world, region, "silent");
      expect(await inTime(world, "enam", "PUT", "", json({ regions }))).toBe(201);
      await world.succeed("enam", "PUT", "/keys/a", one);
      world.heal();
      await world.pause(minuteMs);
      expect((await membersOf(world)).map((each) => each.split(" ")[1])).toEqual(regions);
    }),
);

test("[B1] A member that starts more slowly than the others is not left out", () =>
  inStore(
    async (world) => {
      await world.ask("enam", "GET", "/keys/a");
      await rest(world);
      world.replica("3").coldStartMs = 950;
      const counts: number[] = [];
      world.observeCalls(({ path, request }) => {
        if (path === replicaPaths.bootstrap)
          counts.push((request as BootstrapRecord).storages.length);
      });
      await world.succeed("enam", "PUT", "/keys/a", one);
      expect(counts).toEqual([3]);
    },
    { coldStartMs: 550 },
  ));

describe("If the only copy of a registered namespace is late,", () => {
  /** Only replica 3 has the key `a`: replica 2 has never joined, and replica 1 has lost its disk. */
  const withOnlyCopy = (fault: Fault, work: (world: World) => Promise<void>) =>
    inStore(async (world) => {
      for (const from of ["sam", "shop/1", "shop/3"]) world.links.set(`${from} shop/2`, "error");
      await world.succeed("sam", "PUT", "/keys/a", one);
      await rest(world);
      world.wipe("1");
      world.mend();
      fail(world, "weur", fault);
      await work(world);
    });

  test.for([500, 2000, "silent", "dead"] as const)(
    "[B2] [B5] it neither looks empty nor begins again (%s)",
    (fault) =>
      withOnlyCopy(fault, async (world) => {
        for (const [method, path, init, statuses] of [
          ["GET", "/keys/a", {}, [200, 503]],
          ["PUT", "/keys/a", { ...one, headers: { "If-Match": "*" } }, [200, 500, 503]],
          ["PUT", "/keys/a", { body: "2", headers: { "If-None-Match": "*" } }, [412, 500, 503]],
        ] as const) {
          world.forget();
          expect(statuses).toContain((await world.ask("enam", method, path, init)).status);
        }
        world.heal();
        await world.pause(15 * minuteMs);
        expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("1");
      }),
  );

  test("[B1] a write waits for it instead of failing", () =>
    withOnlyCopy(500, async (world) => {
      const { status } = await world.ask("enam", "PUT", "/keys/b", one);
      expect(status).toBe(201);
    }));
});

test("[B1] [B3] A creation waits for a late member that it needs for the record of another request", () =>
  inStore(async (world) => {
    // The record has the storage ids of replicas 1 and 3, and no bootstrap arrives.
    world.links.set("sam shop/2", "error");
    world.observeCalls(({ to, request }) => {
      if (!to.startsWith("_quorumkv") || !JSON.stringify(request)?.includes("group/shop")) return;
      for (const id of ["1", "3"]) world.links.set(`sam shop/${id}`, "error");
    });
    await world.ask("sam", "PUT", "/keys/a", one);
    world.observeCalls(null);
    await rest(world);
    expect(await statesOf(world, ["1", "3"])).toEqual(["uninitialised", "uninitialised"]);
    fail(world, "weur", 400);
    expect((await world.ask("enam", "PUT", "")).status).toBe(201);
  }));

test("[B1] [B6] The creation of the registry waits for a late replica", () => {
  const world = new World({ regions: replicas, vars: { SLEEP_AFTER_MS: "1000" } });
  return world.run(async () => {
    const counts: number[] = [];
    world.observeCalls(({ to, path, request }) => {
      if (to.startsWith("_quorumkv") && path === replicaPaths.bootstrap)
        counts.push((request as BootstrapRecord).storages.length);
    });
    fail(world, "weur", 400);
    await world.succeed("enam", "PUT", "");
    expect(counts).toEqual([3]);
  });
});

test.for(["1", "2"])(
  "[B7] A lost race leaves no object in the wrong region for a later member, if replica %s leads",
  (leader) =>
    inStore(async (world) => {
      // The failed call of the loser places object 5 in wnam, and replica 2 misses its reservation.
      fail(world, "wnam", "dead");
      const [, loser] = await Promise.all([
        world.succeed("enam", "PUT", "/keys/a", one),
        world.pause(150).then(() => world.ask("weur", "PUT", "", json({ replicas: 5 }))),
      ]);
      expect([loser.status, world.replica("5").region]).toEqual([409, "wnam"]);
      world.heal();
      await world.pause(20_000);
      await world.succeed("enam", "POST", "/cluster/leader", json({ replica: leader }));
      await world.succeed("enam", "POST", "/cluster/members", json({ replaces: "3" }));
      await world.pause(minuteMs);
      expect(await membersOf(world)).toEqual(["1 enam", "2 wnam", "6 weur"]);
    }),
);

describe("[B5] [H8] A namespace with other members than the entry replicas", () => {
  const withChosenRegions = (work: (world: World) => Promise<void>) =>
    inStore(async (world) => {
      await world.succeed("enam", "PUT", "", json({ regions: ["apac", "oc", "eeur"] }));
      await world.succeed("enam", "PUT", "/keys/a", one);
      await rest(world);
      await work(world);
    });

  const requests = [
    ["GET", "/keys/a", {}, 200],
    ["PUT", "/keys/b", one, 201],
    ["DELETE", "/keys/a", {}, 204],
  ] as const;

  test.for(["dead", "silent"] as const)(
    "is found if one entry replica is empty, and the others are %s",
    (fate) =>
      withChosenRegions(async (world) => {
        for (const id of ["1", "3"]) world.strike(id, fate);
        for (const [method, path, init, status] of requests) {
          world.wipe("2");
          world.forget();
          expect((await world.ask("wnam", method, path, init)).status, method).toBe(status);
        }
        expect((await world.ask("wnam", "GET", "/keys/a")).status).toBe(404);
      }),
  );

  test("does not look empty if all entry replicas are", () =>
    withChosenRegions(async (world) => {
      for (const id of ["1", "2", "3"]) world.wipe(id);
      expect((await world.succeed("wnam", "GET", "/keys/a")).text).toBe("1");
    }));
});

describe("[B5] Reads of a missing namespace", () => {
  const read = async (world: World): Promise<number> =>
    (await world.ask("enam", "GET", "/keys/a")).status;

  test("share their calls in an isolate", () =>
    inStore(async (world) => {
      const [count, gapMs] = [200, 5];
      await read(world);
      const { requests } = await world.count(async () => {
        const reads = Array.from({ length: count }, (_, i) =>
          world.pause(i * gapMs).then(() => read(world)),
        );
        expect(new Set(await Promise.all(reads))).toEqual(new Set([404]));
      });
      // Each batch lasts until the farthest replica has responded. It makes one read, and asks three replicas and two signposts.
      const batches = Math.ceil((count * gapMs) / roundTripMs("enam", "weur")) + 1;
      expect(requests).toBeLessThanOrEqual(6 * batches);
    }));

  test("end with the first write of another isolate, although the nearest replica has missed it", () =>
    inStore(async (world) => {
      await world.succeed("wnam", "GET", "/v1/ns");
      for (const from of ["wnam", "shop/2", "shop/3"]) world.links.set(`${from} shop/1`, "error");
      expect(await read(world)).toBe(404);
      const readMs = Date.now();
      await world.succeed("wnam", "PUT", "/keys/a", one);
      // The isolate remembers for a second that all replicas were empty.
      expect(Date.now() - readMs).toBeLessThan(1000);
      expect(await read(world)).toBe(200);
    }));
});

test("[B5] [M13] A read starts the replacement of a wiped follower of a sleeping group", () =>
  inStore(async (world) => {
    await world.succeed("enam", "PUT", "/keys/a", one);
    await rest(world);
    world.wipe("2");
    expect((await world.succeed("weur", "GET", "/keys/a")).text).toBe("1");
    await world.pause(minuteMs);
    // A request for the members would wake the group by itself.
    expect(await statesOf(world, ["2", "4"])).toEqual(["left", "status"]);
  }));
