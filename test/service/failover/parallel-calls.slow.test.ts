/** The parallel calls of one request survive a failover, although they share six connections. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../../src/client/index.ts";
import type { Region } from "../../../src/base/regions.ts";
import { collection } from "../../../src/structures/collection.ts";
import { burst } from "../../support/clients/burst.ts";
import { World } from "../../world/world.ts";

const users = collection("users", z.object({ email: z.string() }), {
  unique: { email: ({ email }) => email },
});

/** These clients do not merge their gets, which is the harder case for the store. */
const calls = {
  puts: (kv: QuorumKV, i: number) => kv.put(`k${i}`, "1"),
  gets: (kv: QuorumKV, i: number) => kv.get(`k${i}`),
  deletes: (kv: QuorumKV, i: number) => kv.delete(`k${i}`),
  updates: (kv: QuorumKV, i: number) => kv.update(`k${i}`, () => "1"),
  inserts: (kv: QuorumKV, i: number) => users(kv).insert(`u${i}`, { email: `${i}@a.example` }),
};

const faults = {
  "hanging leader": (world: World) => world.strike("1", "silent"),
  "dead leader": (world: World) => world.strike("1", "dead"),
  "cut-off leader": (world: World) => ["2", "3"].map((id) => world.cut("1", id)),
  "cut link": (world: World, from: Region) => world.cut(from, "1"),
};

type Way = "shared connections" | "own connections" | "HTTP" | "HTTP to ten isolates";

interface Setting {
  readonly from?: Region;
  readonly way?: Way;
  /** A new isolate also finds the replicas evicted. */
  readonly isolate?: "warm" | "new";
}

let stores = 0;

/** Replica 1 leads. `connect` returns the client of a new request. */
function withStore(
  { from = "enam", way = "shared connections", isolate = "warm" }: Setting,
  work: (connect: (namespace?: string) => QuorumKV, world: World) => Promise<void>,
): Promise<void> {
  const world = new World({
    regions: ["enam", "wnam", "weur"],
    vars: { SLEEP_AFTER_MS: "1000" },
    hasLightBodies: true,
    sharesConnections: way === "shared connections",
  });
  let requests = 0;
  const fetch = (url: string, init?: RequestInit) => {
    const number = way === "HTTP" ? 0 : requests++ % 10;
    return world.binding(from, { signal: null, isolate: number }).fetch(url, init);
  };
  function connect(namespace = "shop") {
    const options = { namespace, timeout: "5s", warn: () => {} };
    return way.startsWith("HTTP")
      ? new QuorumKV(`https://parallel-${stores++}.example`, { ...options, fetch })
      : new QuorumKV(world.binding(from, { signal: null }), options);
  }
  return world.run(async () => {
    for (let i = 0; i < 5; i++) await connect().put("a", "1");
    await world.pause(isolate === "new" ? 120_000 : 1);
    if (isolate === "new") world.forget();
    await work(connect, world);
  });
}

async function expectSuccess(kv: QuorumKV, count: number, kind: keyof typeof calls) {
  const errors = await burst(count, (i) => calls[kind](kv, i));
  expect(errors.map(({ code, outcome }) => `${code}, ${outcome}`)).toEqual([]);
}

type Row = readonly [number, keyof typeof calls, keyof typeof faults, Region, Way, "warm" | "new"];

const title = "%i %s succeed with a %s from %s, over %s, in a %s isolate";

const survive = ([count, kind, fault, from, way, isolate]: Row) =>
  withStore({ from, way, isolate }, async (connect, world) => {
    faults[fault](world, from);
    await expectSuccess(connect(), count, kind);
  });

const combine = (...lists: readonly (readonly unknown[])[]): Row[] =>
  lists.reduce<unknown[][]>(
    (rows, list) => rows.flatMap((row) => list.map((each) => [...row, each])),
    [[]],
  ) as never;

const [allFaults, isolates] = [Object.keys(faults), ["warm", "new"]];
const shared = ["shared connections"];

describe("[W8] [W9]", () => {
  test.for([
    ...combine([100], ["puts", "updates"], allFaults, ["weur"], shared, isolates),
    ...combine([4, 30], ["puts", "gets"], ["hanging leader"], ["enam", "oc"], shared, ["warm"]),
    ...combine([30], ["deletes", "inserts"], ["hanging leader"], ["enam"], shared, ["new"]),
    ...combine([100], ["puts"], ["cut link"], ["enam"], ["own connections", "HTTP"], isolates),
  ])(title, survive);
});

describe("In each region", { tags: "long" }, () => {
  const regions = "enam wnam weur eeur apac apac-se apac-ne oc sam me afr".split(" ");
  const others = ["own connections", "HTTP", "HTTP to ten isolates"];
  test.for([
    ...combine([100], ["puts", "gets", "updates"], allFaults, regions, shared, isolates),
    ...combine([100], ["puts", "gets"], allFaults, ["enam", "weur", "oc"], others, isolates),
  ])(title, survive);
});

describe("[W10] In a new isolate", () => {
  test.for<[number, keyof typeof calls, string]>([
    [1000, "puts", "shop"],
    [1000, "puts", "fresh"],
    [1000, "gets", "fresh"],
    [1000, "deletes", "fresh"],
    [100, "updates", "fresh"],
    [100, "inserts", "fresh"],
  ])("%i %s succeed in the namespace %s", ([count, kind, namespace]) =>
    withStore({ from: "weur", isolate: "new" }, async (connect, world) => {
      await expectSuccess(connect(namespace), count, kind);
      const { status } = await world.ask("weur", "GET", `/v1/ns/${namespace}/cluster`);
      expect(status).toBe(kind === "gets" || kind === "deletes" ? 404 : 200);
    }),
  );

  test("100 puts create a deleted namespace again", () =>
    withStore({ from: "weur", isolate: "new" }, async (connect, world) => {
      await world.succeed("enam", "DELETE", "/v1/ns/shop?confirm=shop");
      await world.pause(1000);
      await expectSuccess(connect(), 100, "puts");
      expect(await connect().count()).toBe(100);
    }));
});

test.for(
  (["lost responses", "silent", "dead"] as const).flatMap((fault) =>
    (["enam", "weur"] as const).map((from) => [fault, from] as const),
  ),
)("[W8] Each increment counts once after the leader has replicated it: %s, %s", ([fault, from]) =>
  withStore({ from }, async (connect, world) => {
    if (fault === "lost responses") world.links.set(`${from} shop/1`, "response");
    const kv = connect();
    const failing = burst(50, () => kv.increment("n"));
    await world.pause(from === "enam" ? 60 : 100);
    if (fault !== "lost responses") world.strike("1", fault);
    expect(await failing).toEqual([]);
    world.heal();
    await world.pause(10_000);
    expect(await connect().get("n")).toBe("50");
  }),
);

test.for([
  [1, 350],
  [1, 750],
  [4, 750],
  [10, 350],
])("20 puts to %i namespaces succeed on disks of %i ms", ([count, slowMs]) =>
  withStore({}, async (connect, world) => {
    const names = Array.from({ length: count! }, (_, i) => `shop${i}`);
    for (let i = 0; i < 5; i++) for (const name of names) await connect(name).put("a", "1");
    await world.pause(1);
    for (const { disk } of world.objects.values()) disk.slowMs = slowMs!;
    const binding = world.binding("enam", { signal: null });
    const clients = names.map((namespace) => new QuorumKV(binding, { namespace, timeout: "5s" }));
    expect(await burst(20, (i) => clients[i % count!]!.put(`k${i}`, "1"))).toEqual([]);
  }),
);

test("[W9] Gets in sequence do not wait for the calls that earlier ones have left at a hanging follower", () =>
  withStore({}, async (connect, world) => {
    world.strike("2", "silent");
    const kv = connect();
    const startMs = Date.now();
    for (let i = 0; i < 20; i++) expect(await kv.get("a")).toBe("1");
    // A call that nobody ends keeps its connection for the timeout of its get.
    expect(Date.now() - startMs).toBeLessThan(5000);
  }));

test("[W10] Parallel gets find a namespace although the nearest replica has lost its storage", () =>
  withStore({ isolate: "new" }, async (connect, world) => {
    world.wipe("1");
    for (const id of ["2", "3"]) world.links.set(`enam shop/${id}`, "error");
    const reading = Promise.all(Array.from({ length: 6 }, () => connect().get("a")));
    await world.pause(1500);
    world.mend();
    expect(await reading).toEqual(Array(6).fill("1"));
  }));

test("[W3] 100 puts follow the scouts past a cut link within 2 s", () =>
  withStore({}, async (connect, world) => {
    world.cut("enam", "1");
    const startMs = Date.now();
    await expectSuccess(connect(), 100, "puts");
    // Otherwise they would search for a path after half of their timeout.
    expect(Date.now() - startMs).toBeLessThan(2000);
  }));

const deleteAll = (world: World) =>
  Promise.all(
    Array.from({ length: 6 }, (_, i) => world.succeed("enam", "DELETE", `/v1/ns/fresh/keys/k${i}`)),
  );

test("[W10] A confirmation that a namespace is missing does not serve later requests", () =>
  withStore({}, async (_, world) => {
    await deleteAll(world);
    await world.succeed("wnam", "PUT", "/v1/ns/fresh/keys/k0", { body: "1" });
    await world.pause(60_000);
    world.replica("1", "fresh").wipe();
    const [first] = await deleteAll(world);
    expect(first!.headers.get("KV-Deleted")).toBe("1");
  }));

test("[W10] Deletes that wait for their confirmation create no namespace", () =>
  withStore({}, async (_, world) => {
    for (const region of ["weur", "wnam"] as const)
      world.degrade({ region, kind: "loss", degree: 1 });
    await Promise.all([deleteAll(world), world.pause(2000).then(() => world.heal())]);
    expect((await world.ask("enam", "GET", "/v1/ns/fresh/cluster")).status).toBe(404);
  }));

test.for([
  ["creation", "PUT", "/v1/ns/fresh/keys/a", 2500],
  ["batch", "GET", "/keys/a", 1000],
] as const)(
  "A request without a free connection does not fail others with its %s",
  ([, method, path, maxMs]) =>
    withStore({}, async (_, world) => {
      const body = method === "PUT" ? "1" : null;
      const sendThree = () =>
        Promise.all([1, 2, 3].map(() => world.succeed("enam", method, path, { body })));
      // After concurrent gets, the next one collects others for its batch.
      await (method === "GET" ? sendThree() : world.ask("enam", "GET", path));
      const connections = world.newConnections()!;
      for (let i = 0; i < 6; i++) void connections.use(() => world.pause(8000), null);
      void world.ask("enam", method, path, { body, connections });
      await world.pause(1);
      for (const { ms } of await sendThree()) expect(ms).toBeLessThan(maxMs);
    }),
);

describe("[W8] [W10] The other writes succeed, each once, if a request is cancelled at any step", () => {
  test.for<[string, Setting, string, (world: World) => unknown]>([
    ["with a hanging leader", {}, "shop", faults["hanging leader"]],
    ["with lost responses", {}, "shop", (world) => world.links.set("enam shop/1", "response")],
    ["in a new namespace", { isolate: "new" }, "fresh", () => {}],
  ])("%s", async ([, setting, namespace, fail]) => {
    // The first request leaves alone, asks for the leader and creates the namespace. It or the second one sends the shared calls.
    for (const victim of [0, 1])
      for (let atStep = 1, steps = Infinity; atStep <= steps; atStep += 3)
        await withStore(setting, async (connect, world) => {
          fail(world);
          const connections = world.newConnections();
          const requests = Array.from({ length: 8 }, (_, i) =>
            world.begin("enam", "PUT", `/v1/ns/${namespace}/keys/k${i}`, {
              body: "1",
              headers: { "If-None-Match": "*" },
              connections,
              fault: i === victim ? { type: "cancel", atStep } : null,
            }),
          );
          const responses = await Promise.all(requests.map(({ response }) => response));
          const statuses = responses.toSpliced(victim, 1).map((each) => each?.status);
          expect(statuses, `request ${victim}, step ${atStep}`).toEqual(Array(7).fill(201));
          if (responses[victim] !== null) steps = 0;
          world.heal();
          expect(await connect(namespace).count({ prefix: "k" })).toBeGreaterThanOrEqual(7);
        });
  });
});
