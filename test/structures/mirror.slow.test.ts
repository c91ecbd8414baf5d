/** The API of `quorumkv/mirror`, and copies of several pages. test/service/reads has the faults of the store. */
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { QuorumKVError } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import { mirror } from "../../src/structures/mirror.ts";
import { bearer, createToken, rootToken, withAccessControl } from "../world/access-control.ts";
import { loseAllStorage, numbered, putsOf } from "../world/cache-faults.ts";
import {
  boundMs,
  clientIn,
  flags,
  inPagesOf,
  inShop,
  type Intercept,
  isWatch,
  open,
  put,
  refusal,
  sleeping,
  until,
  withVirtualClock,
} from "../world/mirrors.ts";
import { codeOf } from "./store.ts";

const codeOfRead = (read: () => unknown): Promise<string> => codeOf(Promise.try(read));
const isLoad = (url: URL): boolean => url.searchParams.has("values");
const withoutWatches: Intercept = (url, send) =>
  isWatch(url) ? refusal(503, "unavailable", { "Retry-After": "45" }) : send();

test("A wrong option or key throws", () =>
  inShop(async (world) => {
    const kv = clientIn(world);
    const { maxStaleness } = flags;
    for (const options of [
      undefined,
      { maxStaleness },
      { prefix: "flags/" },
      { maxStaleness, key: null },
      { ...flags, key: "flags/kill" },
      { ...flags, prefix: "" },
      { ...flags, prefix: undefined },
      { ...flags, maxStaleness: "500ms" },
      { ...flags, staleIfError: "4s" },
      { ...flags, staleIfError: "always" },
      { ...flags, type: "stream" },
      { ...flags, onChange: "render" },
      { ...flags, timeout: 5 },
    ])
      expect(await codeOf(mirror(kv, options as never)), JSON.stringify(options)).toBe(
        "bad_parameter",
      );
    using copy = await mirror(kv, flags);
    expect(() => copy.get("kill")).toThrow('the mirror of flags/ does not cover the key "kill"');
  }));

test("A mirror has one key, a prefix or all keys, with the values that `get` returns", () =>
  inShop(async (world) => {
    const kv = clientIn(world);
    using one = await mirror(kv, { key: "flags/k", maxStaleness: 5 });
    using all = await mirror(kv.cached("1h"), { prefix: null, maxStaleness: 5 });
    expect([...one.values]).toEqual([]);
    expect([...all.values.keys()]).toEqual(["a", "flags/kill"]);
    await kv.put("flags/kx", "other");
    const { revision } = await kv.put("flags/k", new Uint8Array([0xff, 0x41]));
    await world.pause(1000);
    expect(one.values).toStrictEqual(new Map([["flags/k", await kv.get("flags/k")]]));
    expect(one.revision).toBe(revision);
    using later = await mirror(kv, { key: "flags/k", maxStaleness: 5 });
    expect([...later.values]).toEqual([...one.values]);
  }));

test("A value that is not JSON fails the reads of its own key, until it is repaired", () =>
  inShop(async (world) => {
    const kv = clientIn(world);
    await kv.put("flags/a", '\uFEFF{"ids":[2,1]}');
    const errors: unknown[] = [];
    using copy = await mirror<{ ids: number[] }>(kv, {
      ...flags,
      type: "json",
      onError: (error) => errors.push(error),
    });
    expect(copy.get("flags/a")).toEqual({ ids: [2, 1] });
    expect(() => copy.get("flags/a")!.ids.push(3)).toThrow(TypeError);
    await kv.put("flags/a", "{broken");
    await world.pause(1000);
    expect(await codeOfRead(() => copy.get("flags/a"))).toBe("bad_value");
    expect([...copy.values]).toEqual([["flags/kill", 0]]);
    expect(errors).toMatchObject([{ code: "bad_value", details: { key: "flags/a" } }]);
    await kv.delete("flags/a");
    await world.pause(1000);
    expect(copy.get("flags/a")).toBeNull();
  }));

test("`onChange` gets the changed keys, and its errors cost no request", () =>
  inShop(async (world) => {
    let requests = 0;
    const [calls, errors] = [[] as unknown[], [] as unknown[]];
    const failure = new Error("in the application");
    using copy = await mirror(
      clientIn(world, {}, (_, send) => (requests++, send())),
      {
        ...flags,
        onChange(_, keys) {
          if (calls.push(keys) % 2 === 0) return Promise.reject(failure);
          throw failure;
        },
        onError(error) {
          errors.push(error);
          throw error;
        },
      },
    );
    const kv = clientIn(world);
    await kv.txn().put("flags/a", "1").put("flags/kill", "0").commit();
    await kv.put("flags/a", "1");
    await kv.txn().delete("flags/kill").put("flags/b", "1").commit();
    await world.pause(1000);
    expect(calls).toEqual([
      ["flags/kill"],
      ["flags/a"],
      expect.arrayContaining(["flags/b", "flags/kill"]),
    ]);
    expect(errors).toEqual([failure, failure, failure]);
    expect([copy.get("flags/b"), requests]).toEqual(["1", 2]);
  }));

test("Beyond the bound, a kept `values` throws too, and `onChange` waits for the next proof", () =>
  inShop(async (world) => {
    let isDown = false;
    // As in release 0.14, the watch delivers changes but no proofs.
    const intercept: Intercept = (url, send) => {
      if (!isWatch(url)) return isDown ? refusal(503, "no_leader") : send();
      return url.searchParams.has("max_staleness") ? refusal(400, "bad_parameter") : send();
    };
    using copy = await open(clientIn(world, {}, intercept));
    const { values } = copy;
    await put(world, "flags/kill", "1");
    expect(await until(world, () => values.get("flags/kill") === "1")).toBeLessThan(500);
    isDown = true;
    await world.pause(20_000);
    await put(world, "flags/kill", "2");
    await world.pause(1000);
    const error = {
      code: "unavailable",
      retryable: true,
      cause: expect.objectContaining({ code: "no_leader" }),
    };
    for (const read of [
      () => copy.values,
      () => values.size,
      () => [...values],
      () => values.has("flags/kill"),
    ])
      expect(read).toThrow(expect.objectContaining(error));
    expect(copy.changes).toHaveLength(2);
    isDown = false;
    await until(world, () => copy.changes.length > 2);
    expect(copy.changes.at(-1)!.get("flags/kill")).toBe("2");
  }));

test("The first load reports its error, and ends with its signal", () =>
  inShop(async (world) => {
    const through = (intercept: Intercept) => clientIn(world, {}, intercept);
    expect(
      await codeOf(
        mirror(
          through(() => refusal(503, "no_leader")),
          flags,
        ),
      ),
    ).toBe("no_leader");
    const signal = AbortSignal.timeout(1000);
    await expect(
      mirror(
        through(() => new Promise(() => {})),
        { ...flags, signal },
      ),
    ).rejects.toThrow("timed out");
    await expect(mirror(clientIn(world), { ...flags, signal })).rejects.toThrow("timed out");
    const slow = through((_, send) => world.pause(1500).then(send));
    expect(await codeOf(mirror(slow, { ...flags, maxStaleness: "1s" }))).toBe("unavailable");
  }));

const states: Record<string, Intercept> = {
  "is healthy": (_, send) => send(),
  "waits to open a watch": (url, send) => (isWatch(url) ? refusal(403, "forbidden") : send()),
  "finds no room for a watch": withoutWatches,
  "cannot reach the store": (url, send) =>
    url.searchParams.get("consistency") === "linearizable" ? send() : refusal(503, "no_leader"),
};

test.for(Object.keys(states))("No timer and no request remains of a mirror that %s", (state) =>
  inShop(async (world) => {
    const [timers, signals] = [new Set<unknown>(), [] as AbortSignal[]];
    const { setTimeout: set, clearTimeout: clear } = globalThis;
    vi.spyOn(globalThis, "setTimeout").mockImplementation((run, ms) => {
      const timer = set(() => (timers.delete(timer), run()), ms);
      if (
        /src\/(client|structures)\//.test(new Error("caller").stack!.split("\n").slice(1, 6).join())
      )
        timers.add(timer);
      return timer;
    });
    vi.spyOn(globalThis, "clearTimeout").mockImplementation(
      (timer) => (timers.delete(timer), clear(timer)),
    );
    try {
      const stop = new AbortController();
      const kv = clientIn(world, {}, (url, send, { signal }) =>
        states[state]!(url, () => (isWatch(url) && signals.push(signal!), send()), {}),
      );
      const copy = await mirror(kv, { ...flags, staleIfError: "any", signal: stop.signal });
      await world.pause(20_000);
      expect(timers.size).toBeGreaterThan(0);
      stop.abort();
      await world.pause(1);
      expect([timers.size, signals.filter(({ aborted }) => !aborted)]).toEqual([0, []]);
      expect(() => copy.get("flags/kill")).toThrow("is closed");
    } finally {
      vi.restoreAllMocks();
    }
  }),
);

test('`staleIfError: "any"` outlasts an outage, but not the revocation of the token', () =>
  withAccessControl(
    (world) =>
      withVirtualClock(world, async () => {
        const { token, id } = await createToken(world, {
          prefixes: ["flags/"],
          can: ["read", "watch"],
        });
        using copy = await open(clientIn(world, { token }), "any");
        for (const replica of ["1", "2"]) world.strike(replica, "dead");
        await world.pause(30_000);
        expect([copy.get("flags/a"), copy.ageMs >= 30_000]).toEqual([null, true]);
        world.heal();
        expect(await until(world, () => copy.ageMs < boundMs)).toBeLessThan(15_000);
        await world.succeed("enam", "DELETE", `/v1/tokens/${id}`, bearer(rootToken));
        await world.pause(10_000 + boundMs);
        const cause = expect.objectContaining({ code: "unauthorized" });
        expect(() => copy.get("flags/a")).toThrow(
          expect.objectContaining({ retryable: false, cause }),
        );
      }),
    sleeping,
  ));

test("A deleted namespace leaves an empty copy, which follows its next owner", () =>
  inShop(async (world) => {
    let requests = 0;
    using copy = await open(
      clientIn(world, {}, (_, send) => (requests++, send())),
      "any",
    );
    await world.pause(10_000);
    await world.succeed("enam", "DELETE", "?confirm=shop", { isolate: 9 });
    expect(await until(world, () => copy.values.size === 0)).toBeLessThan(boundMs);
    for (let n = 0; n < 120; n++, await world.pause(500))
      expect(copy.ageMs).toBeLessThanOrEqual(boundMs);
    expect(requests).toBeLessThan(60);
    await put(world, "flags/new", "1");
    expect(await until(world, () => copy.values.size === 1)).toBeLessThan(boundMs);
  }));

test.for([
  { pageSize: 1000, writes: 2, awayMs: 0 },
  { pageSize: 1000, writes: 12, awayMs: 0 },
  { pageSize: 1, writes: 2, awayMs: 0 },
  { pageSize: 1, writes: 12, awayMs: 10_000 },
])(
  "A copy follows a store that has lost its storage and uses its revisions again, with %o",
  ({ pageSize, writes, awayMs }) =>
    inShop(async (world) => {
      await put(world, "flags/lost", "1");
      let isAway = false;
      const intercept: Intercept = (_, send) => (isAway ? refusal(503, "unavailable") : send());
      // With this bound, no poll is due.
      using copy = await mirror(clientIn(world, {}, inPagesOf(pageSize, intercept)), {
        ...flags,
        maxStaleness: "1h",
      });
      // The name of a younger namespace cannot be freed.
      await world.pause(60_000);
      isAway = true;
      await loseAllStorage(world);
      for (let n = 0; n < writes; n++)
        await world.succeed("oc", "PUT", n === 0 ? "/keys/flags/new" : "/keys/other", {
          body: "1",
        });
      await world.pause(awayMs);
      isAway = false;
      const backMs = Date.now();
      expect(await until(world, () => Date.now() - copy.ageMs > backMs)).toBeLessThan(60_000);
      expect([...copy.values.keys()]).toEqual(["flags/new"]);
    }),
);

test.for([1000, 1])("Without a watch, a copy in pages of %i drops a key that expires", (size) =>
  inShop(async (world) => {
    await clientIn(world).put("flags/trial", "1", { ttl: "20s" });
    const expiredMs = Date.now() + 20_000;
    using copy = await open(clientIn(world, {}, inPagesOf(size, withoutWatches)));
    expect(copy.get("flags/trial")).toBe("1");
    await until(world, () => Date.now() - copy.ageMs > expiredMs);
    expect([...copy.values.keys()]).toEqual(["flags/kill"]);
  }),
);

test("A poll counts the age of a cached list", () =>
  inShop(async (world) => {
    // All polls get the first cached page, as from an isolate that is cut off.
    let kept: { page: Response; atMs: number } | undefined;
    const intercept: Intercept = async (url, send) => {
      if (isWatch(url)) return refusal(503, "unavailable", { "Retry-After": "45" });
      if (url.searchParams.get("consistency") !== "bounded") return send();
      kept ??= { atMs: Date.now() - 2000, page: await send() };
      const page = kept.page.clone();
      page.headers.set("KV-Staleness-Ms", String(Date.now() - kept.atMs));
      return page;
    };
    using copy = await open(clientIn(world, {}, intercept), "any");
    await world.pause(boundMs);
    await put(world, "flags/kill", "1");
    await world.pause(10_000);
    expect([copy.get("flags/kill"), copy.ageMs > 10_000]).toEqual(["0", true]);
  }));

test("A stream whose proofs are all late is replaced", () =>
  inShop(async (world) => {
    let [watches, requests] = [0, 0];
    const intercept: Intercept = (url, send) => (
      requests++,
      isWatch(url) && watches++ === 0 ? world.pause(4000).then(send) : send()
    );
    using copy = await open(clientIn(world, {}, intercept));
    await until(world, () => watches > 1 || copy.ageMs > boundMs, 600_000);
    await world.pause(10_000);
    const before = requests;
    await world.pause(30_000);
    expect([watches, requests - before]).toEqual([2, 0]);
  }));

test("A copy of many pages resumes its watch after a deployment, a failed follower and an outage", () =>
  inShop(async (world) => {
    await world.succeed("enam", "POST", "/txn", { body: putsOf(numbered("flags/", 50), "0") });
    let loads = 0;
    using copy = await open(
      clientIn(
        world,
        {},
        inPagesOf(1, (url, send) => ((loads += Number(isLoad(url))), send())),
      ),
      "1h",
    );
    const faults: (() => unknown)[] = [
      () => world.deploy(),
      () => world.strike("3", "silent"),
      async () => {
        for (const id of ["1", "3"]) world.strike(id, "dead");
        await world.pause(60_000);
        world.heal();
        await world.pause(3000);
      },
    ];
    for (const [n, fault] of faults.entries()) {
      await world.pause(10_000);
      await fault();
      await put(world, "flags/kill", `after ${n}`);
      expect(await until(world, () => copy.get("flags/kill") === `after ${n}`)).toBeLessThan(
        15_000,
      );
      world.heal();
    }
    expect(loads).toBe(51);
  }));

test("A copy of many pages resumes after an outage with a token for its prefix, while a replica stays down", () =>
  withAccessControl(
    (world) =>
      withVirtualClock(world, async () => {
        const body = putsOf(numbered("flags/", 3), "0");
        await world.succeed("enam", "POST", "/txn", { body, ...bearer(rootToken) });
        const { token } = await createToken(world, {
          prefixes: ["flags/"],
          can: ["read", "watch"],
        });
        let loads = 0;
        const counting: Intercept = (url, send) => ((loads += Number(isLoad(url))), send());
        using copy = await open(clientIn(world, { token }, inPagesOf(1, counting)), "any");
        await world.pause(5000);
        for (const id of ["1", "2"]) world.strike(id, "dead");
        await world.pause(20_000);
        world.strike("1", null);
        expect(await until(world, () => copy.ageMs < boundMs)).toBeLessThan(15_000);
        expect(loads).toBe(3);
      }),
    sleeping,
  ));

test("Without a watch, a copy of many pages is loaded again only after a write", () =>
  inShop(async (world) => {
    await world.succeed("enam", "POST", "/txn", { body: putsOf(numbered("flags/", 9), "0") });
    let loads = 0;
    const counting: Intercept = (url, send, init) => {
      loads += Number(isLoad(url));
      return withoutWatches(url, send, init);
    };
    using copy = await open(clientIn(world, {}, inPagesOf(1, counting)), "1m");
    await world.pause(30_000);
    expect([copy.ageMs <= boundMs, loads]).toEqual([true, 10]);
    await put(world, "flags/kill", "1");
    const writtenMs = Date.now();
    await until(world, () => Date.now() - copy.ageMs > writtenMs);
    expect([copy.get("flags/kill"), loads]).toEqual(["1", 20]);
  }));

test("A key that is deleted before its page is read never comes back", () =>
  inShop(async (world) => {
    const kv = clientIn(world);
    await kv.txn().put("flags/a", "0").put("flags/z", "0").commit();
    let isFirst = true;
    const intercept: Intercept = async (url, send) => {
      if (url.searchParams.has("cursor") && isFirst) {
        isFirst = false;
        await kv.put("flags/z", "1");
        await kv.delete("flags/z");
      }
      return send();
    };
    using copy = await open(clientIn(world, {}, inPagesOf(1, intercept)));
    await world.pause(boundMs);
    expect(copy.changes.map((state) => [...state.keys()].join())).toEqual(["flags/a,flags/kill"]);
  }));

test("A first state of several pages shows no half of a transaction whose other key was short-lived", () =>
  inShop(async (world) => {
    const kv = clientIn(world);
    await kv.txn().put("flags/d", "0").put("flags/z", "0").commit();
    let isFirst = true;
    const intercept: Intercept = async (url, send) => {
      if (url.searchParams.has("cursor") && isFirst) {
        isFirst = false;
        await kv.txn().put("flags/b", "1").put("flags/c", "1").commit();
        await kv.txn().delete("flags/b").delete("flags/z").commit();
      }
      return send();
    };
    using copy = await open(clientIn(world, {}, inPagesOf(1, intercept)));
    expect([...copy.changes[0]!.keys()].sort()).toEqual(["flags/c", "flags/d", "flags/kill"]);
  }));

test("A restore between two pages leaves no mix of both states", () =>
  inShop(async (world) => {
    await put(world, "flags/z", "0");
    const body = await (await world.fetch("enam", "GET", "/export")).text();
    await clientIn(world).txn().put("flags/kill", "1").put("flags/z", "1").commit();
    let isFirst = true;
    const intercept: Intercept = async (url, send) => {
      if (url.searchParams.has("cursor") && isFirst) {
        isFirst = false;
        await world.succeed("enam", "POST", "/import?replace=true", { body });
      }
      return send();
    };
    using copy = await open(clientIn(world, {}, inPagesOf(1, intercept)));
    expect(copy.changes.map((state) => [...state.values()].join())).toEqual(["0,0"]);
  }));

test("A copy of several pages notices that its namespace was deleted and filled again while it was away", () =>
  inShop(async (world) => {
    await put(world, "flags/old", "1");
    let isAway = false;
    const intercept: Intercept = (_, send) => (isAway ? refusal(503, "unavailable") : send());
    using copy = await open(clientIn(world, {}, inPagesOf(1, intercept)), "any");
    isAway = true;
    world.deploy();
    await world.succeed("enam", "DELETE", "?confirm=shop", { isolate: 9 });
    for (let n = 0; n < 12; n++) await put(world, "flags/new", "1");
    isAway = false;
    const backMs = Date.now();
    await until(world, () => Date.now() - copy.ageMs > backMs);
    expect([...copy.values.keys()]).toEqual(["flags/new"]);
  }));

test("The `watch` of a collection shows no half of a transaction that deletes a value which its list has left out", () =>
  inShop(async (world) => {
    const kv = clientIn(world);
    await kv.txn().put("c/a", '"old"').put("c/b", '"old"').commit();
    const leavesOut: Intercept = async (url, send) => {
      const response = await send();
      if (!isLoad(url)) return response;
      const page = await response.json<{ keys: object[] }>();
      page.keys[1] = { ...page.keys[1], value: undefined, omitted: true };
      await kv.txn().put("c/a", '"new"').delete("c/b").commit();
      return Response.json(page, response);
    };
    const watch = collection("c", z.string())(clientIn(world, {}, leavesOut)).watch();
    expect([...(await watch.next()).value!]).toEqual([["a", "new"]]);
    await watch.return();
  }));

test("The `watch` of a collection asks for no proofs, and outlasts an outage in `onInvalid`", () =>
  inShop(async (world) => {
    const urls: string[] = [];
    let calls = 0;
    const onInvalid = () => {
      if (calls++ === 0) throw new QuorumKVError("down", { code: "no_leader", retryable: true });
    };
    const kv = clientIn(world, {}, (url, send) => (urls.push(url.search), send()));
    const watch = collection("c", z.string())(kv).watch({ onInvalid });
    await watch.next();
    const next = watch.next();
    await world.pause(60_000);
    expect(urls).toEqual([
      expect.stringContaining("values"),
      expect.stringMatching(/^\?prefix=c%2F&from=\d+$/),
    ]);
    await clientIn(world).txn().put("c/a", '"1"').put("c/b", "2").put("c/c", '"3"').commit();
    expect([[...(await next).value!.keys()], calls]).toEqual([["a", "c"], 2]);
    await watch.return();
  }));

test("The `watch` of a collection ends with return() while it is idle", () =>
  inShop(async (world) => {
    const urls: URL[] = [];
    const kv = clientIn(world, {}, (url, send) => (urls.push(url), send()));
    const watch = collection("c", z.string())(kv).watch();
    await watch.next();
    const ended = vi.fn();
    void watch.next().then(ended);
    await world.pause(1000);
    void watch.return().then(ended);
    await world.pause(1000);
    const done = { done: true, value: undefined };
    expect(ended.mock.calls).toEqual([[done], [done]]);
    await world.pause(60_000);
    expect(urls).toHaveLength(2);
  }));
