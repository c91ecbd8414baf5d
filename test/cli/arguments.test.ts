/** Arguments that would be ignored, and habits from other tools. */
import { expect, test } from "vitest";
import { onRealStores } from "../edge/store-under-test.ts";
import { CliUnderTest } from "./cli-under-test.ts";

onRealStores();

test.each([
  ["rm --prefix a --prefix=b", '--prefix takes one value, but got "a" and "b"'],
  ["queue --all --check --prefix eu --prefix us", "--prefix takes one value"],
  ["-n a status --check -n b", "--namespace takes one value"],
  ["put a 1 --if-revision 1 --if-revision 2", "--if-revision takes one value"],
  ["token create --can read --can write", "separate the values with commas"],
  ["status --all -n a", "use --prefix, not --namespace"],
  ["cluster check --all -n a", "use --prefix, not --namespace"],
  ["backup verify --all -n a", "use --prefix, not --namespace"],
  ["cluster allow-region weur -n a", "leave out --namespace"],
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
