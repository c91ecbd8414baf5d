/** Old and new code on one collection. */
import { expect, test } from "vitest";
import { z } from "zod";
import { type Collection, collection, transact } from "../../src/structures/collection.ts";
import { codeOf, type Store, withStore } from "./store.ts";

const User = z.object({ email: z.string(), name: z.string().optional() });
type User = z.infer<typeof User>;
const indexes = {
  unique: { email: (user: User) => user.email },
  index: { name: (user: User) => user.name },
};
const before = collection("users", User);
const after = collection("users", User, indexes);
const lenient = collection("users", User, { ...indexes, allowIncomplete: true });

async function fill({ kv }: Store, ...emails: string[]): Promise<void> {
  for (const [i, email] of emails.entries()) await before(kv).put(`u${i}`, { email });
}

/** Returns the failures of all pages. */
async function rewrite(
  users: Pick<Collection<User, User>, "rewrite">,
  between?: () => Promise<unknown>,
) {
  const failures: string[] = [];
  for (let cursor: string | null = null; ; await between?.()) {
    const page = await users.rewrite({ cursor, limit: 1 });
    failures.push(...page.failed.map(({ id, error }) => `${id} ${error.code}`));
    if (page.cursor === null) return failures;
    ({ cursor } = page);
  }
}

test("A new index admits no duplicate and hides no record, before and after its rewrite", () =>
  withStore(async (store) => {
    await fill(store, "a", "b");
    const users = after(store.kv);
    const calls = async () => [
      await codeOf(users.put("new", { email: "b" })),
      await codeOf(users.find("email", "b")),
      await codeOf(users.list({ index: "name" })),
    ];
    expect(await calls()).toEqual(Array(3).fill("index_incomplete"));
    // A write that keeps the value adds no duplicate.
    await users.update("u0", (old) => ({ ...old!, name: "Ann" }));
    expect((await users.find("email", "a"))?.id).toBe("u0");
    expect(await codeOf(users.update("u0", () => ({ email: "b" })))).toBe("index_incomplete");
    await users.rewrite({ limit: 1 });
    expect(await calls()).toEqual(Array(3).fill("index_incomplete"));
    expect(await rewrite(users)).toEqual([]);
    expect(await calls()).toEqual(["not_unique", "no error", "no error"]);
  }));

test("Records of the plain client need a rewrite too, which keeps their expiry", () =>
  withStore(async (store) => {
    const { kv } = store;
    const users = after(kv);
    expect([await users.find("email", "a"), (await users.list({ index: "name" })).items]).toEqual([
      null,
      [],
    ]);
    await kv.put("users/a", { mail: "a" }, { ttl: "1m" });
    expect(await codeOf(users.put("b", { email: "a" }))).toBe("index_incomplete");
    await users.rewrite({ change: (old) => ({ email: (old as { mail: string }).mail }) });
    expect((await users.find("email", "a"))?.id).toBe("a");
    await store.world.pause(60_000);
    expect(await store.names("users")).toEqual(["users:indexes"]);
  }));

test("A duplicate or an invalid record on an earlier page leaves the index incomplete", () =>
  withStore(async (store) => {
    await fill(store, "a", "a", "b");
    await store.kv.txn().put("users/t", "{broken").put("users/t@", "{}").commit();
    const users = after(store.kv);
    expect(await rewrite(users)).toEqual([
      "t invalid_record",
      "t@ invalid_record",
      "u1 not_unique",
    ]);
    expect(await codeOf(users.put("new", { email: "c" }))).toBe("index_incomplete");
    await store.kv.deletePrefix("users/t");
    await users.delete("u1");
    expect(await rewrite(users)).toEqual([]);
    await users.put("new", { email: "c" });
  }));

test("A write of old code behind a running rewrite, or after it, makes the index incomplete", () =>
  withStore(async (store) => {
    await fill(store, "a", "b");
    const users = after(store.kv);
    const writeOld = () => before(store.kv).put("behind", { email: "x" });
    expect(await codeOf(rewrite(users, writeOld))).toBe("index_incomplete");
    expect(await rewrite(users)).toEqual([]);
    await before(store.kv).put("u0", { email: "y" });
    expect(await codeOf(users.put("new", { email: "y" }))).toBe("index_incomplete");
    await rewrite(users);
    expect(await codeOf(users.put("new", { email: "y" }))).toBe("not_unique");
    await users.put("new", { email: "a" });
  }));

test.each([false, true])(
  "A write of old code during a put is not duplicated; with an earlier record: %s",
  (hasRecord) =>
    withStore(async (store) => {
      if (hasRecord) await after(store.kv).put("first", { email: "first" });
      let old: Promise<unknown> | undefined;
      const kv = store.open({
        async intercept({ body }, send) {
          if (body.includes('"put"')) await (old ??= before(store.kv).put("old", { email: "x" }));
          return send();
        },
      });
      expect(await codeOf(after(kv).put("new", { email: "x" }))).toBe("index_incomplete");
    }),
);

test("A put of old code that has begun before a rewrite does not slip past it", () =>
  withStore(async (store) => {
    await fill(store, "a");
    let rewritten: Promise<unknown> | undefined;
    const kv = store.open({
      async intercept({ body }, send) {
        if (body.includes('"put"')) await (rewritten ??= rewrite(after(store.kv)));
        return send();
      },
    });
    await before(kv).put("late", { email: "x" });
    expect(await codeOf(after(store.kv).put("new", { email: "x" }))).toBe("index_incomplete");
  }));

test("Two rewrites and writes of new code run together", () =>
  withStore(async (store) => {
    await fill(store, "a", "b", "c");
    const write = () => lenient(store.kv).put("behind", { email: "x" });
    expect(
      await Promise.all([rewrite(after(store.open()), write), rewrite(after(store.open()))]),
    ).toEqual([[], []]);
    expect(await codeOf(after(store.kv).put("new", { email: "x" }))).toBe("not_unique");
  }));

test("With allowIncomplete, the rewrite reports the duplicates that were admitted", () =>
  withStore(async (store) => {
    await fill(store, "a");
    const users = lenient(store.kv);
    expect(await users.find("email", "a")).toBeNull();
    await users.put("new", { email: "a" });
    expect(await rewrite(users)).toEqual(["u0 not_unique"]);
  }));

test("A rewrite without an index removes its entries", () =>
  withStore(async (store) => {
    await after(store.kv).put("a", { email: "a", name: "Ann" });
    await rewrite(before(store.kv));
    expect(await store.names("users")).toEqual(["users/a", "users:indexes"]);
  }));

test("An update by old code keeps the fields of new code, but not a field that the schema migrates", () =>
  withStore(async ({ kv }) => {
    const Old = z.object({
      n: z.number(),
      note: z.string().optional(),
      home: z.object({ city: z.string() }),
    });
    await kv.put("items/a", { n: 1, note: "x", plan: "pro", home: { city: "Oslo", zip: "0150" } });
    await collection(
      "items",
      Old,
    )(kv).update("a", (old) => {
      delete old!.note;
      return { ...old!, n: 2 };
    });
    expect(await kv.get("items/a", "json")).toEqual({
      n: 2,
      plan: "pro",
      home: { city: "Oslo", zip: "0150" },
    });
    const Renamed = z
      .looseObject({})
      .transform((json) => ({ count: Number(json["n"] ?? json["count"]) }));
    await collection("items", Renamed)(kv).update("a", (old) => ({ count: old!.count + 1 }));
    expect(await kv.get("items/a", "json")).toEqual({
      count: 3,
      plan: "pro",
      home: { city: "Oslo", zip: "0150" },
    });
  }));

test("A cursor from before a deployment does not complete an index of the new code", () =>
  withStore(async (store) => {
    await fill(store, "a", "b");
    const { cursor } = await before(store.kv).rewrite({ limit: 1 });
    expect(await codeOf(after(store.kv).rewrite({ cursor }))).toBe("index_incomplete");
    expect(await codeOf(after(store.kv).put("new", { email: "a" }))).toBe("index_incomplete");
  }));

test("A rewrite refuses an async `change`, and reports a record whose index function throws", () =>
  withStore(async ({ kv }) => {
    const Settings = z.object({ theme: z.string().default("light") });
    await kv.put("settings/a", { theme: "dark" });
    const change = (async (old: unknown) => old) as never;
    expect(await codeOf(collection("settings", Settings)(kv).rewrite({ change }))).toBe(
      "bad_parameter",
    );
    const index = { size: (): number => JSON.parse("{") };
    const { failed } = await collection("settings", Settings, { index })(kv).rewrite();
    expect(failed.map(({ id, error }) => `${id} ${error.code}`)).toEqual(["a invalid_value"]);
    expect(await kv.get("settings/a", "json")).toEqual({ theme: "dark" });
  }));

test("A transaction does not commit on a `find` that old code has made outdated", () =>
  withStore(async (store) => {
    const { kv } = store;
    const run = () =>
      transact(kv, async (tx) => {
        if ((await after(tx).find("email", "x")) === null) tx.put("free", "");
        await before(kv).put("old", { email: "x" });
      });
    expect(await codeOf(run())).toBe("index_incomplete");
    await before(kv).delete("old");
    expect([await codeOf(run()), await kv.has("free")]).toEqual(["index_incomplete", false]);
  }));
