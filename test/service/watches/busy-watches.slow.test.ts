/** A watch with several events a second leaves a failed follower quickly, and stays at one that is only slow. */
import { expect, test } from "vitest";
import { QuorumKV } from "../../../src/client/index.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { replicas } from "../../world/in-world.ts";
import { importRelease } from "../../world/releases.ts";
import { World } from "../../world/world.ts";

const inWorld = <T>(work: (world: World) => Promise<T>, seed = 1): Promise<T> => {
  const vars = { SLEEP_AFTER_MS: "1000" };
  const world = new World({ regions: replicas, vars, orphansSockets: true, seed });
  return world.run(async () => {
    await put(world, "start");
    await world.pause(1000);
    return work(world);
  });
};

const put = (world: World, key: string) =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body: "x" });

/** Watches `reply/` at replica 3. Each connection goes to a new isolate, unless `step` is 0. */
function read(world: World, step = 1) {
  const reader = { keys: [] as string[], connections: 0, longestPauseMs: 0 };
  const fetch = (url: string, init?: RequestInit) => {
    const isolate = 1 + step * reader.connections++;
    return world.fetch("weur", "", url.slice(url.indexOf("/v1/")), { ...init, isolate });
  };
  const kv = new QuorumKV({ fetch }, { namespace: "shop", warn() {} });
  return (async () => {
    let lastMs: number | undefined;
    for await (const { key } of kv.watch({ prefix: "reply/", from: 1 })) {
      reader.longestPauseMs = Math.max(reader.longestPauseMs, Date.now() - (lastMs ?? Infinity));
      lastMs = Date.now();
      if (key === "reply/end") break;
      reader.keys.push(key);
    }
    return reader;
  })();
}

/** Writes about nine pieces a second, and calls `fail` after 20. */
async function reply(world: World, length: number, fail = (): unknown => null): Promise<string[]> {
  const keys = Array.from({ length }, (_, i) => `reply/${i}`);
  for (const [i, key] of keys.entries()) {
    if (i === 20) fail();
    await put(world, key);
  }
  return keys;
}

const cutOff = (id: string) => (world: World) =>
  ["1", "2", "3"].forEach((other) => other !== id && world.cut(id, other));

const faults: [string, (world: World) => void][] = [
  ["its follower is cut off", cutOff("3")],
  ["its follower is cut off from the leader", (world) => world.cut("3", "1")],
  ["its follower hangs", (world) => world.strike("3", "silent")],
  ["its follower is reset, and leaves the socket open", (world) => world.restart("3")],
  ["the leader is cut off", cutOff("1")],
  ["the leader hangs", (world) => world.strike("1", "silent")],
];

test.each(faults)("[H12] A busy watch pauses for at most 3 s if %s", (_, fail) =>
  inWorld(async (world) => {
    const reading = read(world);
    const keys = await reply(world, 60, () => fail(world));
    await put(world, "reply/end");
    const reader = await reading;
    expect(reader.keys).toEqual(keys);
    expect(reader.longestPauseMs).toBeLessThanOrEqual(3000);
  }),
);

test("[H12] Two changes a second make a watch busy, although the group sleeps between them", () =>
  inWorld(async (world) => {
    const reading = read(world);
    for (let n = 0; n < 14; n++, await world.pause(400)) {
      if (n === 6) cutOff("3")(world);
      await put(world, `reply/${n}`);
    }
    await put(world, "reply/end");
    expect((await reading).longestPauseMs).toBeLessThanOrEqual(3000);
  }));

test("[H12] The last event of a reply arrives within 3 s if the follower misses only that", () =>
  inWorld(async (world) => {
    const reading = read(world);
    await reply(world, 20);
    cutOff("3")(world);
    await put(world, "reply/end");
    expect((await reading).longestPauseMs).toBeLessThanOrEqual(3000);
  }));

/** The follower still reaches its leader, and so names it until the election timeout. */
const loseCalls = (world: World) =>
  world.degrade({ from: "*", to: "weur", callers: "objects", kind: "loss", degree: 1 });

test.each([
  ["a new isolate", false, 1],
  ["a new isolate", false, 2],
  ["an isolate that knows the leader", true, 1],
  ["an isolate that knows the leader", true, 2],
])("[H12] %s resumes no watch at a follower that gets no calls (%#)", (_, isWarm, seed) =>
  inWorld(async (world) => {
    if (isWarm) await world.ask("weur", "PUT", "/keys/warm", { body: "x", isolate: 2 });
    const reading = read(world);
    const keys = await reply(world, 80, () => loseCalls(world));
    await put(world, "reply/end");
    expect(await reading).toMatchObject({ keys, connections: 2 });
    expect((await reading).longestPauseMs).toBeLessThanOrEqual(3000);
  }, seed),
);

test("[H12] A watch that resumes at a follower of release 0.13 which gets no calls leaves it again", async () => {
  const { objectClass } = await importRelease("0.13");
  await inWorld(async (world) => {
    world.upgrade(objectClass);
    await put(world, "start");
    const reading = read(world);
    await reply(world, 80, () => loseCalls(world));
    await put(world, "reply/end");
    expect((await reading).longestPauseMs).toBeLessThanOrEqual(6000);
  });
});

test("[H12] A busy WebSocket is closed within 2 s if its follower hangs", () =>
  inWorld(async (world) => {
    const headers = { Upgrade: "websocket" };
    const { webSocket } = await world.fetch("weur", "GET", "/watch?prefix=reply/", { headers });
    let [failedMs, closedMs] = [0, Infinity];
    webSocket!.accept();
    webSocket!.addEventListener("close", () => (closedMs = Date.now()));
    await reply(world, 50, () => ((failedMs = Date.now()), world.strike("3", "silent")));
    expect(closedMs - failedMs).toBeLessThanOrEqual(2000);
  }));

test.each([
  ["between the replicas", "objects"],
  ["from the Worker to all replicas", "edges"],
] as const)("[H12] A watch stays at its follower if calls %s take a second", (_, callers) =>
  inWorld(async (world) => {
    const reading = read(world);
    await world.pause(1000);
    const link = callers === "edges" ? { from: "weur", to: "*" } : { from: "*", to: "weur" };
    world.degrade({ ...(link as { from: "*"; to: "*" }), callers, kind: "latency", degree: 1000 });
    for (let n = 0; n < 3; n++, await world.pause(1500 * n)) await reply(world, 15);
    await put(world, "reply/end");
    expect((await reading).connections).toBe(1);
  }),
);

test(
  "[H12] If a follower pauses, each of its 200 WebSockets gets the next change or is closed",
  { tags: "long" },
  () =>
    inWorld(async (world) => {
      const headers = { Upgrade: "websocket" };
      const outcomes: Promise<string>[] = [];
      for (let n = 0; n < 200; n++) {
        const { webSocket } = await world.fetch("weur", "GET", "/watch?prefix=reply/", { headers });
        const { promise, resolve } = Promise.withResolvers<string>();
        webSocket!.accept();
        webSocket!.addEventListener("close", () => resolve("closed"));
        webSocket!.addEventListener("message", ({ data }) => {
          if (String(data).includes("reply/end")) resolve("delivered");
        });
        outcomes.push(promise);
      }
      // A watch counts as busy after 1.5 s of changes.
      await reply(world, 20);
      world.strike("3", "silent");
      // The first check ends after about 1.6 s of silence.
      await Promise.all([put(world, "reply/late"), world.pause(2000)]);
      world.strike("3", null);
      await world.pause(2000);
      await put(world, "reply/end");
      const silence = world.pause(15_000).then(() => "silent");
      const all = await Promise.all(outcomes.map((each) => Promise.race([each, silence])));
      // The checks of the watches are spread out, so only the first ones find the follower silent.
      expect(new Set(all)).toEqual(new Set(["delivered", "closed"]));
    }),
);

test("[H12] A check that reaches the limit of subrequests ends no watch", () =>
  inWorld(async (world) => {
    const reading = read(world);
    await reply(world, 15);
    await put(world, "other");
    // A simulated socket breaks if a message meets the fault, so the fault begins after the last event.
    await world.pause(550);
    world.links.set("weur shop/3", "limit");
    await world.pause(3000);
    world.mend();
    await put(world, "reply/end");
    expect((await reading).connections).toBe(1);
  }));

/** Counts the calls of stall checks while `work` runs and 5 s longer. Only the regular check (H5) calls replica 2, with the other two. */
async function checksDuring(world: World, work: () => Promise<unknown>): Promise<number> {
  let calls = 0;
  const paths = new Set<string>([replicaPaths.client, replicaPaths.checkLeader]);
  world.observeCalls(({ from, to, path }) => {
    if (from === "weur" && paths.has(path)) calls += to === "shop/2" ? 1 - replicas.length : 1;
  });
  await work();
  await world.pause(5000);
  return calls;
}

test("[H12] A busy watch also leaves a failed follower of release 0.13 within 3 s", async () => {
  const { objectClass } = await importRelease("0.13");
  await inWorld(async (world) => {
    world.upgrade(objectClass);
    await put(world, "start");
    const reading = read(world);
    await reply(world, 60, () => cutOff("3")(world));
    await put(world, "reply/end");
    expect((await reading).longestPauseMs).toBeLessThanOrEqual(3000);
  });
});

test("[H12] The end of a reply costs one call for all watches of an isolate", () =>
  inWorld(async (world) => {
    for (let n = 0; n < 20; n++, await world.pause(300)) void read(world, 0);
    expect(await checksDuring(world, () => reply(world, 15))).toBe(1);
  }));

test("[H12] An isolate stops checking while the group reports high load", () =>
  inWorld(async (world) => {
    void read(world);
    await world.pause(1000);
    const end = new AbortController();
    const load = Array.from({ length: 24 }, async (_, isolate) => {
      while (!end.signal.aborted)
        await world.ask("enam", "PUT", "/keys/other", { body: "x", isolate });
    });
    await world.pause(1500);
    const calls = await checksDuring(world, async () => {
      for (let n = 0; n < 3; n++) await reply(world, 10).then(() => world.pause(1000));
      end.abort();
    });
    await Promise.all(load);
    expect(calls).toBe(1);
  }));

test("[H12] Single changes, a short burst and stored changes cost no call", () =>
  inWorld(async (world) => {
    await reply(world, 15);
    await world.pause(1000);
    void read(world);
    await world.pause(600);
    const calls = await checksDuring(world, async () => {
      for (let n = 0; n < 5; n++) await world.pause(1000).then(() => reply(world, 1 + (n % 3)));
    });
    expect(calls).toBe(0);
  }));
