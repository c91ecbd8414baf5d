/** The dry run of `buildIndexes` compares a definition with the stored records. */
import { expect, test } from "vitest";
import { z } from "zod";
import { type BuildResult, collection } from "../../src/structures/collection.ts";
import { checkDefinition } from "./schema-guide.ts";
import { withStore } from "./store.ts";

const User = z.object({ email: z.string() });
type Email = (user: { email: string }) => string | null;
const define = (email: Email) => collection("users", User, { unique: { email } });
const users = define(({ email }) => (email === "" ? null : email));
const codes = ({ failed }: BuildResult) => failed.map(({ id, error }) => `${id} ${error.code}`);

test.each<[string, Email, string[]]>([
  ["is equivalent", ({ email }) => email || null, []],
  ["returns other values", ({ email }) => email.toLowerCase() || null, ["ann"]],
  ["includes further records", ({ email }) => email, ["eve"]],
  ["leaves records out", ({ email }) => (email === "Ann" ? email : null), ["bob"]],
])(
  "A dry run writes nothing, and names the records for which an index function %s",
  (_, email, ids) =>
    withStore(async ({ kv }) => {
      for (const [id, text] of Object.entries({ ann: "Ann", bob: "bob", eve: "" }))
        await users(kv).put(id, { email: text });
      const { revision } = await kv.list();
      const changed = define(email)(kv);
      const expected = ids.map((id) => `${id} index_incomplete`);
      expect(codes(await changed.buildIndexes({ dryRun: true }))).toEqual(expected);
      const first = await changed.buildIndexes({ dryRun: true, limit: 2 });
      const rest = await changed.buildIndexes({ dryRun: true, limit: 2, cursor: first.cursor });
      expect([[first, rest].flatMap(codes), rest.cursor]).toEqual([expected, null]);
      expect((await kv.list()).revision).toBe(revision);
    }),
);

test.each<[string, () => string | number, string[]]>([
  ["a random id", () => crypto.randomUUID(), ["ann invalid_record"]],
  ["the time in seconds", () => Math.floor(Date.now() / 1000), ["ann invalid_record"]],
  ["a constant", () => 1, []],
])("A dry run tells whether two reads differ if a new default is %s", (_, generate, expected) =>
  withStore(async ({ kv }) => {
    await collection("users", User)(kv).put("ann", { email: "a" });
    const tag = z.union([z.string(), z.number()]).default(generate);
    const tagged = collection("users", User.extend({ tag }))(kv);
    expect(codes(await tagged.buildIndexes({ dryRun: true }))).toEqual(expected);
    await tagged.rewrite();
    expect(codes(await tagged.buildIndexes({ dryRun: true }))).toEqual([]);
  }),
);

test("The manual's check accepts a new index, and throws for a changed one", () =>
  withStore(async ({ kv }) => {
    await users(kv).put("ann", { email: "Ann" });
    const lower: Email = ({ email }) => email.toLowerCase();
    const added = collection("users", User, { unique: { email: ({ email }) => email, lower } });
    await checkDefinition(added as never, kv);
    await expect(checkDefinition(define(lower) as never, kv)).rejects.toThrow("a new name");
  }));
