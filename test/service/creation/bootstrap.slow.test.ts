/** The creation of groups: while a region is down, and never a second time. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import type { FailureMode } from "../../world/object.ts";
import { World, type WorldOptions } from "../../world/world.ts";

const regions: Region[] = ["enam", "wnam", "weur"];
const fates: FailureMode[] = ["dead", "silent"];
const minuteMs = 60_000;

beforeEach(() => {
  for (const level of ["log", "warn", "error"] as const)
    vi.spyOn(console, level).mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

function inNewWorld(
  work: (world: World) => Promise<void>,
  options: Partial<WorldOptions> = {},
): Promise<void> {
  const vars = { SLEEP_AFTER_MS: "1000", ...options.vars };
  const world = new World({ regions, ...options, vars });
  return world.run(() => work(world));
}

const put = async (world: World, key: string, from: Region = "sam") =>
  (await world.ask(from, "PUT", `/keys/${key}`, { body: "1" })).status;

const get = async (world: World, key: string, from: Region = "sam") =>
  (await world.ask(from, "GET", `/keys/${key}`)).status;

async function createRegistry(world: World): Promise<void> {
  await world.succeed("enam", "PUT", "/v1/ns/other");
  await world.pause(30_000);
  world.forget();
}

const states = (world: World, ids = ["1", "2", "3"]) =>
  Promise.all(ids.map(async (id) => (await world.describe(world.replica(id))).type));

async function call(world: World, name: string, path: string, body: object = {}) {
  const init = { method: "POST", body: toBytes(body) };
  const response = await world.callObject(name, path, init);
  return fromBytes<Record<string, unknown>>(await response.arrayBuffer());
}

/** Changes a key of the registry, which no client can do. */
async function deleteRecord(world: World): Promise<void> {
  const request = { type: "delete", key: "group/shop", requestId: "r", floor: 0 };
  const batch = { version: 2, requests: [request] };
  const { results } = await call(world, "_quorumkv/1", replicaPaths.client, batch);
  expect(results).toMatchObject([{ deleted: true }]);
}

const outages = regions.flatMap((region) =>
  fates.flatMap((fate) => ["new", "used"].map((store) => [region, fate, store] as const)),
);

describe.each(outages)("While %s is %s, in a %s store,", (region, fate, store) => {
  const duringOutage = (work: (world: World) => Promise<void>) =>
    inNewWorld(async (world) => {
      if (store === "used") await createRegistry(world);
      world.strikeRegion(region, fate);
      await work(world);
    });

  test("[B1] [H1] a write creates a namespace, and the missing replica joins later", () =>
    duringOutage(async (world) => {
      expect(await put(world, "a")).toBe(201);
      await world.pause(5 * minuteMs);
      world.heal();
      await world.pause(15 * minuteMs);
      expect(await states(world)).toEqual(["status", "status", "status"]);
      const objects = [...world.objects.values()];
      expect(objects.filter(({ alarmMs, erasureMs }) => alarmMs !== erasureMs)).toEqual([]);
      expect(await get(world, "a", "weur")).toBe(200);
    }));

  test("[B1] a PUT creates a namespace", () =>
    duringOutage(async (world) => {
      expect((await world.ask("sam", "PUT", "")).status).toBe(201);
      expect(await put(world, "a", "oc")).toBe(201);
    }));

  test("[B5] a missing namespace can be listed and streamed", () =>
    duringOutage(async (world) => {
      const read = async (path: string, headers = {}) =>
        JSON.parse((await world.succeed("sam", "GET", path, { headers })).text);
      expect(await read("/keys")).toMatchObject({ keys: [], revision: 0 });
      expect(await read("/keys?count")).toMatchObject({ count: 0 });
      const streamed = await read("/keys", { Accept: "application/x-ndjson" });
      expect(streamed).toEqual({ done: true, count: 0, revision: 0 });
    }));

  test("a watch opens before and after the namespace exists", () =>
    duringOutage(async (world) => {
      const poll = async () => (await world.ask("sam", "GET", "/watch?wait=0")).status;
      expect(await poll()).toBe(200);
      expect(await put(world, "a")).toBe(201);
      expect(await poll()).toBe(200);
    }));

  test("[B5] a namespace is empty until a conditional write creates it", () =>
    duringOutage(async (world) => {
      expect(await get(world, "a")).toBe(404);
      const request = { body: "1", headers: { "If-None-Match": "*" } };
      const write = async () => (await world.ask("sam", "PUT", "/keys/a", request)).status;
      const first = await write();
      // Each step waits for a region that hangs, so clients may have to retry once.
      expect(first === 503 && fate === "silent" ? await write() : first).toBe(201);
    }));
});

test("[B5] An isolate that has found the registry missing uses its batchers only once it exists", () =>
  inNewWorld(async (world) => {
    world.strikeRegion("enam", "silent");
    expect(await get(world, "a")).toBe(404);
    // The calls of the first read end meanwhile.
    await world.pause(5000);
    let batcherCalls = 0;
    world.observeCalls(({ from, to }) => {
      if (from === "sam" && to.startsWith("_quorumkv/batcher")) batcherCalls++;
    });
    expect([await get(world, "a"), batcherCalls]).toEqual([404, 0]);
    await world.succeed("weur", "PUT", "/v1/ns/other");
    // The first of these reads finds the group of the registry.
    expect([await get(world, "a"), await get(world, "a")]).toEqual([404, 404]);
    expect(batcherCalls).toBeGreaterThan(0);
  }));

test("[B5] Replica 1 serves no empty state after the others have created the group without it", () =>
  inNewWorld(async (world) => {
    await createRegistry(world);
    expect(await get(world, "a", "enam")).toBe(404);
    for (const other of ["2", "3", "weur"]) world.cut("1", other);
    expect(await put(world, "a", "weur")).toBe(201);
    expect(await get(world, "a", "enam")).toBe(200);
  }));

test.each([1, 2, 3, 4, 5])(
  "[B2] Edges that reach different replicas create one group (%i)",
  (seed) =>
    inNewWorld(
      async (world) => {
        await createRegistry(world);
        // Replica 1 alone, and replicas 2 and 3 of three, are majorities without a common member.
        world.links.set("weur shop/1", "error");
        world.cut("1", "2");
        world.cut("1", "3");
        const create = (from: Region, replicas: number) =>
          world.ask(from, "PUT", "", { body: JSON.stringify({ replicas }) });
        const late = world.pause(100 * seed - 100).then(() => create("enam", 1));
        const responses = await Promise.all([create("weur", 3), late]);
        expect(responses.filter(({ status }) => status === 201)).toHaveLength(1);
        await world.pause(5000);
        const [first, second] = await states(world);
        expect(new Set([first, second])).toEqual(new Set(["status", "uninitialised"]));
      },
      { seed },
    ),
);

describe("After one lost disk, with a replica that has never joined and the third out of reach,", () => {
  /** Only replica 3 has the key `a`. */
  async function loseReplica1(world: World, isRecorded: boolean): Promise<void> {
    await createRegistry(world);
    for (const from of ["sam", "shop/1", "shop/3"]) world.links.set(`${from} shop/2`, "error");
    expect(await put(world, "a")).toBe(201);
    if (!isRecorded) await deleteRecord(world);
    await world.pause(minuteMs);
    world.wipe("1");
    world.strike("3", "dead");
    world.mend();
    world.forget();
  }

  test.each([
    ["this release", true],
    ["an earlier release", false],
  ])("[B2] [B4] [B5] a group of %s is not created again, and no key is missing", (_, isRecorded) =>
    inNewWorld(async (world) => {
      await loseReplica1(world, isRecorded);
      const write = await world.ask("enam", "PUT", "/keys/b", { body: "1" });
      expect(JSON.parse(write.text)).toMatchObject({
        status: 503,
        outcome: "not_applied",
        detail: expect.stringContaining("those that may have its data cannot be reached"),
      });
      expect((await world.ask("wnam", "PUT", "")).status).toBe(503);
      expect((await world.ask("oc", "DELETE", "?confirm=shop")).status).toBe(503);
      expect(await get(world, "a")).toBe(503);
      expect((await states(world)).slice(0, 2)).toEqual(["uninitialised", "uninitialised"]);
      world.heal();
      await world.pause(15 * minuteMs);
      expect([await get(world, "a"), await put(world, "b")]).toEqual([200, 201]);
    }),
  );
});

describe("A creation that was interrupted after its record was stored", () => {
  async function interrupt(world: World): Promise<void> {
    await createRegistry(world);
    world.observeCalls(({ to, request }) => {
      if (!to.startsWith("_quorumkv") || !JSON.stringify(request)?.includes("group/shop")) return;
      for (const id of ["1", "2", "3"]) world.links.set(`sam shop/${id}`, "error");
    });
    // The write was sent beside the bootstrap, so its outcome is unknown (B8).
    expect(await put(world, "a")).toBe(500);
    world.observeCalls(null);
    await world.pause(2 * minuteMs);
    world.mend();
    expect(await states(world)).toEqual(Array(3).fill("uninitialised"));
  }

  test.each(["1", "2"])("[B3] is completed by the next write while replica %s is down", (id) =>
    inNewWorld(async (world) => {
      await interrupt(world);
      world.strike(id, "dead");
      expect(await put(world, "a", "weur")).toBe(201);
    }),
  );

  test("[B3] counts no vote of a replica that has lost its storage since", () =>
    inNewWorld(async (world) => {
      await interrupt(world);
      world.wipe("1");
      // Replica 2 bootstraps, and reaches only replica 1.
      world.cut("2", "3");
      expect(await put(world, "a", "weur")).toBeGreaterThanOrEqual(500);
      expect((await states(world))[0]).toBe("left");
      world.heal();
      await world.pause(minuteMs);
      expect(await put(world, "b", "weur")).toBe(201);
    }));

  test("is forgotten after a deletion, so that other members can be chosen", () =>
    inNewWorld(async (world) => {
      await interrupt(world);
      expect((await world.ask("weur", "DELETE", "?confirm=shop")).status).toBe(404);
      expect((await world.ask("weur", "PUT", "", { body: '{"replicas":1}' })).status).toBe(201);
      expect(await states(world)).toEqual(["status", "left", "left"]);
    }));
});

test("[B3] A replica refuses a record without its storage id", () =>
  inNewWorld(async (world) => {
    const { storage } = await call(world, "shop/1", replicaPaths.reserve);
    const members = [{ id: "1", region: "enam" }];
    const bootstrap = () =>
      call(world, "shop/1", replicaPaths.bootstrap, {
        version: 1,
        members,
        storages: [["1", storage]],
      });
    world.restart("1");
    expect(await bootstrap()).toEqual({ type: "founded" });
    expect(await bootstrap()).toEqual({ type: "exists" });
    world.wipe("1");
    expect(await bootstrap()).toEqual({ type: "unavailable" });
    await call(world, "shop/1", replicaPaths.reserve);
    expect(await bootstrap()).toEqual({ type: "unavailable" });
  }));

test("[B2] A namespace whose only replica has lost its storage begins again only after a deletion", () =>
  inNewWorld(
    async (world) => {
      await put(world, "a");
      await world.pause(2 * minuteMs);
      world.wipe("1");
      const { status, text } = await world.ask("sam", "PUT", "/keys/b", { body: "1" });
      expect([status, text]).toEqual([503, expect.stringContaining("first send DELETE")]);
      expect((await world.ask("sam", "DELETE", "?confirm=shop")).status).toBe(404);
      expect(await put(world, "b")).toBe(201);
    },
    { regions: ["enam"] },
  ));

test("A namespace with one replica is not created again while that is down", () =>
  inNewWorld(async (world) => {
    await world.succeed("enam", "PUT", "", { body: '{"replicas":1}' });
    await put(world, "a");
    world.strike("1", "dead");
    world.forget();
    // The put has guessed the dead replica, so its outcome is unknown.
    expect([await put(world, "b"), await get(world, "a")]).toEqual([500, 503]);
    world.heal();
    expect(await get(world, "a")).toBe(200);
  }));

test.each([200, 1000])(
  "The first write to a store succeeds with cold starts of %i ms",
  (coldStartMs) =>
    inNewWorld(async (world) => expect(await put(world, "a", "oc")).toBe(201), { coldStartMs }),
);

test.each([true, false])(
  "[B6] After REPLICAS was raised from 1, the new replicas create no second registry or group; with referrals: %s",
  (hasReferrals) =>
    inNewWorld(async (world) => {
      // A registry of an earlier release has sent no referrals.
      for (const id of hasReferrals ? [] : ["2", "3", "signpost-enam", "signpost-weur"])
        world.links.set(`_quorumkv/1 _quorumkv/${id}`, "error");
      // As in a store that began with one replica.
      for (const namespace of ["_quorumkv", "shop"]) {
        const { storage } = await call(world, `${namespace}/1`, replicaPaths.reserve);
        const record = { members: [{ id: "1", region: "enam" }], storages: [["1", storage]] };
        await call(world, `${namespace}/1`, replicaPaths.bootstrap, { version: 1, ...record });
      }
      await world.succeed("enam", "PUT", "");
      expect(await put(world, "a")).toBe(201);
      await world.pause(minuteMs);
      world.strikeRegion("enam", "dead");
      world.forget();
      // The put has guessed the dead replica, so its outcome is unknown.
      expect([await put(world, "b"), await get(world, "a")]).toEqual([500, 503]);
      expect((await world.ask("weur", "PUT", "/v1/ns/other")).status).toBe(503);
      world.heal();
      expect((await world.ask("weur", "PUT", "/v1/ns/other")).status).toBe(201);
      expect(await get(world, "a")).toBe(200);
    }),
);

test("[B3] A creation is not resumed if an unrecorded member may have lost the data", () =>
  inNewWorld(async (world) => {
    await createRegistry(world);
    // The record has replicas 1 and 2, and the write is at 1 and 3.
    for (const link of ["sam shop/3", "shop/1 shop/2", "shop/3 shop/2"])
      world.links.set(link, "error");
    expect(await put(world, "a")).toBe(201);
    await world.pause(minuteMs);
    world.wipe("3");
    world.strike("1", "dead");
    world.mend();
    world.forget();
    // The put has guessed the dead replica, so its outcome is unknown.
    expect([await put(world, "b"), await get(world, "a")]).toEqual([500, 503]);
    world.heal();
    await world.pause(15 * minuteMs);
    expect(await get(world, "a")).toBe(200);
  }));

describe("[B4] A namespace with one replica that an earlier release has deleted", () => {
  async function deleteAsEarlierRelease(world: World): Promise<void> {
    await world.succeed("enam", "PUT", "", { body: '{"replicas":1}' });
    await world.succeed("enam", "DELETE", "?confirm=shop");
    await deleteRecord(world);
    await world.pause(2 * minuteMs);
    // That release has stored no referrals.
    for (const id of ["2", "3"]) world.wipe(id);
  }

  test.each([0, 15])("gives way to a group that began without it, after %i minutes", (minutes) =>
    inNewWorld(async (world) => {
      await deleteAsEarlierRelease(world);
      world.strike("1", "dead");
      world.forget();
      expect(await put(world, "a", "weur")).toBe(201);
      await world.pause(60 * minuteMs);
      world.heal();
      await world.pause(minutes * minuteMs);
      const isWritten = (await put(world, "b", "enam")) === 201;
      await world.pause(15 * minuteMs);
      expect((await states(world))[0]).toBe("left");
      expect([await get(world, "a", "enam"), await get(world, "b", "weur")]).toEqual([
        200,
        isWritten ? 200 : 404,
      ]);
    }),
  );

  test("is not created again beside such a group by an edge that reaches only replica 1", () =>
    inNewWorld(async (world) => {
      await deleteAsEarlierRelease(world);
      world.strike("1", "dead");
      world.forget();
      expect(await put(world, "a", "weur")).toBe(201);
      await world.pause(60 * minuteMs);
      world.heal();
      for (const id of ["2", "3"]) world.cut("weur", id);
      expect((await world.ask("weur", "PUT", "")).status).toBeGreaterThanOrEqual(500);
      world.mend();
      await world.pause(15 * minuteMs);
      expect(await get(world, "a", "enam")).toBe(200);
    }));

  test("keeps its group if it is created again first", () =>
    inNewWorld(async (world) => {
      await deleteAsEarlierRelease(world);
      expect(await put(world, "a")).toBe(201);
      await world.succeed("enam", "DELETE", "?confirm=shop");
      world.strike("1", "dead");
      // The put has guessed a dead replica, so its outcome is unknown.
      expect(await put(world, "a", "weur")).toBe(500);
      expect(await states(world, ["2", "3"])).not.toContain("status");
      world.heal();
      expect(await put(world, "a", "weur")).toBe(201);
    }));
});

test.each([true, false])(
  "[B2] [B4] A group with more replicas than the settings survives the lost disk of replica 1 (record: %s)",
  (isRecorded) =>
    inNewWorld(
      async (world) => {
        await put(world, "a");
        if (!isRecorded) await deleteRecord(world);
        await world.pause(2 * minuteMs);
        // The group gets no request with these settings, so it has no signposts, like one of an earlier release.
        world.deploy({ REPLICAS: "1" });
        world.wipe("1");
        world.forget();
        expect((await world.ask("oc", "DELETE", "?confirm=shop")).status).toBe(503);
        await put(world, "b");
        await world.pause(minuteMs);
        world.forget();
        expect(await get(world, "a")).toBe(200);
      },
      { vars: { SLEEP_AFTER_MS: "1000" } },
    ),
);

test("The status of a group that began without replica 1 is no 404 while only that responds", () =>
  inNewWorld(async (world) => {
    world.strikeRegion("enam", "dead");
    await put(world, "a");
    world.strikeRegion("enam", null);
    for (const id of ["2", "3"]) world.strike(id, "dead");
    expect((await world.ask("oc", "GET", "/cluster")).status).toBe(200);
  }));

test("[B2] A namespace that has grown from one replica is not forgotten after that has lost its disk", () =>
  inNewWorld(
    async (world) => {
      await put(world, "a");
      for (const region of ["wnam", "weur"])
        await world.succeed("enam", "POST", "/cluster/members", {
          body: JSON.stringify({ region }),
        });
      await world.pause(2 * minuteMs);
      // A group of an earlier release has no signposts.
      for (const signpost of world.signposts()) signpost.wipe();
      world.wipe("1");
      world.forget();
      expect((await world.ask("oc", "DELETE", "?confirm=shop")).status).toBe(503);
      await put(world, "b");
      await world.pause(minuteMs);
      expect(await get(world, "a")).toBe(200);
    },
    { regions: ["enam"] },
  ));

test("[B4] The deletion of a namespace without a record leaves no room for a second group", () =>
  inNewWorld(async (world) => {
    await createRegistry(world);
    for (const from of ["sam", "shop/1", "shop/3"]) world.links.set(`${from} shop/2`, "error");
    await put(world, "a");
    await deleteRecord(world);
    await world.succeed("sam", "DELETE", "?confirm=shop");
    await world.pause(minuteMs);
    world.wipe("1");
    world.strike("3", "dead");
    world.mend();
    world.forget();
    expect(await put(world, "b")).toBe(503);
  }));
