/** Queries beside writes, the bounds of later pages, and renewed records. */
import { expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, type Page, type Query, transact } from "../../src/structures/collection.ts";
import { releasedStructures } from "../fixtures/released-structures.ts";
import { codeOf, type Store, withStore } from "./store.ts";

const Player = z.object({ team: z.string(), score: z.number(), tag: z.string().optional() });
type Player = z.infer<typeof Player>;
const indexes = {
  unique: { tag: (player: Player) => player.tag },
  index: { team: (player: Player) => [player.team, player.score] },
};
const players = collection("players", Player, indexes);
const red = { index: "team", where: "red" } as const;
const withHistory = { vars: { DEFAULT_HISTORY: "24h" } };
const shown = ({ items }: Pick<Page<Player>, "items">) =>
  items.map(({ id, value }) => `${id}=${value.score}`).join(" ");

async function fill({ kv }: Store, count: number): Promise<void> {
  for (let i = 0; i < count; i += 50)
    await transact(kv, (tx) =>
      Promise.all(
        Array.from({ length: Math.min(50, count - i) }, (_, j) =>
          players(tx).put(`p${i + j}`, { team: "red", score: i + j }),
        ),
      ),
    );
}

const change = ({ kv }: Store, id: string, fields: Partial<Player>) =>
  players(kv).update(id, (old) => ({ ...old!, ...fields }));

/** Returns a client that gets its first response only after some work. */
function interrupted(store: Store, work: () => Promise<unknown>): QuorumKV {
  let done: Promise<unknown> | undefined;
  return store.open({
    timeout: "1m",
    async intercept(_, send) {
      const response = await send();
      await (done ??= work());
      return response;
    },
  });
}

test.each([
  ["without", {}, "p1=1 p2=2 p0=7"],
  ["with", withHistory, "p0=0 p1=1 p2=2 p3=3 p4=4"],
])("A list %s history keeps the records that stay in its range", (_, options, expected) =>
  withStore(async (store) => {
    await fill(store, 5);
    const kv = interrupted(store, async () => {
      await change(store, "p0", { score: 7 });
      await change(store, "p3", { score: 10 });
      await change(store, "p4", { team: "blue" });
    });
    const page = await players(kv).list({ ...red, to: 10 });
    expect(shown(page)).toBe(expected);
    const watch = kv.watch({ prefix: "players/", from: page.revision });
    for await (const { key } of watch) {
      expect(key).toBe("players/p0");
      break;
    }
  }, options),
);

test("A moved record is compared with the bounds in the order of the store", () =>
  withStore(async (store) => {
    await players(store.kv).put("a", { team: "\uFF21", score: 0 });
    const kv = interrupted(store, () => change(store, "a", { team: "😀" }));
    expect(await players(kv).count({ index: "team", from: "\uFF00" })).toBe(1);
  }));

test("A page whose records have left looks again for those that have moved into it", () =>
  withStore(async (store) => {
    await fill(store, 2);
    const kv = interrupted(store, async () => {
      await players(store.kv).delete("p0");
      await change(store, "p1", { score: -1 });
    });
    expect(shown(await players(kv).list({ ...red, limit: 1 }))).toBe("p1=-1");
  }));

test("A cached client keeps a record that is older than its entry", () =>
  withStore(async (store) => {
    await fill(store, 1);
    // Two isolates with different caches can serve the two requests.
    let stale: Response | undefined;
    const kv = store.open({
      intercept: async ({ method }, send) =>
        method === "POST" ? (stale ??= await send()).clone() : send(),
    });
    await players(kv).list(red);
    await change(store, "p0", { score: 1 });
    expect(shown(await players(kv.cached("1s")).list(red))).toBe("p0=0");
  }));

test.each([
  ["without", {}],
  ["with", withHistory],
])("A count of several pages %s history has each record once", (_, options) =>
  withStore(async (store) => {
    await fill(store, 1003);
    const kv = interrupted(store, async () => {
      for (const id of ["p1001", "p1002"]) await change(store, id, { score: -1 });
      await change(store, "p0", { score: 2000 });
    });
    expect(await players(kv).count(red)).toBe(1003);
    expect(await store.count(() => players(kv).count(red))).toBeLessThanOrEqual(11);
    if (options === withHistory) return;
    const broken = store.open({
      async intercept(_request, send) {
        const response = await send();
        if (!response.headers.get("Content-Type")!.includes("ndjson")) return response;
        return new Response((await response.text()).slice(0, 5000), response);
      },
    });
    await expect(players(broken).count(red)).rejects.toMatchObject({ retryable: true });
    const lost = store.open({
      retryMs: 0,
      async intercept(_request, send) {
        const response = await send();
        if (!response.headers.get("Content-Type")!.includes("ndjson")) return response;
        await response.body!.cancel();
        throw new TypeError("fetch failed");
      },
    });
    await expect(players(lost).count(red)).rejects.toMatchObject({ outcome: "not_applied" });
  }, options),
);

test("A list by an index includes a record whose indexed text has a slash", () =>
  withStore(async ({ kv }) => {
    await players(kv).put("a", { team: "red/blue", score: 1 });
    expect(shown(await players(kv).list({ index: "team" }))).toBe("a=1");
  }));

test("A count without an index continues after its first page", () =>
  withStore(async (store) => {
    const keys = Array.from({ length: 1001 }, (_, i) => `players/p${i}`);
    await store.putAll(keys, { team: "red", score: 0 });
    expect(await players(store.kv).count({ timeout: "5s" })).toBe(1001);
  }));

test("With history, all pages show one revision, in two requests each", () =>
  withStore(async (store) => {
    await fill(store, 4);
    const query = { ...red, limit: 2 };
    const first = await players(store.kv).list(query);
    await change(store, "p2", { score: 9 });
    await players(store.kv).delete("p3");
    const before = store.requests.length;
    const second = await players(store.kv).list({ ...query, cursor: first.cursor });
    expect([shown(second), second.revision, store.requests.length - before]).toEqual([
      "p2=2 p3=3",
      first.revision,
      2,
    ]);
  }, withHistory));

test("A query reads its arguments at the call", () =>
  withStore(async (store) => {
    await fill(store, 2);
    const [query, ids] = [{ ...red, reverse: false }, ["p0"]];
    const [page, many] = [players(store.kv).list(query), players(store.kv).getMany(ids)];
    [query.reverse, ids[0]] = [true, "p1"];
    expect([shown(await page), [...(await many).keys()]]).toEqual(["p0=0 p1=1", ["p0"]]);
  }));

type Lister = (query: Query<"team">) => Promise<Pick<Page<Player>, "items" | "cursor">>;

const listers = (store: Store): Record<string, Lister> =>
  Object.fromEntries([
    ["new", (query: Query<"team">) => players(store.kv).list(query)],
    ...releasedStructures.map(([name, release]) => {
      const kv = store.open({}, release.QuorumKV) as never;
      const old = release.collection("players", Player, indexes)(kv);
      return [name, (query: Query<"team">) => old.list(query)];
    }),
  ]);

test("A list continues after a page of a release, and the release after a page of this code", () =>
  withStore(async (store) => {
    await fill(store, 3);
    const all = listers(store);
    for (const [name, list] of Object.entries(all)) {
      for (const reverse of [false, true]) {
        const query = { ...red, reverse, from: -1, to: 10, limit: 2 };
        const rest = reverse ? "p0=0" : "p2=2";
        const { cursor } = await list(query);
        expect(shown(await all["new"]!({ ...query, cursor })), name).toBe(rest);
        const moved = reverse ? { from: -2 } : { to: 11 };
        expect(await codeOf(all["new"]!({ ...query, ...moved, cursor })), name).toBe("bad_cursor");
        expect(shown(await list({ ...query, ...(await cursorOf(all["new"]!, query)) }))).toBe(rest);
      }
    }
  }));

const cursorOf = async (list: Lister, query: Query<"team">) => ({
  cursor: (await list({ ...query, limit: 1 + Number("from" in query) })).cursor,
});

test("A cursor of another collection, index, where or direction is refused", () =>
  withStore(async (store) => {
    await fill(store, 3);
    const index = { ...indexes.index, other: indexes.index.team };
    for (const [name, list] of Object.entries(listers(store))) {
      for (const query of [red, { ...red, reverse: true }, { ...red, from: -1, to: 10 }]) {
        const next = { ...query, ...(await cursorOf(list, query)) };
        const calls = [
          collection("others", Player, { index })(store.kv).list(next),
          ...[
            { index: "other" as const },
            { where: "blue" },
            { where: ["red", 1] },
            { reverse: !("reverse" in query) },
          ].map((other) =>
            collection("players", Player, { index })(store.kv).list({ ...next, ...other }),
          ),
        ];
        expect(await Promise.all(calls.map(codeOf)), name).toEqual(Array(5).fill("bad_cursor"));
      }
    }
    const { cursor } = await players(store.kv).list({ ...red, reverse: true, limit: 1 });
    const wider = { index: "team", from: "a", reverse: true, cursor } as const;
    expect(await codeOf(players(store.kv).list(wider))).toBe("bad_cursor");
  }));

const ann = { team: "red", score: 0, tag: "a" };

test("`touch` renews a record with its entries, also for code that lacks the indexes", () =>
  withStore(async (store) => {
    const { kv, world } = store;
    const all = players(kv);
    await all.put("ann", ann, { ttl: "10s" });
    expect(await store.count(() => all.touch("ann", { ttl: "30s" }))).toBe(2);
    await world.pause(20_000);
    const plain = collection("players", z.object({}));
    expect(await transact(kv, (tx) => plain(tx).touch("ann", { ttl: "1m" }))).toBe(true);
    await world.pause(40_000);
    expect(await all.find("tag", "a")).toEqual({ id: "ann", value: ann });
    for (const list of Object.values(listers(store))) expect(shown(await list(red))).toBe("ann=0");
    expect(await codeOf(all.put("twin", ann))).toBe("not_unique");
    await world.pause(30_000);
    expect(await all.touch("ann", { ttl: "1m" })).toBe(false);
    expect(await store.names("players")).toEqual(["players:indexes"]);
  }));

test("`touch` needs a ttl, and removes the expiry for null", () =>
  withStore(async ({ kv, world }) => {
    await players(kv).put("ann", ann, { ttl: "10s" });
    for (const options of [undefined, {}, { ttl: undefined }, { ttl: 0 }, { ttl: 5, tll: 1 }])
      expect(await codeOf(players(kv).touch("ann", options as never))).toBe("bad_parameter");
    await players(kv).touch("ann", { ttl: null });
    await world.pause(20_000);
    expect([await players(kv).count(red), (await players(kv).find("tag", "a"))?.id]).toEqual([
      1,
      "ann",
    ]);
  }));

test("`touch` restores expired entries, but leaves a unique value to its new owner", () =>
  withStore(async ({ kv, world }) => {
    const all = players(kv);
    for (const tag of ["a", "b"]) {
      await all.put(tag, { ...ann, tag }, { ttl: "5s" });
      await kv.touch(`players/${tag}`, { ttl: "1h" });
    }
    await world.pause(10_000);
    await all.put("heir", ann);
    for (const id of ["a", "b"]) await all.touch(id, { ttl: "1h" });
    const owners = [(await all.find("tag", "a"))?.id, (await all.find("tag", "b"))?.id];
    expect([owners, await all.count(red)]).toEqual([["heir", "b"], 3]);
  }));

test.each([
  ["id", {}],
  ["an index", red],
])("A list by %s reports each invalid record once", (_, range) =>
  withStore(async (store) => {
    await fill(store, 3);
    const narrower = collection("players", Player.extend({ score: z.number().min(2) }), indexes);
    const reported: string[] = [];
    const page = await narrower(store.kv).list({
      ...range,
      limit: 2,
      onInvalid: ({ id }) => reported.push(id),
    });
    expect([reported, shown(page)]).toEqual([["p0", "p1"], "p2=2"]);
  }),
);
