/** The simulated platform itself: the costs, limits and faults on which the other tests rely. */
import { createReadStream } from "node:fs";
import { open, readFile, writeFile } from "node:fs/promises";
import { devNull } from "node:os";
import { afterEach, describe, expect, test, vi } from "vitest";
import { replicaOrigin, replicaPaths } from "../../src/protocol/replica-call.ts";
import { Replica } from "../../src/replica/replica.ts";
import { inWorld, replicas } from "./in-world.ts";
import { World } from "./world.ts";

afterEach(() => vi.restoreAllMocks());

const sleeping = { vars: { SLEEP_AFTER_MS: "1000" } };

const readAt = (world: World, id: string) =>
  world.ask("enam", "GET", `/replicas/${id}/keys/a?consistency=any`);

const call = (world: World, name: string): Promise<string> =>
  world.callObject(name, replicaPaths.status, {}).then(
    (response) => response.text(),
    (error: unknown) => (error as Error).message,
  );

interface Inside {
  readonly ctx: DurableObjectState;
  readonly env: { readonly REPLICA: DurableObjectNamespace };
}

/** Runs a test in a world whose objects handle calls by `fetch`. */
function withObjects(
  fetch: (inside: Inside) => Promise<Response>,
  work: (world: World) => Promise<void>,
): Promise<void> {
  vi.spyOn(Replica.prototype, "fetch").mockImplementation(function (this: Replica) {
    return fetch(this as unknown as Inside);
  });
  const world = new World({ regions: replicas });
  return world.run(() => work(world));
}

test("An object is evicted after 10 idle seconds, and then needs a cold start", async () => {
  await inWorld(sleeping, async (world) => {
    await world.pause(30_000);
    const timesMs: number[] = [];
    for (const idleMs of [9900, 10_100, 0]) {
      timesMs.push((await readAt(world, "1")).ms);
      await world.pause(idleMs);
    }
    expect(timesMs).toEqual([200, 0, 200]);
  });
});

test("A timer keeps its object in memory, and ends with a crash", async () => {
  let fired = 0;
  const setTimer = (): Promise<Response> => {
    setTimeout(() => fired++, 60_000);
    return Promise.resolve(new Response());
  };
  await withObjects(setTimer, async (world) => {
    await Promise.all([call(world, "shop/1"), call(world, "shop/2")]);
    world.restart("2");
    await world.pause(65_000);
    expect([fired, world.replica("1").isInMemory]).toEqual([1, true]);
  });
});

test("A chain of calls ends at depth 16", async () => {
  const callNext = ({ ctx, env: { REPLICA } }: Inside): Promise<Response> =>
    REPLICA.get(REPLICA.idFromName(`${ctx.id.name}1`)).fetch(
      `${replicaOrigin}${replicaPaths.status}`,
    );
  await withObjects(callNext, async (world) => {
    const counts = await world.count(async () => {
      expect(await call(world, "shop/1")).toMatch(/^Subrequest depth limit exceeded/);
    });
    // The edge is the first link of the chain.
    expect(counts.requests).toBe(15);
  });
});

test("Calls overtake each other", async () => {
  let served = 0;
  await withObjects(
    () => Promise.resolve(new Response(String(served++))),
    async (world) => {
      await world.ask("weur", "GET", "/v1/ns/far/keys/a");
      served = 0;
      const order = await Promise.all(Array.from({ length: 10 }, () => call(world, "far/3")));
      expect(order).not.toEqual(order.toSorted());
    },
  );
});

test("A crash fails a pending call, and loses its alarm unless that is durable", async () => {
  const setAlarm = async ({ ctx }: Inside): Promise<Response> => {
    await ctx.storage.setAlarm(60_000);
    return new Response("set");
  };
  await withObjects(setAlarm, async (world) => {
    const pending = call(world, "shop/1");
    while (world.alarms.length === 0) await world.pause(1);
    world.restart("1");
    expect([await pending, world.alarms]).toEqual(["shop/1 was reset", []]);
    expect(await call(world, "shop/1")).toBe("set");
    world.restart("1");
    expect(world.alarms).toEqual(["shop/1"]);

    world.strike("1", "dead");
    expect((await world.count(() => world.pause(120_000))).alarmsRung).toBe(0);
    world.strike("1", null);
    expect((await world.count(() => world.pause(120_000))).alarmsRung).toBe(1);
    expect(world.alarms).toEqual([]);
  });
});

test("The outage of a region includes objects that are created meanwhile", async () => {
  const world = new World({ regions: replicas });
  await world.run(async () => {
    world.strikeRegion("weur", "dead");
    await world.succeed("enam", "PUT", "/v1/ns/other/keys/a", { body: "1" });
    expect(world.replica("3", "other").counts.starts).toBe(0);
    world.heal();
    await world.pause(5000);
    expect(world.replica("3", "other").counts.rows).toBeGreaterThan(0);
  });
});

test.each([
  ["request", 0],
  ["response", 1],
  ["error", 0],
  ["limit", 0],
] as const)("With the link fault %s, a call fails after %i deliveries", async (fault, expected) => {
  await inWorld(sleeping, async (world) => {
    await world.pause(30_000);
    world.links.set("enam shop/2", fault);
    const { requests } = await world.count(async () => {
      expect((await readAt(world, "2")).status).toBe(503);
    });
    expect(requests).toBe(expected);
  });
});

test("A watch survives the eviction of its replica", async () => {
  await inWorld(sleeping, async (world) => {
    const reader = (await world.fetch("weur", "GET", "/watch?key=b")).body!.getReader();
    await world.pause(40_000);
    const watched = world.replicas().filter(({ sockets }) => sockets.watches.length > 0);
    // The checks of the watch keep its replica from being idle, but the platform can evict it anyway.
    for (const replica of watched) replica.evict();
    expect(
      watched.map(({ isInMemory, sockets }) => [isInMemory, sockets.watches.length > 0]),
    ).toEqual([[false, true]]);
    await world.succeed("enam", "PUT", "/keys/b", { body: "1" });
    let text = "";
    while (!text.includes('"key":"b"'))
      text += new TextDecoder().decode((await reader.read()).value);
    expect(world.errors).toEqual([]);
  });
});

describe("A test that times out", () => {
  const realNow = Date.now;
  let steps = 0;

  test.fails("has an endless world", { timeout: 50 }, () => {
    const world = new World({ regions: replicas });
    return world.run(async () => {
      for (; ; steps++) await world.pause(1);
    });
  });

  test("leaves the real clock, and no world that runs beside the next one", async () => {
    expect(Date.now).toBe(realNow);
    const before = steps;
    await inWorld(sleeping, (world) => world.pause(1000));
    expect(steps).toBe(before);
  });
});

test.each([
  ["readFile", () => readFile(import.meta.filename)],
  ["writeFile", () => writeFile(devNull, "text")],
  ["a stream", () => createReadStream(import.meta.filename).toArray()],
  ["a handle", async () => (await open(import.meta.filename)).close()],
])("The clock stands still while the work waits for a real file: %s", (_, useFile) =>
  inWorld({}, async () => {
    const startMs = Date.now();
    for (let i = 0; i < 20; i++) await useFile();
    expect(Date.now()).toBe(startMs);
  }),
);
