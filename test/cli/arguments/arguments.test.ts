/** Arguments that would be ignored, and habits from other tools. */
import { expect, test, vi } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

test.each([
  ["queue list --all -n a", "use --prefix, not --namespace"],
  ["export --prefix=", "--prefix is empty"],
  ["token create --can read --prefix=a --prefix=", "--prefix is empty"],
  ["del --yes --prefix=", "use --all"],
  ["ns list --prefix=", "--prefix is empty"],
  ["status --all --prefix=", "--prefix is empty"],
  ["ls --end=", "--end is empty"],
  ["ls ", "the argument prefix is empty"],
  ["watch ", "the argument key is empty"],
  ["del a  b", "the argument keys is empty"],
  ["backup restore  --yes", "the argument id is empty"],
  ["get a --token=", "--token is empty"],
  ["put a", "standard input is empty"],
  ["put a --file -", "standard input is empty"],
  ["rm --prefix a --prefix=b", "--prefix is repeated"],
  ["put a 1 --ttl 1m --ttl 2m", "--ttl is repeated"],
  ["-n a get -n b k", "--namespace is repeated"],
  ["token create --can read --can write", "separate its values with commas"],
  ["dev --allow-host a.example --allow-host b:1", 'without a port, not "b:1"'],
  ["-n shop ns delete other --yes", "--namespace has no effect on ns delete"],
  ["-n shop backup verify --all", "use --prefix, not --namespace"],
  ["del ./a", "only as ls has printed it"],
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

test.each(["QUORUMKV_URL", "QUORUMKV_TOKEN", "QUORUMKV_NAMESPACE"])(
  "an empty %s fails before any request",
  async (name) => {
    const cli = new CliUnderTest();
    const { code, stderr } = await cli.run(["del", "a"], { env: { [name]: " " } });
    expect([code, stderr, cli.requests]).toEqual([
      2,
      expect.stringContaining(`${name} is empty`),
      [],
    ]);
  },
);

test("a value can be empty, and a flag overrides an empty environment variable", async () => {
  const cli = new CliUnderTest();
  const env = { QUORUMKV_NAMESPACE: "" };
  await cli.output(["put", "a", "", "-n", cli.store.namespace], { env });
  expect(await cli.output(["get", "a"])).toBe("");
});

test.each(["ls", "del", "export"])("%s warns if a star finds nothing", async (command) => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a*", "1"]);
  expect((await cli.run([command, "--prefix", "*"])).stderr).toContain("not a wildcard");
  expect((await cli.run([command, "--prefix", "a*"])).stderr).not.toContain("wildcard");
});

test.each([" ", "\n", "\r\n", "\t"])("%j around a URL or token is ignored", async (space) => {
  const cli = new CliUnderTest();
  const pad = (text: string): string => space + text + space;
  const [url, token] = [pad("http://store.test/"), pad("secret")];
  const env = { QUORUMKV_URL: url, QUORUMKV_TOKEN: token };
  const history = `http://store.test/v1/ns/${cli.store.namespace}/history?keep=1h`;
  await cli.fetch(history, { method: "PUT" });
  for (const [options, variables] of [
    [[], { ...env, QUORUMKV_NAMESPACE: pad(cli.store.namespace) }],
    [["--url", url, "--token", token], {}],
  ] as const) {
    await cli.output(["put", "a", "1"]);
    const fetch = vi.fn(cli.fetch);
    const { stderr } = await cli.run([...options, "rm", "--prefix", "a"], {
      env: variables,
      fetch,
    });
    expect(stderr).toMatch(/quorumkv restore --url[ =]http:\/\/store\.test\/ -/);
    expect(new Headers(fetch.mock.calls[0]![1]!.headers).get("Authorization")).toBe(
      "Bearer secret",
    );
  }
});
