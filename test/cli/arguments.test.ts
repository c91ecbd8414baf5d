/** Arguments that would be ignored, and habits from other tools. */
import { expect, test, vi } from "vitest";
import { onRealStores } from "../edge/store-under-test.ts";
import { CliUnderTest } from "./cli-under-test.ts";

onRealStores();

test.each([
  ["rm --prefix a --prefix=b", '--prefix takes one value, but got "a" and "b"'],
  ["queue --all --check --prefix eu --prefix us", "--prefix takes one value"],
  ["-n a rm k -n b", "--namespace takes one value"],
  ["-n a backup restore -n b", "--namespace takes one value"],
  ["put a 1 --if-revision 1 --if-revision 2", "--if-revision takes one value"],
  ["token create --can read --can write", "separate the values with commas"],
  ["ns delete a --yes -n b", "leave out --namespace"],
  ["backup restore --yes --confirm other", "--confirm must repeat"],
  ["export --prefix=", "--prefix is empty"],
  ["kv key put a 1 --binding KV", "quorumkv put"],
  ["kv:namespace list", "quorumkv ns list"],
  ["namespace list", "quorumkv ns list"],
  ["tail", "quorumkv watch"],
  ["whoami", "quorumkv ns list"],
])("%s fails before any request", async (line, message) => {
  const cli = new CliUnderTest();
  const { code, stderr } = await cli.run(line.split(" "));
  expect([code, stderr, cli.requests]).toEqual([2, expect.stringContaining(message), []]);
});

test("a wrapper script can repeat a value, override a setting, and always pass -n", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "1", "--ttl", "1m", "--ttl", "2m"]);
  expect(await cli.output(["ls", "--prefix", "a", "--prefix", "a"])).toBe("a\n");
  expect(await cli.run(["ns", "ls", "-n", "a"])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("--namespace has no effect on ns list"),
  });
});

test.each(["ls", "del", "export"])("%s warns if a star finds nothing", async (command) => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a*", "1"]);
  expect((await cli.run([command, "--prefix", "*"])).stderr).toContain("not a wildcard");
  expect((await cli.run([command, "--prefix", "a*"])).stderr).not.toContain("wildcard");
});

test("a later value replaces that of a wrapper script", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "k", "1"]);
  expect(await cli.output(["-n", "shop", "get", "-n", cli.store.namespace, "k"])).toBe("1");
});

test.each([
  "status --check -n other",
  "ls --limit 1 --limit 2",
  "ns compact other",
  "status --all",
  "cluster check --all",
  "backup verify --all",
  "cluster allow-region weur",
])("-n shop %s warns, and goes on to the store", async (line) => {
  const fetch = vi.fn(async () => Response.json({ code: "forbidden" }, { status: 403 }));
  const { stderr } = await new CliUnderTest().run(["-n", "shop", ...line.split(" ")], { fetch });
  expect(stderr).toMatch(/^quorumkv: warning: --/);
  expect(fetch).toHaveBeenCalled();
});
