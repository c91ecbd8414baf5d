/** `npm run deploy`: whether a deployment creates, keeps or needs a root token. */
import { expect, test } from "vitest";
import { deploy } from "../../src/deploy/deploy.ts";
import { findUrl } from "../../src/deploy/messages.ts";

const url = "https://quorumkv.example.workers.dev";

/** An account with one Worker, whose secrets are null if it does not exist. */
class FakeWrangler {
  readonly calls: string[][] = [];
  declare secrets: Record<string, string> | null;
  declare readonly outcome: string;
  declare readonly canList: boolean[];

  constructor({ secrets = null, outcome = "deployed", canList = [true, true] }) {
    Object.assign(this, { secrets, outcome, canList });
  }

  async listSecrets(target) {
    this.calls.push(["secret list", ...target]);
    if (!this.canList.shift()) return { type: "failed", output: "fetch failed" };
    if (this.secrets === null) return { type: "no_worker" };
    return { type: "secrets", names: Object.keys(this.secrets) };
  }

  async deploy(args) {
    this.calls.push(["deploy", ...args]);
    return this.outcome === "deployed" ? 0 : 1;
  }

  async deployWithSecrets(args, secrets) {
    this.calls.push(["deploy with a token", ...args]);
    if (this.outcome !== "not uploaded") this.secrets = { ...this.secrets, ...secrets };
    return this.outcome === "deployed" ? [url] : null;
  }
}

async function run(account, ...args) {
  const wrangler = new FakeWrangler(account);
  let output = "";
  const code = await deploy(wrangler as never, args, (text) => (output += text));
  const token = /^ {2}TOKEN=([\w-]{43})$/m.exec(output)?.[1];
  return { code, output: output.replaceAll("\n", " "), token, wrangler };
}

test("a new Worker gets a new root token, which is printed once with first commands", async () => {
  const { code, output, token, wrangler } = await run({}, "--env", "staging", "--minify");
  expect(code).toBe(0);
  expect(wrangler.calls).toEqual([
    ["secret list", "--env", "staging"],
    ["deploy with a token", "--env", "staging", "--minify"],
  ]);
  expect(wrangler.secrets).toEqual({ KV_ROOT_TOKEN: token });
  expect(output.split(token!)).toHaveLength(2);
  expect(output).toContain(
    `curl -X PUT ${url}/v1/ns/default/keys/hello -H "Authorization: Bearer $TOKEN"`,
  );
  expect((await run({})).token).not.toBe(token);
});

test("the first commands have the path of the store in its Worker", async () => {
  let output = "";
  await deploy(new FakeWrangler({}) as never, [], (text) => (output += text), "/kv");
  expect(output).toContain(`curl ${url}/kv/v1/ns/default/keys/hello`);
});

test.each([
  ["not uploaded", [true, true], "No root token is in use", false],
  ["without routes", [true, true], "this new root token is in use", true],
  ["without routes", [true, false], "It may use this new root token", true],
])("a failed first deployment, %s %j: %s", async (outcome, canList, message, isPrinted) => {
  const { code, output, token, wrangler } = await run({ outcome, canList });
  expect(code).toBe(1);
  expect(output).toContain(message);
  expect(token).toBe(isPrinted ? wrangler.secrets!.KV_ROOT_TOKEN : undefined);
});

test("a root token in use is never replaced", async () => {
  const secrets = { KV_ROOT_TOKEN: "in use" };
  const failed = { outcome: "not uploaded" };
  const cannotList = { canList: [false] };
  const results = [
    ["", {}, 0, ""],
    ["", failed, 1, "keeps its root token, which is still in use"],
    ["--create-token", {}, 1, "has a root token, which stays in use"],
    ["", cannotList, 1, "fetch failed  Nothing was deployed"],
    ["--create-token", cannotList, 1, "npx wrangler login"],
    ["--name a --env b", {}, 0, ""],
    ["--name a --env b --create-token", {}, 1, "cannot be combined"],
  ] as const;
  for (const [options, account, expectedCode, message] of results) {
    const args = options.split(" ").filter(Boolean);
    const { code, output, token, wrangler } = await run({ secrets, ...account }, ...args);
    expect(code).toBe(expectedCode);
    expect(output).toContain(message);
    expect(token).toBeUndefined();
    expect(wrangler.secrets).toEqual(secrets);
  }
});

test("an open store stays open, which is reported, unless --create-token is given", async () => {
  const open = await run({ secrets: { OTHER: "1" } });
  expect(open).toMatchObject({
    code: 0,
    output: expect.stringContaining("This store has no root token"),
  });
  expect(open.wrangler.secrets).toEqual({ OTHER: "1" });
  const rejected = await run({ secrets: {}, outcome: "not uploaded" });
  expect(rejected.code).toBe(1);
  expect(rejected.output).toContain("without [secrets] in wrangler.toml");
  expect(rejected.output).toContain("deploy with --create-token");
  const closed = await run({ secrets: {} }, "--create-token", "--minify");
  expect(closed.wrangler.calls.at(-1)).toEqual(["deploy with a token", "--minify"]);
  expect(closed.wrangler.secrets).toEqual({ KV_ROOT_TOKEN: closed.token });
});

test("a dry run only runs wrangler", async () => {
  const { output, wrangler } = await run({}, "--dry-run");
  expect({ output, calls: wrangler.calls }).toEqual({
    output: "",
    calls: [["deploy", "--dry-run"]],
  });
});

test.each([
  [["schedule: * * * * *", url], url],
  [["kv.example.com (custom domain - zone name: example.com)"], "https://kv.example.com"],
  [["kv.example.com/* (zone id: 12)"], "https://kv.example.com"],
  [["example.com/kv/*", "*.example.com/*"], null],
  [[], null],
])("the address in the targets %j is %s", (targets, expected) => {
  expect(findUrl(targets)).toBe(expected);
});
