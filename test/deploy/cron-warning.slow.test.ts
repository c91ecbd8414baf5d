/** The real wrangler reads the settings, and an empty script replaces its program. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

const main = join(import.meta.dirname, "../../src/deploy/main.ts");
const wrangler = {
  "node_modules/wrangler/package.json": '{"main":"dist/cli.js"}',
  "node_modules/wrangler/dist/cli.js": `module.exports = require(${JSON.stringify(createRequire(import.meta.url).resolve("wrangler"))});`,
  "node_modules/wrangler/bin/wrangler.js": "",
};
const toml = `triggers.crons = ["* * * * *"]\nvars.REGIONS = "weur"\n[env.staging.vars]\nREGIONS = "auto"\n`;
const json = '{"triggers":{"crons":["* * * * *"]},"vars":{"REGIONS":"auto"}}';
const build = {
  ".wrangler/deploy/config.json": '{"configPath":"../../dist/wrangler.json"}',
  "dist/wrangler.json": json,
};

function deploy(args: readonly string[], files: Readonly<Record<string, string>>): string {
  const cwd = mkdtempSync(join(tmpdir(), "quorumkv-test-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const [path, text] of Object.entries({ ...wrangler, ...files })) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), text);
  }
  const options = { cwd, encoding: "utf8" } as const;
  return execFileSync(process.execPath, [main, "--dry-run", ...args], options);
}

test.each([
  ["named regions", false, [], { "wrangler.toml": toml }],
  ["an environment that inherits the trigger", true, ["-e", "staging"], { "wrangler.toml": toml }],
  [
    "JSONC in another folder",
    true,
    ["--cwd", "a", "-c", "b.jsonc"],
    { "a/b.jsonc": `// Comment\r\n${json}` },
  ],
  ["the JSON of a build", true, [], { "wrangler.toml": toml, ...build }],
  ["invalid settings", false, [], { "wrangler.toml": "[" }],
])("With %s, a deployment warns of its cron trigger: %s", (_, expected, args, files) => {
  const output = deploy(args, files);
  expect(output).toMatch(expected ? /cron trigger.*REGIONS = "weur,eeur,enam"/s : /^$/);
});

test("A deployment warns of logs with query strings", () => {
  const output = deploy([], { "wrangler.toml": "observability.enabled = true" });
  expect(output).toContain("redact_query_string = true");
});
