/** A query by a complete index misses no record, whichever code has built the index, and whenever the build ends. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../src/client/index.ts";
import { collection } from "../../src/structures/collection.ts";
import * as released from "../fixtures/release-0.11/structures.js";
import { codeOf, type Store, withStore } from "./store.ts";

const User = z.object({ team: z.string() });
const team = (user: z.infer<typeof User>) => user.team;
const plain = collection("users", User);
const users = collection("users", User, { strict: true, index: { team } });
const libraries = { present: { collection, QuorumKV }, "0.11": released };

test.each([
  ["present", "present"],
  ["0.11", "present"],
  ["present", "0.11"],
] as const)(
  "A rewrite leaves no gap if code without the index (library %s) handles a page for code with it (%s)",
  (without, withIndex) =>
    withStore(async (store) => {
      const open = (name: keyof typeof libraries, options: object) =>
        libraries[name].collection(
          "users",
          User,
          options,
        )(store.open({}, libraries[name].QuorumKV));
      const [old, next] = [open(without, {}), open(withIndex, { index: { team } })];
      for (const id of ["a", "b", "c", "d"]) await old.put(id, { team: "red" });
      const rewrite = async () => {
        let cursor: string | null = null;
        for (const each of [next, old, next, next])
          ({ cursor } = await each.rewrite({ cursor, limit: 1 }));
      };
      expect(await codeOf(rewrite())).toBe("index_incomplete");
      expect(await codeOf(users(store.kv).count({ index: "team" }))).toBe("index_incomplete");
      await next.rewrite();
      expect(await users(store.kv).count({ index: "team" })).toBe(4);
    }),
);

test("A rewrite finds a gap that release 0.11 has left behind the first 1,000 records", () =>
  withStore(async (store) => {
    const Guest = User.partial();
    const next = collection("users", Guest, { index: { team: (user) => user.team } })(store.kv);
    const old = released.collection("users", Guest)(store.open({}, released.QuorumKV));
    await store.putAll(
      Array.from({ length: 1000 }, (_, i) => `users/guest${i}`),
      {},
    );
    for (const id of ["skipped", "unread"]) await old.put(id, { team: "red" });
    const first = await next.rewrite({ limit: 1000 });
    const { cursor } = await old.rewrite({ cursor: first.cursor, limit: 1 });
    expect(await codeOf(next.rewrite({ cursor, timeout: "10s" }))).toBe("index_incomplete");
  }));

/** Returns a client whose first response arrives after other work. */
function overtakenBy(store: Store, work: () => Promise<unknown>): QuorumKV {
  let running: Promise<unknown> | undefined;
  return store.open({
    async intercept(_, send) {
      const response = await send();
      await (running ??= work());
      return response;
    },
  });
}

const queries = {
  list: async (kv: QuorumKV) =>
    (await users(kv).list({ index: "team", where: "red" })).items.length,
  count: (kv: QuorumKV) => users(kv).count({ index: "team", where: "red" }),
  "cached list": (kv: QuorumKV): Promise<number> => queries.list(kv.cached("1m")),
  "list with a level": async (kv: QuorumKV) =>
    (await users(kv).list({ index: "team", consistency: "session" })).items.length,
};

describe.each(["buildIndexes", "rewrite"] as const)("During the end of %s", (method) => {
  test.each(Object.entries(queries))("a %s finds the record", (_, query) =>
    withStore(async (store) => {
      await plain(store.kv).put("ann", { team: "red" });
      expect(await query(overtakenBy(store, () => users(store.kv)[method]()))).toBe(1);
    }),
  );

  test("a find does not deny a record of the plain client", () =>
    withStore(async (store) => {
      const teams = collection("users", User, { unique: { team } });
      await store.kv.put("users/ann", { team: "red" });
      const kv = overtakenBy(store, () => teams(store.kv)[method]());
      expect(await codeOf(teams(kv).find("team", "red"))).toBe("index_incomplete");
    }));
});

test("A list of a complete index takes two requests, also right after its build", () =>
  withStore(async (store) => {
    await plain(store.kv).put("ann", { team: "red" });
    await users(store.kv).buildIndexes();
    expect(await store.count(() => queries.list(store.kv))).toBe(2);
  }));

test("A cached list finds the record while one isolate still has the entries from before the build", () =>
  withStore(async (store) => {
    await plain(store.kv).put("ann", { team: "red" });
    const kv = store.open({
      intercept: ({ method, path, body }, send) =>
        method === "POST" ? store.world.fetch("enam", method, path, { body, isolate: 1 }) : send(),
    });
    await kv.cached("1m").list({ prefix: "users:index/team/sred ", limit: 100, values: true });
    await users(store.open({ from: "weur" })).buildIndexes();
    expect(await queries.list(kv.cached("1m"))).toBe(1);
  }));
