/** Cached, stale and past reads of a collection. */
import { expect, test } from "vitest";
import { z } from "zod";
import type { QuorumKV } from "../../src/client/index.ts";
import { collection, type Page, transact } from "../../src/structures/collection.ts";
import { codeOf, type Store, withStore } from "./store.ts";

const Player = z.object({ team: z.string(), score: z.number(), tag: z.string() });
type Player = z.infer<typeof Player>;
const players = collection("players", Player, {
  unique: { tag: (player) => player.tag },
  index: { team: (player) => player.team },
});
const red = { index: "team", where: "red" } as const;
const withHistory = { vars: { DEFAULT_HISTORY: "24h" } };
const shown = ({ items }: Page<Player>) =>
  items.map(({ id, value }) => `${id}=${value.score}`).join(" ");

async function fill({ kv, world }: Store): Promise<void> {
  for (const id of ["a", "b"]) await players(kv).put(id, { team: "red", score: 1, tag: id });
  await world.pause(5000);
}

const change = ({ kv }: Store, id: string, fields: Partial<Player>) =>
  players(kv).update(id, (old) => ({ ...old!, ...fields }));

/** Returns a client that gets its first responses, or those to its first lists, only after some work. */
function interrupted(store: Store, path: RegExp, ...works: (() => Promise<unknown>)[]): QuorumKV {
  return store.open({
    async intercept(request, send) {
      const response = await send();
      if (path.test(request.path)) {
        await works.shift()?.();
        await store.world.pause(1000);
      }
      return response;
    },
  });
}
const aList = /\/keys\?/;

test.each(["revision", "at"] as const)("All reads show the state of the option %s", (name) =>
  withStore(async (store) => {
    await fill(store);
    const { revision } = await players(store.kv).list();
    const past = name === "at" ? { at: new Date() } : { revision };
    await store.world.pause(5000);
    await change(store, "a", { team: "blue", score: 2, tag: "x" });
    await players(store.kv).delete("b");
    await players(store.kv).put("c", { team: "red", score: 3, tag: "a" });
    for (const kv of [store.kv, store.kv.cached("1m"), store.kv.session()]) {
      const then = players(kv);
      expect((await then.get("a", past))?.score).toBe(1);
      expect([...(await then.getMany(["b", "c"], past)).values()].map(Boolean)).toEqual([
        true,
        false,
      ]);
      expect((await then.find("tag", "a", past))?.id).toBe("a");
      expect(await then.find("tag", "x", past)).toBeNull();
      for (const query of [past, { ...red, ...past }]) {
        expect(await then.count(query)).toBe(2);
        const first = await then.list({ ...query, limit: 1 });
        const second = await then.list({ ...query, cursor: first.cursor });
        expect([shown(first), shown(second)]).toEqual(["a=1", "b=1"]);
      }
    }
  }, withHistory),
);

test("A read of a state that is gone says so at once", () =>
  withStore(async (store) => {
    await fill(store);
    const [then, revision] = [players(store.kv), 1];
    const reads = [
      () => then.get("a", { revision }),
      () => then.find("tag", "a", { revision }),
      () => then.list({ ...red, revision }),
    ];
    for (const read of reads)
      expect(await store.count(async () => expect(await codeOf(read())).toBe("compacted"))).toBe(1);
  }));

test("All reads with the level any work without a majority, also in an empty collection", () =>
  withStore(async (store) => {
    await fill(store);
    for (const id of ["1", "2"]) store.world.strike(id, "dead");
    const [kv, any] = [
      store.open({ from: "weur", timeout: "2s" }),
      { consistency: "any" },
    ] as const;
    expect((await players(kv).get("a", any))?.score).toBe(1);
    expect((await players(kv).find("tag", "b", any))?.id).toBe("b");
    expect(shown(await players(kv).list({ ...red, ...any }))).toBe("a=1 b=1");
    expect(await players(kv).count({ ...red, ...any })).toBe(2);
    const empty = collection("empty", Player, { unique: { tag: (player) => player.tag } });
    expect(await empty(kv).find("tag", "a", any)).toBeNull();
  }));

const levels = [
  { consistency: "any" },
  { consistency: "linearizable" },
  { consistency: "bounded", maxStaleness: "1m" },
] as const;

test.each(levels)("Without history, a list with %o shows one state", (level) =>
  withStore(async (store) => {
    await fill(store);
    const listBeside = async (work: () => Promise<unknown>): Promise<string> =>
      shown(await players(interrupted(store, aList, work)).list({ ...red, ...level }));
    const insert = (id: string) => ({ team: "red", score: 1, tag: id });
    expect(
      await listBeside(() =>
        transact(store.kv, async (tx) => {
          await players(tx).put("a", { ...insert("a"), score: 2 });
          await players(tx).put("c", insert("c"));
        }),
      ),
    ).toBe("a=2 b=1 c=1");
    await store.world.pause(61_000);
    expect(
      await listBeside(() =>
        transact(store.kv, async (tx) => {
          await players(tx).delete("b");
          await players(tx).put("d", insert("d"));
        }),
      ),
    ).toBe("a=2 c=1 d=1");
  }),
);

test("Writes of other keys and an orphaned entry do not make a list start again", () =>
  withStore(async (store) => {
    await fill(store);
    await store.kv.delete("players/b");
    const kv = interrupted(store, aList, () => store.kv.increment("counter"));
    expect(shown(await players(kv).list({ ...red, consistency: "any" }))).toBe("a=1");
    expect(
      store.requests.filter(({ path }) => path.includes("consistency=any") && aList.test(path)),
    ).toHaveLength(1);
  }));

test("A list whose records change during each attempt says why it fails", () =>
  withStore(async (store) => {
    await fill(store);
    const changes = [2, 3, 4].map((score) => () => change(store, "a", { score }));
    const list = players(interrupted(store, aList, ...changes)).list({
      ...red,
      consistency: "any",
    });
    await expect(list).rejects.toMatchObject({
      code: "compacted",
      retryable: true,
      message: expect.stringContaining("turn on history"),
    });
  }));

test("find does not take a record from an older state for a missing one", () =>
  withStore(async (store) => {
    const record = (tag: string) => ({ team: "red", score: 1, tag });
    await players(store.kv).put("old", record("x"));
    const { revision } = await players(store.kv).list();
    await transact(store.kv, async (tx) => {
      await players(tx).delete("old");
      await players(tx).put("new", record("x"));
    });
    // Each read of one key reaches a replica that lacks the transaction.
    const kv = store.open({
      intercept: ({ method, path }, send) =>
        method === "GET"
          ? store.world.fetch("enam", method, `${path}&revision=${revision}`, {})
          : send(),
    });
    expect((await players(kv).find("tag", "x", { consistency: "any" }))?.id).toBe("new");
  }, withHistory));

test.each([{ maxStaleness: "10s" }, { consistency: "bounded" }] as const)(
  "A cached client completes the level %o, for an empty collection and for a long index",
  { tags: "long" },
  (level) =>
    withStore(async (store) => {
      const cached = players(store.kv.cached("5s"));
      expect(await cached.find("tag", "a", level)).toBeNull();
      for (let i = 0; i < 1001; i += 40)
        await transact(store.kv, async (tx) => {
          for (let j = i; j < i + 40; j++)
            await players(tx).put(`p${j}`, { team: "red", score: 1, tag: `${j}` });
        });
      expect(await cached.count({ ...red, ...level })).toBe(1040);
    }),
);

test("A read in a transaction refuses a level", () =>
  withStore(async ({ kv }) => {
    const read = transact(kv, (tx) => players(tx).get("a", { revision: 1 }));
    await expect(read).rejects.toThrow('no option "revision" in a transaction');
  }));

test("A cached client serves a list from the cache, until a record changes", () =>
  withStore(async (store) => {
    await fill(store);
    const seen: (string | null)[] = [];
    const kv = store.open({
      async intercept(_, send) {
        const response = await send();
        seen.push(response.headers.get("KV-Cache"));
        return response;
      },
    });
    const list = async () => shown(await players(kv.cached("1m")).list());
    expect([await list(), await list()]).toEqual(["a=1 b=1", "a=1 b=1"]);
    await change(store, "a", { score: 2 });
    expect(await list()).toBe("a=2 b=1");
    expect(seen).toEqual(["miss", "hit", "miss"]);
  }));
