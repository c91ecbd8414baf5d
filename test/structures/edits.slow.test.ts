/** Collections whose keys other tools change, and their repair. `STRUCTURE_SEEDS=4-33` runs other seeds. */
import { expect, test } from "vitest";
import { z } from "zod";
import { hasCode, type QuorumKV } from "../../src/client/index.ts";
import { collection, transact } from "../../src/structures/collection.ts";
import { Random } from "../../src/raft/random.ts";
import { runInWorld } from "../cli/cli-in-world.ts";
import { releasedStructures } from "../fixtures/released-structures.ts";
import { codeOf, type Store, withStore } from "./store.ts";

const User = z.object({ email: z.string(), team: z.string(), note: z.string().optional() });
type User = z.infer<typeof User>;
const indexes = {
  unique: { email: (user: User) => user.email },
  index: { team: (user: User) => user.team },
};
const users = collection("users", User, { strict: true, ...indexes });
const idsOf = ({ items }: { items: { id: string }[] }) => items.map(({ id }) => id);

/** Edits a record as the dashboard does. */
const edit = async (kv: QuorumKV, id: string, user: User) =>
  kv.put(`users/${id}`, user, { metadata: (await kv.entry(`users/${id}`))?.metadata });

/** Returns the failed ids of all pages, each of which must fit the Free plan. */
async function rewrite(store: Store, options = {}, kv = store.kv): Promise<string[]> {
  const failed: string[] = [];
  for (let cursor: string | null = null; ;) {
    const before = store.requests.length;
    const page: Awaited<ReturnType<ReturnType<typeof users>["rewrite"]>> = await users(kv).rewrite({
      // The default in a Worker.
      limit: 100,
      ...options,
      cursor,
    });
    expect(store.requests.length - before).toBeLessThanOrEqual(50);
    failed.push(...page.failed.map(({ id }) => id));
    if (page.cursor === null) return failed;
    ({ cursor } = page);
  }
}

async function fill({ kv }: Store, count: number, note = ""): Promise<void> {
  const put = (i: number) => kv.put(`users/${1000 + i}`, { email: `${i}`, team: "red", note });
  await Promise.all(Array.from({ length: count }, (_, i) => put(i)));
}

const [first = 1, last = first] = (process.env["STRUCTURE_SEEDS"] ?? "1-2").split("-").map(Number);

test.each(Array.from({ length: last - first + 1 }, (_, i) => first + i))(
  "Queries return only matching records after any edit, and all of them after a rewrite, with seed %d",
  (seed) =>
    withStore(
      async (store) => {
        const [{ kv, world }, random, all] = [store, new Random(seed), users(store.kv)];
        const pick = <T>(list: readonly T[]): T => list[random.between(0, list.length - 1)]!;
        const [emails, teams] = [
          ["p", "q", "r", "s"],
          ["red", "blue"],
        ];
        const revisions: number[] = [];
        const cli = async (line: string, stdin = "") =>
          expect(
            await runInWorld(world, `${line} --ignore-indexes`, { stdin: [stdin] }),
          ).toMatchObject({ code: 0 });
        const calls: ((id: string, user: User) => Promise<unknown>)[] = [
          (id, user) => all.put(id, user),
          (id, { email }) => all.update(id, (old) => old && { ...old, email }),
          (id) => all.delete(id),
        ];
        const edits: typeof calls = [
          (id, user) => kv.put(`users/${id}`, user),
          (id, user) => edit(kv, id, user),
          (id) => kv.delete(`users/${id}`),
          (id, user) =>
            cli(
              "import --overwrite",
              JSON.stringify([{ key: `users/${id}`, value: JSON.stringify(user) }]),
            ),
        ];
        const restore = (id: string) =>
          cli(
            `restore --yes --revision ${pick(revisions)} --prefix ${pick([`users/${id}`, "users:unique/", "users:index/"])}`,
          );
        const describe = ({ id, value }: { id: string; value: User }) => [
          `${id} ${value.email}`,
          `${id} ${value.team}`,
        ];
        const query = async (): Promise<string[]> => {
          const found: string[] = [];
          for (const email of emails) {
            const item = await all.find("email", email);
            if (item) found.push(`${item.id} ${email}`);
          }
          for (const where of teams)
            found.push(
              ...idsOf(await all.list({ index: "team", where })).map((id) => `${id} ${where}`),
            );
          return found.toSorted();
        };
        const scan = async () => (await all.list()).items.flatMap(describe).toSorted();

        await all.put("a", { email: "p", team: "red" });
        let before = await query();
        for (let n = 1; n <= 120; n++) {
          revisions.push((await kv.list({ limit: 1 })).revision);
          const step: (typeof calls)[number] = pick([...calls, ...calls, ...edits, restore]);
          await step(pick(["a", "b", "c", "d"]), { email: pick(emails), team: pick(teams) }).catch(
            (error: unknown) => {
              if (!hasCode(error, "not_unique")) throw error;
            },
          );
          const [found, stored] = [await query(), await scan()];
          expect(stored).toEqual(expect.arrayContaining(found));
          const unchanged = before.filter((fact) => stored.includes(fact));
          if (step !== restore) expect(found).toEqual(expect.arrayContaining(unchanged));
          before = found;
          if (n % 20 > 0) continue;
          const failed = await rewrite(store, { limit: pick([1, 3, 100]) });
          for (const id of failed) await all.delete(id);
          if (failed.length > 0) expect(await rewrite(store)).toEqual([]);
          before = await query();
          expect(before).toEqual(await scan());
          expect(await kv.count({ prefix: "users:" })).toBe(before.length + 1);
        }
      },
      { vars: { DEFAULT_HISTORY: "24h" } },
    ),
);

test("A unique value stays taken after a put without metadata, and while its record is invalid", () =>
  withStore(async ({ kv }) => {
    const user = { email: "a", team: "red" };
    await users(kv).put("ann", user);
    for (const value of [`\uFEFF${JSON.stringify(user)}\r\n`, "{broken"]) {
      await kv.put("users/ann", value, { metadata: { entries: 1 } });
      expect(await codeOf(users(kv).put("twin", user))).toBe("not_unique");
      expect(await codeOf(users(kv).find("email", "a"))).toBe(
        value === "{broken" ? "invalid_record" : "no error",
      );
    }
  }));

test.each([0, 127])(
  "An edited record leaves its former value to the new owner, beside %d other reads",
  (reads) =>
    withStore(async ({ kv }) => {
      await users(kv).put("ann", { email: "a", team: "red" });
      await edit(kv, "ann", { email: "b", team: "red" });
      await users(kv).put("bob", { email: "a", team: "red" });
      await transact(kv, async (tx) => {
        await Promise.all(Array.from({ length: reads }, (_, i) => tx.get(`k${i}`)));
        await users(tx).delete("ann");
      });
      expect([await users(kv).count(), (await users(kv).find("email", "a"))?.id]).toEqual([
        1,
        "bob",
      ]);
    }),
);

test("A dry run reports what a rewrite repairs, and writes nothing", () =>
  withStore(async (store) => {
    const { kv } = store;
    for (const id of ["a", "b"]) await users(kv).put(id, { email: id, team: "red" });
    await kv.delete("users/b");
    for (const id of ["c", "d"]) await kv.put(`users/${id}`, { email: "c", team: "red" });
    const { revision } = await kv.list();
    expect(await users(kv).rewrite({ dryRun: true })).toMatchObject({
      outdated: ["c"],
      failed: [{ id: "d", error: { code: "not_unique" } }],
      orphans: ["users:index/team/sred b", expect.stringContaining("unique/email")],
      cursor: null,
    });
    const { cursor } = await users(kv).rewrite({ dryRun: true, limit: 1 });
    expect(await codeOf(users(kv).rewrite({ cursor }))).toBe("bad_parameter");
    expect(await codeOf(collection("x", User)(kv).rewrite({ cursor, dryRun: true }))).toBe(
      "bad_cursor",
    );
    expect((await kv.list()).revision).toBe(revision);
    expect(await rewrite(store)).toEqual(["d"]);
    expect(await users(kv).rewrite({ dryRun: true })).toMatchObject({ outdated: [], orphans: [] });
  }));

test.each([
  [250, 0],
  [30, 250_000],
])(
  "Each page of a rewrite of %d records with %d more bytes takes at most 50 requests",
  (count, bytes) =>
    withStore(async (store) => {
      await fill(store, count, "x".repeat(bytes));
      expect(await rewrite(store)).toEqual([]);
      expect(await store.kv.count({ prefix: "users:" })).toBe(2 * count + 1);
      await store.kv.deletePrefix("users/");
      await rewrite(store);
      expect(await store.names("users")).toEqual(["users:indexes"]);
    }),
);

test("A rewrite loses no concurrent write, and keeps an entry whose record returns", () =>
  withStore(async (store) => {
    const all = users(store.kv);
    await all.put("gone", { email: "gone", team: "red" });
    await store.kv.delete("users/gone");
    await fill(store, 10);
    let commits = 0;
    const kv = store.open({
      async intercept({ body }, send) {
        if (body.includes('"put"') && commits++ === 0)
          await all.put("1003", { email: "new", team: "red" });
        if (body.includes('"delete"'))
          await store.kv.put("users/gone", { email: "gone", team: "red" });
        return send();
      },
    });
    expect(await rewrite(store, {}, kv)).toEqual([]);
    expect([(await all.find("email", "new"))?.id, await all.count({ index: "team" })]).toEqual([
      "1003",
      11,
    ]);
  }));

test.each([false, true])(
  "A page skips orphaned entries with few requests; reverse: %s",
  (reverse) =>
    withStore(async (store) => {
      await fill(store, 203);
      await rewrite(store);
      await store.kv.deletePrefix("users/");
      const ids = ["1100", "1101", "1102"];
      for (const id of ids) await store.kv.put(`users/${id}`, { email: id, team: "red" });
      let cursor: string | null = null;
      const before = store.requests.length;
      for (const id of reverse ? ids.toReversed() : ids) {
        const page = await users(store.kv).list({ index: "team", reverse, limit: 1, cursor });
        expect(idsOf(page)).toEqual([id]);
        ({ cursor } = page);
      }
      expect(store.requests.length - before).toBe(8);
    }),
);

test.each(releasedStructures)(
  "Code of release %s shares records, unique values and cursors with this code",
  (_, released) =>
    withStore(async (store) => {
      const old = released.collection("users", User, indexes)(store.open({}, released.QuorumKV));
      const both = [old, collection("users", User, indexes)(store.kv)];
      await fill(store, 4);
      let cursor: string | null = null;
      for (let n = 0; n === 0 || cursor !== null; n++)
        ({ cursor } = await both[n % 2]!.rewrite({ cursor, limit: 1 }));
      for (const reverse of [false, true]) {
        const ids: string[] = [];
        for (let n = 0; n === 0 || cursor !== null; n++) {
          const page = await both[n % 2]!.list({
            index: "team",
            from: "a",
            reverse,
            cursor,
            limit: 1,
          });
          ids.push(...idsOf(page));
          ({ cursor } = page);
        }
        expect(reverse ? ids.toReversed() : ids).toEqual(["1000", "1001", "1002", "1003"]);
      }
      for (const [one, other] of [both, both.toReversed()]) {
        await one!.put("x", { email: "x", team: "red" });
        expect(await codeOf(other!.put("y", { email: "x", team: "red" }))).toBe("not_unique");
        await other!.delete("x");
        expect(await store.kv.count({ prefix: "users:" })).toBe(9);
      }
    }),
);
