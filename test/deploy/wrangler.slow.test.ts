/** Runs a script in place of wrangler. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Wrangler } from "../../src/deploy/wrangler.ts";
import { eventually } from "../support/eventually.ts";

const mock = join(import.meta.dirname, "../support/programs/mock-wrangler.ts");
let accountFile = "";

beforeAll(() => {
  accountFile = join(mkdtempSync(join(tmpdir(), "quorumkv-test-")), "account.json");
});
afterAll(() => rmSync(dirname(accountFile), { recursive: true }));

function wranglerOf(account) {
  writeFileSync(accountFile, JSON.stringify(account));
  return new Wrangler([process.execPath, mock, accountFile]);
}

const readDeployment = () => JSON.parse(readFileSync(accountFile, "utf8")).deployment;

test.each([
  [["KV_ROOT_TOKEN"], { type: "secrets", names: ["KV_ROOT_TOKEN"] }],
  ['Worker "quorumkv" not found.', { type: "no_worker" }],
  ['Worker "quorumkv-staging" (env: staging) not found.', { type: "no_worker" }],
  ["fetch failed", { type: "failed", output: expect.stringContaining("fetch failed") }],
])("lists the secrets of a Worker: %j", async (secrets, expected) => {
  expect(await wranglerOf({ secrets }).listSecrets([])).toEqual(expected);
});

test.each([
  ["Proxy environment variables detected. We'll use your proxy for fetch requests.\n", ""],
  ["\x1b[33m▲ [WARNING]\x1b[0m Processing wrangler.toml:\r\n[dotenv] read .env [2]\r\n", ""],
  ["\ufeff", "There is a newer version of Wrangler available [4.200]\n"],
])("finds the secrets between the notices %j and %j", async (...notices) => {
  for (const names of [[], ["KV_ROOT_TOKEN"]])
    expect(await wranglerOf({ secrets: names, notices }).listSecrets([])).toEqual({
      type: "secrets",
      names,
    });
});

test("does not guess which of two lists has the secrets", async () => {
  const wrangler = wranglerOf({ secrets: ["KV_ROOT_TOKEN"], notices: ["[]\n", ""] });
  expect(await wrangler.listSecrets([])).toMatchObject({ type: "failed" });
});

test("a line in the output file that is not JSON does not hide a deployment and its token", async () => {
  const wrangler = wranglerOf({ targets: ["a.example"], notices: ["", '\n{"type":"cut'] });
  expect(await wrangler.deployWithSecrets([], { A: "1" })).toEqual(["a.example"]);
});

test("passes secrets through a file that only the user can read, and deletes it", async () => {
  const targets = ["https://quorumkv.example.workers.dev"];
  const wrangler = wranglerOf({ targets });
  expect(await wrangler.deployWithSecrets(["--minify"], { A: "1" })).toEqual(targets);
  const { args, mode, secrets } = readDeployment();
  expect({ args: args.slice(0, -1), mode, secrets }).toEqual({
    args: ["deploy", "--minify", "--secrets-file"],
    mode: 0o600,
    secrets: { A: "1" },
  });
  expect(args.at(-1).startsWith(tmpdir())).toBe(true);
  expect(existsSync(dirname(args.at(-1)))).toBe(false);
});

test.each(["fails", "is declined", "hangs"])(
  "reports a deployment that %s, and deletes the secrets",
  async (deploy) => {
    const wrangler = wranglerOf({ deploy });
    const result = wrangler.deployWithSecrets([], { A: "1" });
    await eventually("deploying", readDeployment);
    if (deploy === "hangs") wrangler.interrupt("SIGINT");
    expect(await result).toBe(null);
    expect(existsSync(dirname(readDeployment().args.at(-1)))).toBe(false);
  },
);

test("the installed wrangler has the messages and options that this class and the mock expect", () => {
  const path = fileURLToPath(import.meta.resolve("wrangler"));
  const source = readFileSync(path, "utf8");
  for (const text of [
    '`Worker "${scriptName}"${args.env ? ` (env: ${args.env})` : ""} not found.',
    'variableName: "WRANGLER_OUTPUT_FILE_PATH"',
    "version_id: result.versionId,",
    // The section [secrets] of wrangler.toml makes a plain `wrangler deploy` fail with instructions.
    "The following required secrets have not been set: ${missingSecretNames",
    // The reason for the rule about --name and --env in options.ts.
    "args.name && args.env ? `${args.name}-${args.env}`",
  ]) {
    expect(source.includes(text), text).toBe(true);
  }
  expect(existsSync(join(dirname(path), "../bin/wrangler.js"))).toBe(true);
});
