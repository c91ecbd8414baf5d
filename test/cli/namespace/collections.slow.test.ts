/** Commands refuse to bypass the indexes of a collection, unless they are told to. */
import { execFileSync } from "node:child_process";
import { beforeEach, expect, test } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../../src/client/index.ts";
import { collection } from "../../../src/structures/collection.ts";
import { sectionOf } from "../../structures/schema-guide.ts";
import { commandAfter, RestoreUnderTest } from "../restore/restore-under-test.ts";

const User = z.object({ email: z.string() });
const users = collection("shop/users", User, { unique: { email: (user) => user.email } });
const warning =
  /warning: .* the collection shop\/users, .*buildIndexes\(\).*#repair-the-indexes\n/g;
const warnings = ({ stderr }: { stderr: string }): number => stderr.match(warning)?.length ?? 0;
const fileOf = (keys: string[]) => ({
  stdin: [JSON.stringify(keys.map((key) => ({ key, value: "{}" })))],
});

let cli: RestoreUnderTest;
let kv: QuorumKV;
const lookups = (): number => cli.requests.filter((line) => line.startsWith("POST /get")).length;

beforeEach(async () => {
  cli = await RestoreUnderTest.open();
  kv = new QuorumKV({ url: "http://store.test", namespace: cli.namespace, fetch: cli.fetch });
  for (const id of ["a", "b"]) await users(kv).put(id, { email: `${id}@example.com` });
  await collection("notes", User)(kv).put("a", { email: "" });
  await cli.putAll({ "db:indexes": '["a"]', "sql:indexes": "no JSON" });
  cli.requests.length = 0;
});

/** Expects that a command changes nothing without `--ignore-indexes`, and warns once with it. */
async function expectRefusal(args: string[], options = {}): Promise<void> {
  const before = await cli.contents();
  const refused = await cli.run(args, options);
  expect([refused.code, refused.stderr]).toEqual([4, expect.stringContaining("--ignore-indexes")]);
  expect(await cli.contents()).toBe(before);
  const forced = await cli.run([...args, "--ignore-indexes"], options);
  expect([forced.code, warnings(forced)]).toEqual([0, 1]);
  expect(await cli.contents()).not.toBe(before);
}

test.each([
  "put shop/users/a {}",
  "put shop/users/new {}",
  "put shop/users:indexes {}",
  "del shop/users:indexes",
  "del --prefix shop/users:unique/email/",
  "del --prefix shop/users:u",
  "del --prefix shop/users:",
  "touch shop/users/a --ttl 1h",
  "increment shop/users/new",
  'txn {"then":[{"op":"put","key":"shop/users/a","value":""},{"op":"delete","key":"shop/users/b"}]}',
  'txn {"then":[{"op":"delete_prefix","prefix":"shop/users:"}]}',
  'txn {"if":[{"key":"x","exists":true}],"then":[],"else":[{"op":"put","key":"shop/users/a","value":""}]}',
])("%s needs --ignore-indexes", (line) => expectRefusal(line.split(" ")));

test("A lock on a record is refused", async () => {
  expect((await cli.run(["lock", "shop/users/a", "--", "true"])).code).toBe(4);
});

test.each([
  ["put plain 1", 0],
  ["put shop/users:count 1", 0],
  ["put notes/a 1", 1],
  ["put db/a 1", 1],
  ["put sql/a 1", 1],
  ["del shop/users/a shop/users/b notes/a", 0],
  ["del --prefix shop/users/", 0],
  ["del --prefix shop/users", 0],
  ['txn {"then":[{"op":"get","key":"shop/users/a"},{"op":"delete","key":"shop/users/a"}]}', 0],
])("%s harms no index", async (line, requests) => {
  const { code, stderr } = await cli.run(line.split(" "));
  expect([code, stderr.includes("collection"), lookups()]).toEqual([0, false, requests]);
});

test.each([
  ["is forbidden", 403, "forbidden", true],
  ["fails", 400, "bad_parameter", false],
])(
  "If the lookup %s, the write takes place only for a lack of permission",
  async (_, status, code, isWritten) => {
    const result = await cli.run(["put", "shop/users/new", "{}"], {
      fetch: async (url, init) =>
        url.includes("/get")
          ? Response.json({ code, detail: "", outcome: "not_applied" }, { status })
          : cli.fetch(url, init),
    });
    expect([result.code === 0, (await kv.get("shop/users/new")) !== null]).toEqual([
      isWritten,
      isWritten,
    ]);
  },
);

test("An import is refused unless it creates or replaces the whole collection", async () => {
  const file = { stdin: [await cli.output(["export"])] };
  const copy = await RestoreUnderTest.open();
  await copy.putAll({ other: "" });
  const results = [
    await copy.run(["import"], file),
    await copy.run(["import", "--dry-run"], file),
    await copy.run(["import"], fileOf(["shop/users/c"])),
    await copy.run(["import"], file),
    await copy.run(["import", "--replace", "--dry-run"], file),
  ];
  expect(results.map(({ code }) => code)).toEqual([0, 0, 4, 4, 0]);
  expect(results.map(warnings)).toEqual([0, 1, 0, 0, 0]);
});

test("An import finds a collection behind many folders", async () => {
  const keys = Array.from({ length: 900 }, (_, i) => (i === 800 ? "shop/users/c" : `f${i}/a`));
  await expectRefusal(["import"], fileOf(keys));
});

test("A restore of some records needs --ignore-indexes, and its undo is exact", async () => {
  const revision = await cli.revision();
  await users(kv).delete("a");
  await users(kv).put("heir", { email: "a@example.com" });
  const before = await cli.contents();
  const preview = (prefix: string) => cli.restore(revision, ["--prefix", prefix, "--dry-run"]);
  expect(warnings(await preview("shop/users/"))).toBe(1);
  expect(warnings(await preview("shop/users/b"))).toBe(0);
  expect(warnings(await preview("shop/users"))).toBe(0);
  expect((await cli.restore(revision, ["--prefix", "shop/users/a"])).code).toBe(4);
  const restored = await cli.restore(revision, ["--prefix", "shop/users/a", "--ignore-indexes"]);
  expect([restored.stdout, warnings(restored)]).toEqual(["create\tshop/users/a\n", 1]);
  expect((await users(kv).find("email", "a@example.com"))?.id).toBe("heir");
  await cli.output([...commandAfter("to undo this", restored), "--yes"]);
  expect(await cli.contents()).toBe(before);
});

const undoDeletion = async (prefix: string): Promise<string[]> => [
  ...commandAfter("to undo this", await cli.run(["del", "--prefix", prefix, "--yes"])),
  "--yes",
];

test("The undo of a deletion of a whole collection restores its indexes too", async () => {
  await cli.output(await undoDeletion("shop/users"));
  expect((await users(kv).find("email", "a@example.com"))?.id).toBe("a");
});

test("The undo of a deletion of only the records needs --ignore-indexes", async () => {
  await expectRefusal(await undoDeletion("shop/users/"));
});

test("The manual's commands rename a collection, with its index and expiry", async () => {
  const define = (name: string) =>
    collection(name, User, { unique: { email: (user) => user.email } })(kv);
  await define("users").put("ann", { email: "users" }, { ttl: "1h" });
  await kv.put("users2/other", "");
  const { expires } = (await kv.entry("users/ann"))!;
  const text = sectionOf("Rename a collection").replaceAll(" -n shop", "");
  for (const [, from, script, to] of text.matchAll(
    /quorumkv (export .*) \| sed '(.*)' \| quorumkv (\w+)/g,
  )) {
    const input = await cli.output(from!.split(" "));
    const stdin = [execFileSync("sed", [script!], { input, encoding: "utf8" })];
    const result = await cli.run([to!], { stdin });
    expect([result.code, warnings(result)], result.stderr).toEqual([0, 0]);
  }
  for (const [, line] of text.matchAll(/`quorumkv (del .*?)`/g)) await cli.output(line!.split(" "));
  const people = define("people");
  expect([(await people.find("email", "users"))?.id, await people.find("email", "none")]).toEqual([
    "ann",
    null,
  ]);
  expect((await kv.entry("people/ann"))?.expires).toBe(expires);
  expect((await kv.list({ prefix: "users" })).keys).toMatchObject([{ name: "users2/other" }]);
});
