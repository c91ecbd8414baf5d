/** The warnings of commands that bypass the indexes of a collection. */
import { execFileSync } from "node:child_process";
import { beforeEach, expect, test, vi } from "vitest";
import { z } from "zod";
import { QuorumKV } from "../../../src/client/index.ts";
import { collection } from "../../../src/structures/collection.ts";
import { sectionOf } from "../../structures/schema-guide.ts";
import { commandAfter, RestoreUnderTest } from "../restore/restore-under-test.ts";

const User = z.object({ email: z.string() });
const users = collection("shop/users", User, { unique: { email: (user) => user.email } });
const warning = /warning: .* the collection shop\/users .*buildIndexes\(\).*#repair-the-indexes\n/g;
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

test.each([
  "put shop/users/a {}",
  "put shop/users/new {}",
  "del shop/users/a shop/users/b notes/a",
  "del --prefix shop/users/",
  "del --prefix shop/users:unique/email/",
  "touch shop/users/a --ttl 1h",
  "touch shop/users/a --ttl none",
])("%s warns once, with one more request", async (line) => {
  const result = await cli.run(line.split(" "));
  expect([result.code, result.stdout, warnings(result), lookups()]).toEqual([0, "", 1, 1]);
});

test.each([
  ["increment shop/users/new", 1],
  ['txn {"then":[{"op":"touch","key":"shop/users/a"},{"op":"delete","key":"shop/users/b"}]}', 1],
  ['txn {"then":[{"op":"delete_prefix","prefix":"shop/users/"}]}', 1],
  [
    'txn {"then":[{"op":"get","key":"shop/users/a"}],"else":[{"op":"delete","key":"shop/users/a"}]}',
    0,
  ],
  [
    'txn {"if":[{"key":"x","exists":true}],"then":[],"else":[{"op":"delete","key":"shop/users/a"}]}',
    1,
  ],
])("%s warns if it has written a record", async (line, count) => {
  const result = await cli.run(line.split(" "));
  expect([result.code, warnings(result), lookups()]).toEqual([0, count, count]);
});

test.each([
  ["put plain 1", 0],
  ["del shop/users/absent", 0],
  ["put notes/a 1", 1],
  ["put db/a 1", 1],
  ["put sql/a 1", 1],
  ["del --prefix shop/users", 1],
])("%s harms no index", async (line, requests) => {
  const { code, stderr } = await cli.run(line.split(" "));
  expect([code, stderr.includes("collection"), lookups()]).toEqual([0, false, requests]);
});

test.each<[string, (signal: AbortSignal) => Promise<Response>]>([
  ["is forbidden", async () => Response.json({ code: "forbidden" }, { status: 403 })],
  ["fails", () => Promise.reject(new Error("reset"))],
  [
    "hangs",
    (signal) =>
      new Promise((_, reject) => {
        signal.addEventListener("abort", () => reject(new Error("aborted")));
      }),
  ],
])("A lookup that %s is not retried, and changes no result", async (_, respond) => {
  const lookup = vi.fn(respond);
  const result = await cli.run(["put", "shop/users/a", "{}", "--json"], {
    fetch: (url, init) => (url.includes("/get") ? lookup(init!.signal!) : cli.fetch(url, init)),
  });
  expect(result).toMatchObject({ code: 0, stderr: "" });
  expect(JSON.parse(result.stdout)).toMatchObject({ name: "shop/users/a", created: false });
  expect(lookup).toHaveBeenCalledOnce();
});

test("An import warns unless it creates or replaces the whole collection", async () => {
  const file = { stdin: [await cli.output(["export"])] };
  const copy = await RestoreUnderTest.open();
  const results = [
    await copy.run(["import"], file),
    await copy.run(["import", "--dry-run"], file),
    await copy.run(["import"], fileOf(["shop/users/c"])),
    await copy.run(["import"], file),
    await copy.run(["import", "--replace", "--dry-run"], file),
  ];
  expect(results.map(({ code }) => code)).toEqual([0, 0, 0, 0, 0]);
  expect(results.map(warnings)).toEqual([0, 1, 1, 1, 0]);
});

test("An import of many folders needs four more requests", async () => {
  const keys = Array.from({ length: 900 }, (_, i) => (i === 500 ? "shop/users/c" : `f${i}/a`));
  expect([warnings(await cli.run(["import"], fileOf(keys))), lookups()]).toEqual([1, 4]);
});

test("A restore of some records warns before it writes, and its undo is exact", async () => {
  const revision = await cli.revision();
  await users(kv).delete("a");
  await users(kv).put("heir", { email: "a@example.com" });
  const before = await cli.contents();
  const preview = (prefix: string) => cli.restore(revision, ["--prefix", prefix, "--dry-run"]);
  expect(warnings(await preview("shop/users/"))).toBe(1);
  expect(warnings(await preview("shop/users/b"))).toBe(0);
  expect(warnings(await preview("shop/users"))).toBe(0);
  const restored = await cli.restore(revision, ["--prefix", "shop/users/a"]);
  expect([restored.stdout, warnings(restored)]).toEqual(["create\tshop/users/a\n", 1]);
  expect((await users(kv).find("email", "a@example.com"))?.id).toBe("heir");
  await cli.output([...commandAfter("to undo this", restored), "--yes"]);
  expect(await cli.contents()).toBe(before);
});

test.each(["", "shop/users", "shop/users/"])(
  "The undo of del --prefix %j warns",
  async (prefix) => {
    const undo = commandAfter("to undo this", await cli.run(["del", "--prefix", prefix, "--yes"]));
    const restored = await cli.run([...undo, "--yes"]);
    expect([warnings(restored), restored.stderr.includes("notes")]).toEqual([1, false]);
  },
);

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
