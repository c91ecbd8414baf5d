/** Bounded reads from the memory of the edge: docs/internals/edge-rules.md, K1 to K8. */
import { afterEach, describe, expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { roundTripMs } from "../../../src/base/regions.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../../world/access-control.ts";
import {
  controlEdgeClocks,
  exportOf,
  interceptBatches,
  isolateReplica,
  loseAllStorage,
  numbered,
  putsOf,
  rebuildFromReplica3,
} from "../../world/cache-faults.ts";
import { commitMs } from "../../world/durations.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import { Platform } from "../../world/platform.ts";
import { wakes } from "../../world/wakes.ts";
import type { World, TimedResponse, WorldOptions } from "../../world/world.ts";

afterEach(() => vi.restoreAllMocks());

type Work = (world: World) => Promise<void>;

/** Runs a test with real distances. Replica 1 in enam leads, and the key `a` has the value 1 at revision 3. */
const active = (work: Work, more: Partial<WorldOptions> = {}): Promise<void> =>
  inWorld({ weather: { jitter: 0 }, ...more }, async (world) => {
    world.forget();
    await work(world);
  });

/** Like `active`, but the group is quiescent and its replicas are evicted. */
const evicted = (work: Work, regions = replicas, vars = {}): Promise<void> =>
  active(
    async (world) => {
      await world.pause(60_000);
      expect(world.replicas().filter(({ isInMemory }) => isInMemory)).toEqual([]);
      await work(world);
    },
    { regions, vars: { SLEEP_AFTER_MS: "1000", ...vars } },
  );

interface ReadOptions {
  /** The default is weur, next to the follower 3. */
  readonly from?: Region;
  /** The default is an hour. */
  readonly bound?: string;
  readonly isolate?: number;
  readonly method?: string;
  readonly body?: string;
  readonly headers?: Record<string, string>;
}

function read(world: World, path: string, options: ReadOptions = {}): Promise<TimedResponse> {
  const { from = "weur", bound = "1h", method = "GET", ...more } = options;
  const level = `consistency=bounded&max_staleness=${bound}`;
  return world.ask(from, method, `${path}${path.includes("?") ? "&" : "?"}${level}`, more);
}

const sourceOf = ({ headers }: TimedResponse): string | null => headers.get("KV-Cache");
const levelOf = ({ headers }: TimedResponse): string | null => headers.get("KV-Consistency");
const stalenessOf = ({ headers }: TimedResponse): number => Number(headers.get("KV-Staleness-Ms"));
const valueOf = ({ status, text }: TimedResponse): string | number =>
  status === 200 ? text : status;

/** Returns the source of the response, and its value or status, like "hit 1" or "miss 404". */
async function get(world: World, key: string, options?: ReadOptions): Promise<string> {
  const response = await read(world, `/keys/${key}`, options);
  return `${sourceOf(response)} ${valueOf(response)}`;
}

/** Returns the source of a list or multi-get and its values, like "hit a=1 b=2". */
function describeKeys(response: TimedResponse): string {
  const { keys } = JSON.parse(response.text) as { keys: { name: string; value?: string }[] };
  const found = keys.filter(({ value }) => value !== undefined);
  return [sourceOf(response), ...found.map(({ name, value }) => `${name}=${value}`)].join(" ");
}

const list = async (world: World, prefix = ""): Promise<string> =>
  describeKeys(await read(world, `/keys?values&prefix=${prefix}`));

const getMany = async (world: World, ...keys: string[]): Promise<string> =>
  describeKeys(await read(world, "/get", { method: "POST", body: JSON.stringify({ keys }) }));

/** Writes through another edge than the one that reads. */
const put = (world: World, key: string, body: string): Promise<TimedResponse> =>
  world.succeed("enam", "PUT", `/keys/${key}`, { body });

/** Brings the cache of weur to the newest revision, by a read that it is too old for. */
async function renew(world: World): Promise<void> {
  await world.pause(200);
  expect(levelOf(await read(world, "/keys/other", { bound: "100ms" }))).toBe("linearizable");
}

let newIsolates = 0;

/** Reads the key `a` in an isolate that has handled no request yet. */
const readInNewIsolate = (world: World, options: ReadOptions = {}): Promise<TimedResponse> =>
  read(world, "/keys/a", { bound: "1s", ...options, isolate: ++newIsolates });

/** Sends ten reads a second, each from a new isolate, so that the nearest replica renews its freshness. */
const readOften = (world: World, seconds: number, from: Region = "weur") =>
  Promise.all(
    Array.from({ length: 10 * seconds }, (_, i) =>
      world.pause(100 * i).then(() => readInNewIsolate(world, { from })),
    ),
  );

/** Replica 3 misses all further writes, but is fresh enough for a bound of an hour. */
async function leaveFollowerBehind(world: World): Promise<void> {
  await readOften(world, 2);
  await world.pause(500);
  isolateReplica(world, "3");
}

/** Writes the value 2 to the key `a`, also if the group has to elect a leader first. */
async function putAfterElection(world: World): Promise<void> {
  await world.ask("wnam", "PUT", "/keys/b", { body: "2" });
  await world.succeed("wnam", "PUT", "/keys/a", { body: "2" });
}

async function grantLease(world: World, from: Region = "enam"): Promise<string> {
  const { text } = await world.succeed(from, "POST", "/leases?ttl=10m");
  return (JSON.parse(text) as { lease: string }).lease;
}

describe("Results of one revision", () => {
  test("[K1] Values, missing keys, multi-gets and lists are served from memory without a call", () =>
    active(async (world) => {
      const readAll = async () => [
        await get(world, "a"),
        await get(world, "b"),
        await getMany(world, "a", "b"),
        await list(world),
      ];
      // A multi-get shares its entries with the gets of its keys.
      expect(await readAll()).toEqual(["miss 1", "miss 404", "hit a=1", "miss a=1"]);
      for (const id of ["1", "2", "3"]) world.cut("weur", id);
      expect(await readAll()).toEqual(["hit 1", "hit 404", "hit a=1", "hit a=1"]);
    }));

  test("[K1] A change removes the results that depend on its key, and no others", () =>
    active(async (world) => {
      const readAll = async () => [
        await get(world, "a"),
        await getMany(world, "a", "c"),
        await list(world, "a"),
        await get(world, "b"),
        await getMany(world, "a", "b"),
        await list(world),
      ];
      await readAll();
      await put(world, "b", "2");
      await renew(world);
      const unchanged = ["hit 1", "hit a=1", "hit a=1"];
      expect(await readAll()).toEqual([...unchanged, "miss 2", "hit a=1 b=2", "miss a=1 b=2"]);
      await put(world, "c", "3");
      await renew(world);
      expect([await getMany(world, "a", "c"), await get(world, "c")]).toEqual([
        "miss a=1 c=3",
        "hit 3",
      ]);
    }));

  test("[K1] A slow response does not bring back an older value", () =>
    active(async (world) => {
      await get(world, "b");
      const faults = interceptBatches(world);
      faults.delayMs = () => 1500;
      const slow = get(world, "a");
      // By then the edge has also asked the other replicas.
      await world.pause(400);
      faults.delayMs = () => 0;
      await put(world, "a", "2");
      await renew(world);
      expect(await get(world, "a")).toBe("miss 2");
      expect(await slow).toBe("miss 1");
      expect(await get(world, "a")).toBe("hit 2");
    }));

  test("[K1] Frequent reads get a new value with a renewal, and never wait", () =>
    active(async (world) => {
      const readFor = async (ms: number): Promise<string[]> => {
        const results = new Set<string>();
        for (let i = 0; i < ms / 50; i++, await world.pause(50))
          results.add(await get(world, "a", { bound: "1s" }));
        return [...results];
      };
      await readFor(1000);
      const [results] = await Promise.all([readFor(2000), put(world, "a", "2")]);
      expect(results).toEqual(["hit 1", "hit 2"]);
    }));

  test("[K1] The result of a HEAD request does not answer a GET", () =>
    active(async (world) => {
      expect(await get(world, "a", { method: "HEAD" })).toBe("miss ");
      expect(await get(world, "a", { method: "HEAD" })).toBe("hit ");
      expect(await get(world, "a")).toBe("miss 1");
    }));
});

describe("Incomplete changes", () => {
  const transact = (world: World, keys: readonly string[]) =>
    world.succeed("enam", "POST", "/txn", { body: putsOf(keys, "2") });

  test.each<[string, (world: World) => Promise<unknown>, string]>([
    [
      "more revisions than the edge asks for",
      async (world) => {
        for (const key of ["a", ...numbered("x", 20)]) await put(world, key, "2");
      },
      "2",
    ],
    ["a revision with too many keys", (world) => transact(world, [...numbered("x", 20), "a"]), "2"],
    [
      "a restore",
      (world) => world.succeed("enam", "POST", "/import?replace", { body: exportOf({ a: "2" }) }),
      "2",
    ],
    [
      "a deletion of the namespace",
      (world) => world.succeed("enam", "DELETE", "?confirm=shop"),
      "404",
    ],
    [
      "a deletion of the namespace and a new write",
      async (world) => {
        await world.succeed("enam", "DELETE", "?confirm=shop");
        await put(world, "c", "2");
      },
      "404",
    ],
  ])("[K2] The cache is emptied after %s", (_, change, value) =>
    active(async (world) => {
      const readBoth = async () => [await get(world, "a"), await get(world, "b")];
      await readBoth();
      await change(world);
      await renew(world);
      expect(await readBoth()).toEqual([`miss ${value}`, "miss 404"]);
    }),
  );

  test("[K2] Restarted replicas still name the keys of a range delete", () =>
    evicted(async (world) => {
      const readBoth = async () => [await get(world, "a"), await get(world, "b")];
      await readBoth();
      await world.succeed("enam", "DELETE", "/keys?prefix=a");
      await world.pause(60_000);
      await renew(world);
      expect(await readBoth()).toEqual(["miss 404", "hit 404"]);
    }));
});

describe("Another history", () => {
  test("[K3] A write that a rebuild has lost leaves the cache", () =>
    active(async (world) => {
      isolateReplica(world, "3");
      await put(world, "a", "lost");
      await get(world, "a");
      expect(await get(world, "a")).toBe("hit lost");
      await rebuildFromReplica3(world);
      await renew(world);
      expect([await get(world, "a"), await get(world, "a")]).toEqual(["miss 1", "hit 1"]);
    }));

  test.each([
    ["is below", 1],
    ["equals", 3],
    ["has passed", 5],
  ])("[K3] All storage is lost, and the new revision %s the old one", (_, revision) =>
    active(async (world) => {
      await get(world, "a");
      await world.pause(60_000);
      await loseAllStorage(world);
      for (const key of numbered("x", revision))
        await world.succeed("oc", "PUT", `/keys/${key}`, { body: "2" });
      await renew(world);
      expect([await get(world, "a"), await get(world, "a")]).toEqual(["miss 404", "hit 404"]);
    }),
  );

  test("[K3] The cache stays if one replica loses its storage and is replaced", () =>
    active(async (world) => {
      await get(world, "a");
      world.wipe("3");
      await world.pause(30_000);
      await renew(world);
      expect(await get(world, "a")).toBe("hit 1");
    }));
});

describe("The age", () => {
  test("[K4] The age counts from the moment before the read was sent", () =>
    active(async (world) => {
      const { ms } = await read(world, "/keys/a");
      await world.pause(500);
      const hit = await read(world, "/keys/a");
      expect([sourceOf(hit), levelOf(hit)]).toEqual(["hit", "bounded"]);
      expect(stalenessOf(hit)).toBeGreaterThanOrEqual(ms + 500);
      expect(stalenessOf(hit)).toBeLessThanOrEqual(ms + 502);
    }));

  test("[K4] The age includes the staleness of the replica", () =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      await put(world, "a", "2");
      await world.pause(5000);
      for (const source of ["miss", "hit"]) {
        const response = await read(world, "/keys/a");
        expect([sourceOf(response), response.text]).toEqual([source, "1"]);
        expect(stalenessOf(response)).toBeGreaterThan(5000);
      }
    }));

  test("[K4] A replica that is staler than the bound does not serve the read", () =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      await put(world, "a", "2");
      await world.pause(5000);
      expect(await get(world, "a", { bound: "5s" })).toBe("miss 2");
    }));

  test("[K4] A replica serves a miss alone only if it has the revision of the cache", () =>
    active(async (world) => {
      isolateReplica(world, "3");
      await renew(world);
      await put(world, "b", "2");
      const alone = await read(world, "/keys/a");
      expect(alone.headers.get("KV-Served-By")).toMatch(/\/3$/);
      expect(stalenessOf(alone)).toBeGreaterThan(0);
      await renew(world);
      expect([await get(world, "b"), await get(world, "a")]).toEqual(["miss 2", "hit 1"]);
    }));

  test("[K4] Past the bound, a read asks the replicas or fails", () =>
    active(async (world) => {
      await get(world, "a");
      await put(world, "a", "2");
      for (const id of ["1", "2", "3"]) world.cut("weur", id);
      await world.pause(1000);
      expect(await get(world, "a", { bound: "5s" })).toBe("hit 1");
      expect((await read(world, "/keys/a", { bound: "1s" })).status).toBe(503);
      world.mend();
      expect(await get(world, "a", { bound: "1s" })).toBe("miss 2");
    }));

  test("[K4] A read that does not use the cache also lets the edge notice a clock that is set back", () =>
    active(async (world) => {
      await get(world, "a");
      await put(world, "a", "2");
      await world.pause(5000);
      await world.ask("weur", "GET", "/keys/b");
      controlEdgeClocks().lagMs = 5000;
      expect(await get(world, "a", { bound: "1s" })).toBe("miss 2");
    }));

  test("[K4] A request whose clock lags at its response does not age the cache", () =>
    active(async (world) => {
      const clocks = controlEdgeClocks();
      for (const [method, body] of [
        ["GET", null],
        ["PUT", "1"],
      ] as const) {
        await get(world, "a");
        const lagging = world.ask("weur", method, "/keys/b", { body });
        await world.pause(1);
        clocks.lagMs = 2000;
        await lagging;
        clocks.lagMs = 0;
        expect(await get(world, "a"), method).toBe("hit 1");
      }
    }));

  test("[K4] A replica whose clock was set back is no longer fresh", () =>
    evicted(async (world) => {
      await leaveFollowerBehind(world);
      await put(world, "a", "2");
      await world.pause(5000);
      world.replica("3").clockLeadMs = -60_000;
      expect(await get(world, "a", { bound: "3s" })).toBe("miss 2");
    }));

  test("[K4] A renewal does not have the short timeout of the read that starts it", () =>
    active(async (world) => {
      const options = { from: "apac-ne", bound: "1s" } as const;
      for (let i = 0; i < 20; i++, await world.pause(50)) await get(world, "a", options);
      for (let i = 0; i < 60; i++, await world.pause(50))
        expect(await get(world, "a?timeout=100ms", options)).toBe("hit 1");
    }));

  test("[K4] After the clock of the edge was set back, the next read asks the replicas", () =>
    active(async (world) => {
      await get(world, "a");
      await put(world, "a", "2");
      await world.pause(500);
      expect(await get(world, "a")).toBe("hit 1");
      controlEdgeClocks().lagMs = 400;
      expect([await get(world, "a"), await get(world, "a")]).toEqual(["miss 2", "hit 2"]);
    }));
});

describe("Own writes", () => {
  const writes: [string, string, string, string | null, string | number][] = [
    ["put", "PUT", "/keys/a", "2", "2"],
    ["delete", "DELETE", "/keys/a", null, 404],
    ["transaction", "POST", "/txn", putsOf(["a"], "2"), "2"],
    ["transaction of 101 keys", "POST", "/txn", putsOf([...numbered("x", 100), "a"], "2"), "2"],
    ["range delete", "DELETE", "/keys?prefix=a", null, 404],
    ["restore", "POST", "/import?replace", exportOf({ a: "2" }), "2"],
  ];

  test.each(writes)("[K5] A cached key shows an own %s", (_, method, path, body, value) =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      await get(world, "a");
      await world.succeed("weur", method, path, { body });
      const results = [await get(world, "a"), await get(world, "a")];
      expect(results).toEqual([`miss ${value}`, `hit ${value}`]);
    }),
  );

  test("[K5] Lists and multi-gets show an own write, and other keys stay hits", () =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      await Promise.all([get(world, "a"), list(world), getMany(world, "a", "b")]);
      await world.succeed("weur", "PUT", "/keys/b", { body: "2" });
      const results = await Promise.all([get(world, "a"), list(world), getMany(world, "a", "b")]);
      expect(results).toEqual(["hit 1", "miss a=1 b=2", "miss a=1 b=2"]);
    }));

  test("[K5] The first bounded read of an isolate shows its earlier write", () =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
      expect(await get(world, "a")).toBe("miss 2");
    }));

  test("[K5] A key is gone after an own revocation of its lease", () =>
    active(async (world) => {
      const lease = await grantLease(world);
      await put(world, `b?lease=${lease}`, "2");
      await leaveFollowerBehind(world);
      expect(await get(world, "b")).toBe("miss 2");
      await world.succeed("weur", "DELETE", `/leases/${lease}`);
      expect(await get(world, "b")).toBe("miss 404");
    }));

  test("[K5] A read of a lease shows its own grant, which has no revision", () =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      const lease = await grantLease(world, "weur");
      expect((await read(world, `/leases/${lease}`)).status).toBe(200);
    }));

  test("[K5] A read of a lease shows its own grant after the clock was set back", () =>
    active(async (world) => {
      const clocks = controlEdgeClocks();
      await leaveFollowerBehind(world);
      const lease = await grantLease(world, "weur");
      clocks.lagMs = 500;
      expect((await read(world, `/leases/${lease}`)).status).toBe(200);
    }));

  test("[K5] A read of a lease shows its own grant after other namespaces have displaced its record", () =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      const lease = await grantLease(world, "weur");
      for (const name of numbered("n", 1000))
        await world.ask("weur", "GET", `/v1/ns/${name}/keys/a?consistency=bounded`);
      expect(await get(world, "a")).toBe("miss 1");
      expect((await read(world, `/leases/${lease}`)).status).toBe(200);
    }));

  test("[K5] An own write is shown although a new group gives it a lower revision than the cache has", () =>
    active(async (world) => {
      await get(world, "a");
      await world.pause(60_000);
      await loseAllStorage(world);
      await world.succeed("oc", "PUT", "/keys/b", { body: "2" });
      await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
      expect(await get(world, "a")).toBe("miss 2");
    }));

  test("[K5] An own write is shown after 1,000 other namespaces have displaced its record", () =>
    active(async (world) => {
      await leaveFollowerBehind(world);
      await get(world, "b");
      await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
      // An invalid request needs no replica, and still makes the isolate remember its namespace.
      for (const name of numbered("n", 1000))
        await world.ask("weur", "GET", `/v1/ns/${name}/keys/a?consistency=bounded`);
      expect([await get(world, "a"), await get(world, "a")]).toEqual(["miss 2", "hit 2"]);
      expect(await get(world, "b")).toBe("miss 404");
    }));
});

describe("Expiry and limits", () => {
  test("[K6] No result is served from memory after one of its values has expired", () =>
    evicted(async (world) => {
      await put(world, "b?ttl=5s", "2");
      const readAll = () => Promise.all([get(world, "b"), list(world), getMany(world, "a", "b")]);
      await readAll();
      expect(await readAll()).toEqual(["hit 2", "hit a=1 b=2", "hit a=1 b=2"]);
      await world.pause(5000);
      expect(await readAll()).toEqual(["miss 404", "miss a=1", "miss a=1"]);
    }));

  test("[K6] A value expires in time although the clock of the edge lags", () =>
    evicted(async (world) => {
      await put(world, "b?ttl=2s", "2");
      controlEdgeClocks().lagMs = 30_000;
      expect([await get(world, "b"), await get(world, "b")]).toEqual(["miss 2", "hit 2"]);
      await world.pause(2000);
      expect(await get(world, "b")).toBe("miss 404");
    }));

  test("[K6] A follower serves a list alone unless one of its own keys has expired", () =>
    active(async (world) => {
      await put(world, "b?ttl=5s", "2");
      await leaveFollowerBehind(world);
      await world.pause(5000);
      expect(levelOf(await read(world, "/keys?prefix=a"))).toBe("bounded");
      expect(await list(world)).toBe("miss a=1");
    }));

  test("[K6] A fresh replica does not serve a value that has expired", () =>
    active(async (world) => {
      await put(world, "b?ttl=5s", "2");
      await leaveFollowerBehind(world);
      await world.pause(5000);
      expect(await get(world, "b")).toBe("miss 404");
    }));

  test.each<[string, string, ((world: World) => Promise<unknown>)?]>([
    [
      "a value with a lease",
      "/keys/b",
      async (world) => put(world, `b?lease=${await grantLease(world)}`, "2"),
    ],
    ["a large value", "/keys/b", (world) => put(world, "b", "x".repeat(1_100_000))],
    ["an incomplete list", "/keys?limit=1", (world) => put(world, "b", "2")],
    ["a folded list", "/keys?delimiter=-", (world) => put(world, "b-1", "2")],
    ["a count", "/keys?count"],
    ["a read at a revision", "/keys/a?revision=3"],
  ])("[K6] The cache does not keep %s", (_, path, prepare) =>
    active(async (world) => {
      await prepare?.(world);
      for (let i = 0; i < 3; i++) {
        const response = await read(world, path);
        expect([response.status, sourceOf(response)]).toEqual([200, "miss"]);
      }
    }),
  );

  test("[K6] The cache does not keep the values of a jurisdiction", () => {
    // The world has no jurisdictions, so their objects are ordinary ones.
    const { value: envOf } = Object.getOwnPropertyDescriptor(Platform.prototype, "envOf")!;
    vi.spyOn(Platform.prototype, "envOf").mockImplementation(function (this: Platform, caller) {
      const env = envOf.call(this, caller);
      env.REPLICA.jurisdiction = () => env.REPLICA;
      return env;
    });
    return active(async (world) => {
      const path = "/v1/ns/eu.shop/keys/a";
      await world.succeed("weur", "PUT", path, { body: "1" });
      for (let i = 0; i < 3; i++) {
        const response = await read(world, path);
        expect([response.text, sourceOf(response)]).toEqual(["1", "miss"]);
      }
    });
  });

  test("[K6] The small results of all namespaces share 8 MiB, and the least recently used results go first", () =>
    active(async (world) => {
      const bases = numbered("/v1/ns/n", 3);
      const body = "x".repeat(60_000);
      for (const base of bases) await world.succeed("enam", "PUT", `${base}/keys/a`, { body });
      // Each limit makes another list with the same value.
      const paths = bases.flatMap((base) => numbered(`${base}/keys?values&limit=1`, 50));
      for (const [i, path] of paths.entries()) await read(world, i === 100 ? paths[0]! : path);
      const sources: (string | null)[] = [];
      for (const i of [0, 30, 149, 1]) sources.push(sourceOf(await read(world, paths[i]!)));
      expect(sources).toEqual(["hit", "hit", "hit", "miss"]);
    }));

  test("[K6] A namespace keeps 64 lists", () =>
    active(async (world) => {
      for (const prefix of numbered("x", 65)) await list(world, prefix);
      expect([await list(world, "x1"), await list(world, "x0")]).toEqual(["hit", "miss"]);
    }));
});

describe("The freshness of a replica", () => {
  test.each([
    ["leader", "enam"],
    ["follower", "weur"],
  ] as const)("[K7] A %s stays fresh under frequent reads, and wakes no group", (role, from) =>
    evicted(async (world) => {
      const work = async () => {
        for (const response of (await readOften(world, 6, from)).slice(30)) {
          expect(response.headers.get("KV-Served-By")).toContain(`${from}/${role}`);
          expect(levelOf(response)).toBe("bounded");
          expect(response.ms).toBeLessThan(2 * roundTripMs(from, from));
        }
      };
      const { rows, alarmsSet } = await world.count(async () =>
        expect(await wakes(world, work)).toBe(false),
      );
      expect([rows, alarmsSet]).toEqual([0, 0]);
    }),
  );

  test.each(["enam", "weur"] as const)("[K7] Rare reads from %s cause no renewal", (from) =>
    evicted(async (world) => {
      const callers = new Set<string>();
      world.observeCalls((call) => callers.add(call.from));
      for (let i = 0; i < 20; i++, await world.pause(1000)) await readInNewIsolate(world, { from });
      expect([...callers]).toEqual([from]);
    }),
  );

  test.each([
    ["leader", "enam", "1"],
    ["follower", "weur", "3"],
  ] as const)("[K7] An isolated %s cannot renew its freshness", (_, from, id) =>
    evicted(
      async (world) => {
        await readOften(world, 3, from);
        // Calls that fail at once end a renewal early enough to be of use.
        for (const other of ["1", "2", "3"].filter((each) => each !== id)) {
          world.links
            .set(`shop/${id} shop/${other}`, "error")
            .set(`shop/${other} shop/${id}`, "error");
          world.links.set(`${from} shop/${other}`, "error");
        }
        await world.pause(1000);
        expect(new Set((await readOften(world, 3, from)).map(valueOf))).toEqual(new Set([503]));
      },
      replicas,
      // A batcher would reach the other replicas.
      { BATCHERS: "off" },
    ),
  );

  test("[K7] A deposed leader that has not heard of its successor cannot renew its freshness", () =>
    evicted(async (world) => {
      await readOften(world, 3, "enam");
      world.strike("1", "silent");
      await putAfterElection(world);
      await world.pause(30_000);
      world.strike("1", null);
      for (const id of ["2", "3"]) world.links.set(`shop/${id} shop/1`, "request");
      expect(new Set((await readOften(world, 4, "enam")).map(valueOf))).toEqual(new Set(["2"]));
    }));
});

describe("A read that the nearest replica refuses", () => {
  const five: readonly Region[] = [...replicas, "eeur", "apac"];

  /** Checks that a read from a new isolate is linearizable and wakes no group. Returns its calls to replicas. */
  async function readQuietly(world: World, from: Region, value = "1"): Promise<number> {
    const work = async () => {
      const response = await readInNewIsolate(world, { from });
      expect([valueOf(response), levelOf(response)]).toEqual([value, "linearizable"]);
    };
    const { requests, rows, alarmsSet } = await world.count(async () =>
      expect(await wakes(world, work)).toBe(false),
    );
    expect([rows, alarmsSet]).toEqual([0, 0]);
    return requests;
  }

  test.each(
    [replicas, five].flatMap((regions) =>
      (["enam", "weur", "oc"] as const).map((from) => [regions.length, from, regions] as const),
    ),
  )(
    "[K8] An evicted group of %i serves a read from %s with one call to each",
    (size, from, regions) =>
      evicted(async (world) => expect(await readQuietly(world, from)).toBe(size), regions),
  );

  test.each([
    ["nearest replica", "dead", "3"],
    ["nearest replica", "silent", "3"],
    ["leader", "dead", "1"],
    ["leader", "silent", "1"],
  ] as const)("[K8] The group stays quiescent while the %s is %s", (_, fate, id) =>
    evicted(async (world) => {
      world.strike(id, fate);
      await readQuietly(world, "weur");
    }),
  );

  test("[K8] A follower that has an expired value does not boot for the read", () =>
    evicted(async (world) => {
      await put(world, "b?ttl=5s", "2");
      await world.pause(30_000);
      const work = async () => expect(await get(world, "b")).toBe("miss 404");
      expect(await wakes(world, work)).toBe(false);
    }));

  test.each([
    ["follower", "evicted", "weur", "3"],
    ["follower", "in memory", "weur", "3"],
    ["leader", "evicted", "enam", "1"],
    ["leader", "in memory", "enam", "1"],
  ] as const)(
    "[K8] The claim of a %s that has missed a write is not accepted: %s",
    (_, state, from, id) =>
      evicted(async (world) => {
        world.strike(id, "silent");
        await putAfterElection(world);
        await world.pause(30_000);
        isolateReplica(world, id);
        world.strike(id, null);
        // A cold start makes the edge ask all voters at once, which is another path.
        if (state === "in memory") await world.describe(world.replica(id));
        const response = await readInNewIsolate(world, { from });
        expect([response.text, levelOf(response)]).toEqual(["2", "linearizable"]);
      }),
  );

  test("[K8] A read of a missing namespace takes no more calls than a linearizable one", () =>
    active(async (world) => {
      const callsOf = async (send: () => Promise<unknown>): Promise<number> => {
        await send();
        return (await world.count(send, "none")).requests;
      };
      const path = "/v1/ns/none/keys/a";
      const bounded = await callsOf(() => read(world, path));
      expect(bounded).toBeLessThanOrEqual(await callsOf(() => world.ask("weur", "GET", path)));
    }));

  test("[K8] After a silent nearest replica, the next read does not wait for it", () =>
    active(async (world) => {
      world.strike("3", "silent");
      await get(world, "a");
      const called: string[] = [];
      world.observeCalls(({ from, to, path }) => {
        if (from === "weur" && path === replicaPaths.client) called.push(to);
      });
      expect((await read(world, "/keys/b")).ms).toBeLessThan(commitMs("weur", "enam"));
      expect(called).toEqual(["shop/1"]);
    }));
});

describe("Permissions", () => {
  test("A cached value is served only to a token that may read it", () =>
    withAccessControl(async (world) => {
      const getWith = async (scope: object) =>
        read(world, "/keys/a", bearer((await createToken(world, scope)).token));
      const { token } = await createToken(world, { prefixes: ["a"] });
      await get(world, "a", bearer(rootToken));
      expect(sourceOf(await read(world, "/keys/a", bearer(token)))).toBe("hit");
      for (const scope of [{ prefixes: ["b"] }, { namespaces: ["other"] }, { can: ["write"] }])
        expect((await getWith(scope)).status).toBe(403);
      expect((await read(world, "/keys/a")).status).toBe(401);
    }));

  test("A cached list is not served to a token for another prefix", () =>
    withAccessControl(async (world) => {
      const { token } = await createToken(world, { prefixes: ["b"] });
      await read(world, "/keys?values", bearer(rootToken));
      expect(describeKeys(await read(world, "/keys?values", bearer(rootToken)))).toBe("hit a=1");
      expect((await read(world, "/keys?values", bearer(token))).status).toBe(403);
    }));

  test("A revoked token gets no cached value after 10 s", () =>
    withAccessControl(async (world) => {
      const { token, id } = await createToken(world, {});
      await get(world, "a", bearer(token));
      expect(await get(world, "a", bearer(token))).toBe("hit 1");
      await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, bearer(rootToken));
      await world.pause(10_000);
      expect((await read(world, "/keys/a", bearer(token))).status).toBe(401);
      expect(await get(world, "a", bearer(rootToken))).toBe("hit 1");
    }));
});

test("The metrics count hits and misses", () =>
  active(async (world) => {
    for (let i = 0; i < 4; i++) await get(world, "a");
    // The counts travel with a later call to a replica.
    await world.pause(2000);
    await world.succeed("weur", "GET", "/keys/a");
    const { text } = await world.succeed("enam", "GET", "/metrics?ns=shop");
    const totalOf = (result: string): number =>
      text
        .matchAll(new RegExp(`^quorumkv_cache_reads_total\\{.*result="${result}".* (\\d+)$`, "gm"))
        .reduce((sum, [, count]) => sum + Number(count), 0);
    expect([totalOf("hit"), totalOf("miss")]).toEqual([3, 1]);
  }));
