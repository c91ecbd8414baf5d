/** Arguments that would be ignored, and habits from other tools. */
import { expect, test, vi } from "vitest";
import { onRealStores } from "../../edge/store-under-test.ts";
import { CliUnderTest } from "../cli-under-test.ts";

onRealStores();

test.each([
  ["queue list --all -n a", "use --prefix, not --namespace"],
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

test("a deletion uses the last prefix, and names the dropped one", async () => {
  const cli = new CliUnderTest();
  for (const key of ["a", "b"]) await cli.output(["put", key, "1"]);
  expect(await cli.run(["rm", "--prefix", "a", "--prefix=b"])).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('--prefix takes one value, but got "a" and "b"; the last one'),
  });
  expect(await cli.output(["ls"])).toBe("a\n");
});

test("ns delete deletes the namespace that it names, despite a fixed -n", async () => {
  const cli = new CliUnderTest();
  await cli.output(["put", "a", "1"]);
  expect(await cli.run(["-n", "shop", "ns", "delete", cli.store.namespace, "--yes"])).toMatchObject(
    {
      code: 0,
      stderr: expect.stringContaining("warning: --namespace has no effect on ns delete"),
    },
  );
  expect((await cli.run(["get", "a"])).code).toBe(3);
  expect(cli.requests.join()).not.toContain("shop");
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

test.each([
  "status --check -n other",
  "ls --limit 1 --limit 2",
  "ns compact other",
  "status --all",
  "cluster check --all",
  "backup verify --all",
  "cluster allow-region weur",
  "status --all --prefix eu --prefix us",
  "rm k -n other",
  "backup restore -n other",
  "backup restore --yes --confirm other",
  "put a 1 --if-revision 1 --if-revision 2",
  "token create --can read --can write",
])("-n shop %s warns, and goes on to the store", async (line) => {
  const fetch = vi.fn(async () => Response.json({ code: "forbidden" }, { status: 403 }));
  const { stderr } = await new CliUnderTest().run(["-n", "shop", ...line.split(" ")], { fetch });
  expect(stderr).toMatch(/^quorumkv: warning: --/);
  expect(fetch).toHaveBeenCalled();
});
