import { expect, test } from "vitest";
import { z } from "zod";
import { collection, transact } from "../../src/structures/collection.ts";
import { codeOf, withClockLead, withStore } from "./store.ts";

const User = z.object({
  email: z.string().toLowerCase(),
  team: z.string().default("red"),
  score: z.number().default(0),
});
const users = collection("users", User, {
  unique: { email: (user) => user.email },
  index: { team: (user) => [user.team, user.score] },
});

test("Any text is an id", () =>
  withStore(async ({ kv }) => {
    const ids = [".", "..", "a/../b", "%2E", "ü ?#", "A", "a", "__proto__"];
    for (const [i, id] of ids.entries()) await users(kv).put(id, { email: `${i}` });
    for (const query of [{}, { index: "team" } as const])
      expect((await users(kv).list(query)).items.map(({ id }) => id).toSorted()).toEqual(
        ids.toSorted(),
      );
    for (const id of ["", "\ud800", undefined as never])
      expect(await codeOf(users(kv).get(id))).toBe("bad_key");
  }));

test("An index keeps the order of numbers and texts, and its pages have each record once", () =>
  withStore(async ({ kv }) => {
    const scores = [-1e9, -2.5, -1, 0, 1e-9, 2, 10, 1e300];
    const teams = [
      "t",
      "t\0",
      "t ",
      "t a",
      "t!",
      "t+",
      "t.",
      "t/",
      "t/../x",
      "t0",
      "t\x7f",
      "tü",
      "t😀",
    ];
    await transact(kv, async (tx) => {
      for (const score of scores) await users(tx).put(`${score}`, { email: `${score}`, score });
      for (const [i, team] of teams.entries())
        await users(tx).put(`t${99 - i}`, { email: `t${i}`, team });
    });
    const listed = async (query: object) =>
      (await users(kv).list({ index: "team", ...query })).items.map(({ value }) => value);
    const range = await listed({ where: "red", from: -1, to: 10, reverse: true });
    expect(range.map(({ score }) => score)).toEqual([2, 1e-9, 0, -1]);
    expect(await listed({ where: ["red", -0] })).toHaveLength(1);
    expect((await listed({ from: "t", to: "u" })).map(({ team }) => team)).toEqual(teams);
    for (const team of teams) expect(await listed({ where: team })).toHaveLength(1);
    const paged: number[] = [];
    let cursor: string | null = null;
    do {
      const page = await users(kv).list({ index: "team", where: "red", limit: 3, cursor });
      paged.push(...page.items.map(({ value }) => value.score));
      ({ cursor } = page);
    } while (cursor !== null);
    expect(paged).toEqual(scores);
  }));

test("A unique value has one owner, also among the first writes and within a transaction", () =>
  withStore(async (store) => {
    const { kv } = store;
    const put = (id: string, email: string) => codeOf(users(store.open()).put(id, { email }));
    const codes = await Promise.all([put("a", "X"), put("b", "x"), put("c", "y")]);
    expect(codes.toSorted()).toEqual(["no error", "no error", "not_unique"]);
    await expect(users(kv).put("d", { email: "y" })).rejects.toMatchObject({
      details: { index: "email", id: "c" },
    });
    const both = transact(kv, (tx) =>
      Promise.all(["p", "q"].map((id) => users(tx).put(id, { email: "z" }))),
    );
    expect([await codeOf(both), await users(kv).find("email", "z")]).toEqual(["not_unique", null]);
  }));

test("Two records can swap their unique values, and deleted records leave no entry", () =>
  withStore(async (store) => {
    const { kv } = store;
    for (const id of ["p", "q"]) await users(kv).put(id, { email: id });
    await transact(kv, async (tx) => {
      await users(tx).put("p", { email: "spare" });
      await users(tx).put("q", { email: "p" });
      await users(tx).put("p", { email: "q" });
      expect((await users(tx).find("email", "q"))?.id).toBe("p");
    });
    expect((await users(kv).find("email", "p"))?.id).toBe("q");
    expect([await users(kv).delete("p"), await users(kv).delete("p")]).toEqual([true, false]);
    await users(kv).update("q", () => null);
    expect(await store.names("users")).toEqual(["users:indexes"]);
  }));

test("A record that the plain client has deleted blocks no unique value, and appears in no index", () =>
  withStore(async ({ kv }) => {
    await users(kv).put("p", { email: "x" });
    await kv.delete("users/p");
    expect(await users(kv).find("email", "x")).toBeNull();
    expect((await users(kv).list({ index: "team" })).items).toEqual([]);
    await users(kv).put("q", { email: "x" });
    expect((await users(kv).find("email", "x"))?.id).toBe("q");
  }));

test("`find` follows a value that passes to another record between its requests", () =>
  withStore(async (store) => {
    await users(store.kv).put("p", { email: "x" });
    const kv = store.open({
      async intercept({ path }, send) {
        if (path.includes("users%2Fp")) {
          await transact(store.kv, async (tx) => {
            await users(tx).delete("p");
            await users(tx).put("q", { email: "x" });
          });
        }
        return send();
      },
    });
    expect((await users(kv).find("email", "x"))?.id).toBe("q");
  }));

test("Entries expire with their record, `update` keeps the expiry, and `put` replaces it", () =>
  withStore(async (store) => {
    const all = users(store.kv);
    for (const id of ["a", "b"]) await all.put(id, { email: id }, { ttl: "10s" });
    await all.update("a", (old) => ({ ...old, email: "new" }));
    await all.put("b", { email: "b" });
    await withClockLead(3_600_000, () =>
      transact(store.kv, async (tx) => {
        await users(tx).put("c", { email: "c" }, { ttl: "5s" });
        await users(tx).update("c", (old) => ({ ...old!, score: 1 }));
      }),
    );
    await store.world.pause(10_000);
    expect((await all.find("email", "b"))?.id).toBe("b");
    expect(await store.names("users")).toHaveLength(4);
  }));

test("An update of a record that expires before the commit begins again without the record", () =>
  withStore(async (store) => {
    await users(store.kv).put("a", { email: "a" }, { ttl: "5s" });
    const kv = store.open({
      intercept: ({ body }, send) =>
        body.includes('"put"') ? store.world.pause(6000).then(send) : send(),
    });
    const seen: unknown[] = [];
    await users(kv).update("a", (old) => (seen.push(old?.email), old ?? undefined));
    expect([seen, await store.names("users")]).toEqual([["a", undefined], ["users:indexes"]]);
  }));

test("An invalid record fails reads, but can be replaced or deleted", () =>
  withStore(async ({ kv }) => {
    const plain = collection("plain", User)(kv);
    await kv.txn().put("plain/a", "{broken").put("plain/b", { email: 1 }).commit();
    await expect(plain.get("a")).rejects.toThrow('"plain/a" is not JSON');
    await expect(plain.get("b")).rejects.toThrow('"plain/b" does not match its schema: email: ');
    expect([await codeOf(plain.list()), await codeOf(plain.update("b", (old) => old))]).toEqual([
      "invalid_record",
      "invalid_record",
    ]);
    await plain.put("a", { email: "a" });
    await plain.delete("b");
    expect((await plain.list()).items).toHaveLength(1);
    await kv.put("plain/ann@example.com", { email: "a" });
    await expect(plain.list()).rejects.toThrow("its id must be percent-encoded");
  }));

test("Invalid calls fail without a request", () =>
  withStore(async (store) => {
    const all = users(store.kv);
    const of = (schema: z.ZodType) => collection("other", schema)(store.kv);
    const calls = {
      invalid_value: [() => all.put("a", { email: 1 as never })],
      bad_value: [
        () => of(z.date()).put("a", new Date()),
        () => of(z.string().transform((text) => `${text}!`)).put("a", "x"),
        ...[new Set(), 1n, NaN].map((part) => () => of(z.unknown()).put("a", { part })),
      ],
      too_many_index_entries: [
        () => all.put("a", { email: "a", team: "x".repeat(1000) }),
        () => all.put("a", { email: "a", team: "ü".repeat(200) }),
      ],
      bad_parameter: [
        () => all.put("a", { email: "a" }, { tll: 1 } as never),
        () => all.find("team" as never, "red"),
        () => all.list({ where: "red" }),
        () => all.update("a", {} as never),
        () => all.put("a", Promise.resolve({ email: "a" }) as never),
        async () => users(undefined as never).get("a"),
        () => transact(store.kv, undefined as never),
        () => all.get("a", { timeout: "soon" }),
        () => all.rewrite({ cursor: "x" }),
        async () => collection("a", {} as never),
        async () => collection("a", User, { unique: { email: "email" as never } }),
      ],
      bad_key: [async () => collection("a:b", User), () => all.find("email", undefined as never)],
    };
    for (const [code, list] of Object.entries(calls))
      for (const call of list) expect(await codeOf(call()), String(call)).toBe(code);
    expect(store.requests).toEqual([]);
  }));

test("The longest entries that the collection accepts fit into the store's metadata", () =>
  withStore(async ({ kv }) => {
    const notes = collection("notes", z.string(), { index: { text: (text) => text } })(kv);
    const fixed = '{"entries":["index/text/s "]}'.length;
    await notes.put("a", "ü".repeat(100) + "x".repeat(1024 - fixed - 600));
    expect(await codeOf(notes.put("a", "ü".repeat(100) + "x".repeat(1025 - fixed - 600)))).toBe(
      "too_many_index_entries",
    );
  }));

test("The timeout of a call covers all its requests, and a cached client still writes on fresh reads", () =>
  withStore(async (store) => {
    const cached = users(store.kv.cached("1m"));
    await cached.put("a", { email: "a" });
    await cached.get("a");
    await users(store.open()).update("a", (old) => ({ ...old!, score: 1 }));
    expect((await cached.update("a", (old) => ({ ...old!, score: old!.score + 1 })))?.score).toBe(
      2,
    );
    const slow = store.open({ intercept: (_, send) => store.world.pause(1000).then(send) });
    expect(await codeOf(users(slow).find("email", "a", { timeout: "2s" }))).toBe("timeout");
    expect(await codeOf(users(slow).get("a", { timeout: "2s" }))).toBe("no error");
  }));

test("`watch` yields the valid records after each change, with long values and expiries, until its signal aborts", () =>
  withStore(async ({ kv }) => {
    const flags = collection("flags", z.string())(kv);
    await flags.put("a", "on");
    await kv.put("flags/invalid", 1);
    const stop = new AbortController();
    const watch = flags.watch({ signal: stop.signal });
    const lengths = async () =>
      [...(await watch.next()).value!].map(([id, text]) => `${id} ${text.length}`);
    expect(await lengths()).toEqual(["a 2"]);
    await flags.put("b", "x".repeat(100_000), { ttl: "5s" });
    expect(await lengths()).toEqual(["a 2", "b 100000"]);
    await kv.put("flags/a", "{broken");
    expect(await lengths()).toEqual(["b 100000"]);
    expect(await lengths()).toEqual([]);
    stop.abort(new Error("stopped"));
    await expect(watch.next()).rejects.toThrow("stopped");
  }));

test("A put whose error is caught adds nothing to its transaction", () =>
  withStore(async ({ kv }) => {
    await users(kv).put("a", { email: "old" });
    await transact(kv, (tx) => codeOf(users(tx).put("a", { email: "new" }, { ttl: NaN })));
    expect(await codeOf(users(kv).put("b", { email: "old" }))).toBe("not_unique");
  }));
