import { describe, expect, test } from "vitest";
import { onRealStores } from "../edge/store-under-test.ts";
import { CliUnderTest } from "./cli-under-test.ts";

onRealStores();

const cli = new CliUnderTest();

const problem = (status: number, fields: object) => async () =>
  Response.json(
    { detail: "a reason", retryable: false, outcome: "not_applied", ...fields },
    { status },
  );

describe("Mistakes in the command line", () => {
  test.each([
    [["gte", "a"], "unknown command 'gte'\n(Did you mean get?)"],
    [["ls", "--limti", "5"], "unknown option '--limti'\n(Did you mean --limit?)"],
    [["get", "a", "--jsno"], "unknown option '--jsno'\n(Did you mean --json?)"],
    [["token", "craete"], "unknown command 'craete'\n(Did you mean create?)"],
    [["get"], "missing required argument 'key'"],
    [["get", "a", "b"], "too many arguments for 'get'. Expected 1 argument but got 2: a, b."],
    [
      ["ls", "--limit", "1e3"],
      "option '--limit <n>' argument '1e3' is invalid. It must be a whole number.",
    ],
    [["put", "a", "b", "--file", "c"], "give either a value or --file, not both"],
    [["get", ".."], `".." cannot be a key: use at least one character besides dots`],
    [
      ["get", "a", "--url", "localhost"],
      `"localhost" is not the URL of a store, such as https://kv.example.com`,
    ],
    [
      ["lock", "a", "--wait", "soon", "--", "true"],
      "option '--wait <time>' argument 'soon' is invalid. It must be a time like 30, 500ms, 90s or 5m.",
    ],
    [["dev", "--port", "x"], "--port must be a number from 0 to 65535, not x"],
    [["cluster", "status", "--prefix", "a"], "--prefix needs --all"],
    [["dev", "-n", "a"], "dev has no option --namespace"],
    [["deploy", "--url", "http://a"], "deploy has no option --url"],
    [["lock", "a", "ls"], "write the command after --, as in: quorumkv lock KEY -- COMMAND"],
  ])("%j", async (args, message) => {
    expect(await cli.run(args)).toMatchObject({
      code: 2,
      stdout: "",
      stderr: `quorumkv: ${message}\n`,
    });
    const { code, stderr } = await cli.run(["--json", ...args]);
    expect([code, JSON.parse(stderr).detail]).toEqual([2, message]);
  });

  test("a namespace cannot change the path", async () => {
    const { code, stderr } = await cli.run(["ns", "delete", "..", "--confirm", ".."]);
    expect(code).toBe(2);
    expect(stderr).toMatch('".." is not a namespace');
    expect((await cli.run(["get", "a", "-n", "../x"])).code).toBe(2);
  });
});

describe("Exit codes", () => {
  test.each([
    [3, 404, { code: "key_not_found" }],
    [3, 404, { code: "namespace_not_found" }],
    [4, 412, { code: "precondition_failed" }],
    [4, 409, { code: "lock_held" }],
    [5, 500, { code: "outcome_unknown", outcome: "unknown" }],
    [1, 403, { code: "forbidden" }],
    [1, 404, { code: "route_not_found" }],
    [2, 400, { code: "bad_parameter" }],
  ])("%i for status %i", async (code, status, fields) => {
    const fetch = problem(status, fields);
    expect(await cli.run(["put", "a", "1"], { fetch })).toEqual({
      code,
      stdout: "",
      stderr: "quorumkv: a reason\n",
      bytes: Buffer.of(),
    });
    const { stderr } = await cli.run(["put", "a", "1", "--json"], { fetch });
    expect(JSON.parse(stderr)).toMatchObject({ ...fields, status, detail: "a reason" });
  });

  test("3 for a key without a value", async () => {
    expect(await cli.run(["get", "none"])).toMatchObject({
      code: 3,
      stdout: "",
      stderr: "quorumkv: the key has no value\n",
    });
  });
});

test.each([
  ["help ns create", 0, "Usage: quorumkv ns create [options] <name>", ""],
  ["-n shop help cluster status", 0, "Usage: quorumkv cluster status [options]", ""],
  ["help ns", 0, "Usage: quorumkv ns [options] [command]", ""],
  ["help", 0, "Usage: quorumkv [options] [command]", ""],
  ["help get a --at", 0, "Usage: quorumkv get [options] <key>", ""],
  [
    "help ns craete",
    0,
    "Usage: quorumkv ns [options] [command]",
    "quorumkv: unknown command 'craete'",
  ],
  ["help gte", 2, "", "quorumkv: unknown command 'gte'"],
])("quorumkv %s", async (line, ...expected) => {
  const { code, stdout, stderr } = await cli.run(line.split(" "));
  expect([code, stdout.split("\n")[0], stderr.split("\n")[0]]).toEqual(expected);
});
