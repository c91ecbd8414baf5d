/** Replicas whose objects lose their storage. */
import { afterEach, expect, test, vi } from "vitest";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import type { PeerRequest, PeerResponse } from "../../../src/protocol/peer.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import { World } from "../../world/world.ts";

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const sleeping = { vars: { SLEEP_AFTER_MS: "2000" } };

const put = (world: World, body: string): Promise<unknown> =>
  world.succeed("enam", "PUT", "/keys/a", { body });

/** The value, or the status of a failure. */
async function read(world: World): Promise<string | number> {
  const { status, text } = await world.ask("weur", "GET", "/keys/a");
  return status === 200 ? text : status;
}

/** The members once all changes have ended, for an edge that has not known the group before. */
async function members(world: World): Promise<string[]> {
  await world.pause(30_000);
  const { text } = await world.succeed("oc", "GET", "/cluster/members");
  const found = JSON.parse(text) as { members: { id: string; region: string; role: string }[] };
  return found.members.map(({ id, region, role }) => `${id} ${region} ${role}`);
}

/** Only replicas 1 and 2 have the value 2. */
async function writeWithout3(world: World): Promise<void> {
  world.cut("1", "3");
  await put(world, "2");
}

type Exchange = (
  request: PeerRequest,
  pass: (request: PeerRequest) => Promise<PeerResponse>,
) => Promise<PeerResponse>;

/** Lets a test see and change the calls between replicas. */
function intercept(exchange: Exchange): void {
  const { value: handle } = Object.getOwnPropertyDescriptor(Replica.prototype, "fetch")!;
  vi.spyOn(Replica.prototype, "fetch").mockImplementation(async function (this: Replica, call) {
    if (!call.url.endsWith(replicaPaths.peer)) return handle.call(this, call);
    const response = await exchange(fromBytes(await call.arrayBuffer()), async (request) => {
      const passed = new Request(call.url, { method: "POST", body: toBytes(request) });
      return fromBytes(await (await handle.call(this, passed)).arrayBuffer());
    });
    return new Response(toBytes(response));
  });
}

const unchanged = ["1 enam voter", "2 wnam voter", "3 weur voter"];
const without1 = ["2 wnam voter", "3 weur voter", "4 enam voter"];
const without2 = ["1 enam voter", "3 weur voter", "4 wnam voter"];

test.each([
  ["running", []],
  ["restarted", ["2", "3"]],
])("[M13] A wiped replica elects no %s one that lacks an acknowledged write", async (_, ids) => {
  await inWorld({}, async (world) => {
    await writeWithout3(world);
    world.wipe("2");
    world.strike("1", "dead");
    for (let round = 0; round < 2; round++) {
      for (const id of ids) world.restart(id);
      await world.pause(20_000);
      expect(await read(world)).toBe(503);
    }
    expect(world.errors).toEqual([]);
    world.mend();
    world.strike("1", null);
    expect(await read(world)).toBe("2");
    expect(await members(world)).toEqual(without2);
  });
});

test("[M13] A wiped bootstrap replica that bootstraps again elects no replica that lacks a write", async () => {
  await inWorld({}, async (world) => {
    await writeWithout3(world);
    world.wipe("1");
    world.strike("2", "dead");
    world.mend();
    // A new edge has seen no write, so it does not show the bootstrap replica that the group exists.
    await world.ask("sam", "PUT", "/keys/b", { body: "1" });
    await world.pause(20_000);
    expect(await read(world)).toBe(503);
    world.strike("2", null);
    await world.pause(20_000);
    expect(await read(world)).toBe("2");
    expect(await members(world)).toEqual(without1);
  });
});

test("[M13] A bootstrap replica that has bootstrapped again leaves when its own request is refused", async () => {
  await inWorld(sleeping, async (world) => {
    await world.pause(30_000);
    world.wipe("1");
    const log = vi.spyOn(console, "log");
    // Only a request of a peer could tell the bootstrap replica otherwise.
    for (const id of ["2", "3"]) world.links.set(`shop/${id} shop/1`, "request");
    const post = async (path: string, body: object) => {
      const response = await world.callObject("shop/1", path, {
        method: "POST",
        body: toBytes(body),
      });
      return fromBytes<Record<string, unknown>>(await response.arrayBuffer());
    };
    // No edge does this, since the registry has another record.
    const { storage } = await post(replicaPaths.reserve, {});
    const initialMembers = replicas.map((region, i) => ({ id: String(i + 1), region }));
    await post(replicaPaths.bootstrap, {
      version: 1,
      members: initialMembers,
      storages: [["1", storage]],
    });
    await world.pause(1000);
    world.mend();
    await world.pause(5000);
    expect(log).toHaveBeenCalledWith(expect.stringMatching(/shop.1 has left .* lost its storage/));
    log.mockRestore();
    expect(await read(world)).toBe("1");
  });
});

test("The leader replaces a wiped follower in its region, and logs one line", async () => {
  await inWorld({}, async (world) => {
    world.wipe("2");
    expect(await members(world)).toEqual(without2);
    expect(world.errors).toEqual([
      expect.stringMatching(/replica 2 HAS LOST ITS STORAGE.* replaces it/),
    ]);
    world.strike("1", "dead");
    expect(await read(world)).toBe("1");
  });
});

test.each([
  ["bootstrap replica", "write", "1", without1],
  ["bootstrap replica", "read", "1", without1],
  ["follower", "write", "2", without2],
])("A wiped %s of a sleeping group is replaced after a %s", async (_, request, id, expected) => {
  await inWorld(sleeping, async (world) => {
    await world.pause(30_000);
    for (const each of ["1", "2", "3"]) world.restart(each);
    world.wipe(id);
    if (request === "read") expect(await read(world)).toBe("1");
    // The election after the loss of a leader can take longer than a request waits.
    else await world.ask("enam", "PUT", "/keys/b", { body: "1" });
    expect(await members(world)).toEqual(expected);
    expect(await read(world)).toBe("1");
  });
});

test("A new edge finds the group after all founding members were wiped in turn", async () => {
  await inWorld({}, async (world) => {
    for (const id of ["2", "3", "1"]) {
      world.wipe(id);
      await world.pause(30_000);
      world.restart(id);
    }
    expect(await members(world)).toEqual(["4 wnam voter", "5 weur voter", "6 enam voter"]);
    expect(await read(world)).toBe("1");
  });
});

test("Two wiped replicas of five are replaced one after the other", async () => {
  await inWorld({ regions: ["enam", "wnam", "weur", "apac", "oc"] }, async (world) => {
    world.wipe("2");
    world.wipe("3");
    const regions = (await members(world)).map((member) => member.slice(2));
    expect(regions.slice(3).toSorted()).toEqual(["weur voter", "wnam voter"]);
    expect(regions.slice(0, 3)).toEqual(["enam voter", "apac voter", "oc voter"]);
    expect(world.errors).toEqual([
      expect.stringMatching(/replaces it$/),
      expect.stringMatching(/replaces it after the present change/),
    ]);
  });
});

test("A group is rebuilt after two of three replicas were wiped", async () => {
  await inWorld({}, async (world) => {
    world.wipe("1");
    world.wipe("2");
    await world.pause(20_000);
    expect(await read(world)).toBe(503);
    const confirm = "I accept that acknowledged writes may be lost";
    const body = JSON.stringify({ survivor: "3", lost: ["1", "2"], confirm });
    await world.succeed("weur", "POST", "/cluster/rebuild", { body });
    await world.succeed("weur", "POST", "/cluster/members", { body: '{"region":"enam"}' });
    expect(await members(world)).toEqual(["3 weur voter", "104 enam voter"]);
    expect(await read(world)).toBe("1");
  });
});

test.each(["dead", "silent"] as const)("A replica that was %s stays a member", async (fate) => {
  await inWorld(sleeping, async (world) => {
    for (const id of ["2", "1", "3"]) {
      world.strike(id, fate);
      await world.pause(60_000);
      await put(world, id);
      world.strike(id, null);
      world.restart(id);
      await put(world, id);
    }
    expect(await members(world)).toEqual(unchanged);
    expect(world.errors).toEqual([]);
  });
});

test("A replica of an earlier release stays a member, also after its upgrade", async () => {
  let isUpgraded = false;
  intercept(async (request, pass) => {
    if (isUpgraded || ![request.from, request.to].includes("3")) return pass(request);
    const { storages: _, ...earlierRequest } = request;
    const { storage: __, ...earlierResponse } = await pass(earlierRequest);
    return earlierResponse;
  });
  await inWorld({}, async (world) => {
    for (const replica of ["3", "2"]) {
      await world.succeed("enam", "POST", "/cluster/leader", { body: JSON.stringify({ replica }) });
      await put(world, replica);
      expect(await members(world)).toEqual(unchanged);
      isUpgraded = true;
    }
    expect(world.errors).toEqual([]);
  });
});

test("[M13] A replica that has joined again leaves when a peer knows its first storage", async () => {
  let isNamed = true;
  intercept((request, pass) => {
    const { storages: _, ...unnamed } = request;
    return pass(isNamed ? request : unnamed);
  });
  await inWorld({}, async (world) => {
    const log = vi.spyOn(console, "log");
    // No change of members can be committed, so the replica is not removed.
    world.strike("3", "dead");
    world.wipe("2");
    isNamed = false;
    await expect(put(world, "2")).rejects.toThrow(/answered with 50/);
    isNamed = true;
    await world.pause(10_000);
    expect(log).toHaveBeenCalledWith(expect.stringMatching(/shop.2 has left .* lost its storage/));
    log.mockRestore();
  });
});

test("[M13] A replica keeps the first storage id that it has learnt of a peer", async () => {
  await inWorld({}, async (world) => {
    intercept((request, pass) => {
      if (request.from !== "1" || request.to !== "3") return pass(request);
      const storages = request.storages!.map(([id, own]) => [id, id === "2" ? 7 : own] as const);
      return pass({ ...request, storages });
    });
    await world.pause(2000);
    await world.succeed("enam", "POST", "/cluster/leader", { body: '{"replica":"3"}' });
    expect(await members(world)).toEqual(unchanged);
  });
});

test.each([
  ["An object without storage that is known", true, "3", { storage: -1 }],
  ["A member that is known with another storage", false, "3", { storage: -1 }],
  ["A member that knows the sender with another one", false, "2", { remaining: expect.anything() }],
])("[M13] %s refuses a single request", async (_, isWiped, named, refusal) => {
  await inWorld({}, async (world) => {
    world.strike("1", "dead");
    if (isWiped) world.wipe("3");
    const initialMembers = replicas.map((region, i) => ({ id: String(i + 1), region }));
    const envelope = { version: 9, namespace: "shop", from: "2", to: "3", members: initialMembers };
    const body = toBytes({ ...envelope, storages: [[named, 7]], messages: [] });
    const response = await world.callObject("shop/3", replicaPaths.peer, { method: "POST", body });
    expect(fromBytes(await response.arrayBuffer())).toEqual({
      version: 9,
      messages: [],
      ...refusal,
    });
  });
});

test("[M13] A response with another storage id acknowledges no write", async () => {
  await inWorld({}, async (world) => {
    world.strike("3", "dead");
    intercept(async (request, pass) => ({ ...(await pass(request)), storage: 7 }));
    await expect(put(world, "2")).rejects.toThrow(/answered with 50/);
  });
});

test("A wiped learner is removed", async () => {
  await inWorld({}, async (world) => {
    let calls = 0;
    intercept(async (request, pass) => {
      const response = await pass(request);
      if (request.to === "4" && ++calls === 1) world.agenda.after(50, () => world.wipe("4"));
      return response;
    });
    await world.ask("enam", "POST", "/cluster/members", { body: '{"replaces":"2"}' });
    expect(await members(world)).toEqual(unchanged);
    expect(world.errors).toEqual([
      expect.stringMatching(/replica 4 HAS LOST ITS STORAGE.* removed/),
    ]);
  });
});

test("Requests have no storage ids of removed members", async () => {
  await inWorld({}, async (world) => {
    world.wipe("2");
    await members(world);
    const named = new Set<string>();
    intercept((request, pass) => {
      if (request.namespace === "shop") for (const [id] of request.storages ?? []) named.add(id);
      return pass(request);
    });
    for (const id of ["1", "3", "4"]) world.restart(id);
    await put(world, "2");
    await world.pause(5000);
    expect([...named].toSorted()).toEqual(["1", "3", "4"]);
  });
});

test.each([
  [3, ["1", "2", "3"], /add a URL for replica 4 to REPLICA_URLS/],
  [4, ["1", "3", "4"], /a new member replaces it/],
])("With %i URLs in REPLICA_URLS, the members become %j", async (length, expected, line) => {
  const urls = Array.from({ length }, (_, i) => [i + 1, `https://kv-${i + 1}.example`]);
  const vars = {
    REPLICA_URLS: JSON.stringify(Object.fromEntries(urls)),
    REPLICA_SECRET: "0123456789abcdef",
  };
  const world = new World({ regions: replicas, vars });
  vi.stubGlobal("fetch", (url: string, init: RequestInit) => {
    const [, name, path] = /_replica\/(.+)(\/\w+)$/.exec(url)!;
    return world.callObject(name!, path!, init);
  });
  await world.run(async () => {
    await put(world, "1");
    await world.pause(1000);
    world.wipe("2");
    expect((await members(world)).map(([id]) => id)).toEqual(expected);
    expect(world.errors).toEqual([expect.stringMatching(line)]);
  });
});
