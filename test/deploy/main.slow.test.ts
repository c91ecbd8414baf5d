/** `npm run deploy` and `quorumkv deploy`, with a script in place of the package wrangler. */
import { spawn } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/eventually.ts";

const mock = pathToFileURL(join(import.meta.dirname, "../support/programs/mock-wrangler.ts"));
const missing = 'Worker "quorumkv" not found.';
let project = "";

beforeAll(() => {
  project = mkdtempSync(join(tmpdir(), "quorumkv-test-"));
  const wrangler = join(project, "node_modules/wrangler");
  mkdirSync(join(wrangler, "bin"), { recursive: true });
  mkdirSync(join(wrangler, "dist"));
  const cli = join(import.meta.dirname, "../../src/cli/main.ts");
  const scripts = {
    deploy: `"${process.execPath}" deploy/main.ts`,
    cli: `"${process.execPath}" "${cli}"`,
  };
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module", scripts }));
  writeFileSync(join(wrangler, "package.json"), '{"type":"module","main":"dist/cli.js"}');
  writeFileSync(join(wrangler, "dist/cli.js"), "");
  writeFileSync(
    join(wrangler, "bin/wrangler.js"),
    `process.argv.splice(2, 0, ${JSON.stringify(join(project, "account.json"))});
     await import(${JSON.stringify(mock)});`,
  );
  cpSync(join(import.meta.dirname, "../../src/deploy"), join(project, "deploy"), {
    recursive: true,
  });
});
afterAll(() => rmSync(project, { recursive: true }));

const start = (account, ...args) => startProgram([join(project, "deploy/main.ts")], account, args);

/** Starts a program as the leader of a process group, as a terminal does. */
function startProgram(program, account, args, command = process.execPath) {
  writeFileSync(join(project, "account.json"), JSON.stringify(account));
  const child = spawn(command, [...program, ...args], {
    cwd: project,
    stdio: ["ignore", "pipe", "inherit"],
    detached: true,
    env: {
      ...process.env,
      // Other runs of npm would delete the log of this one.
      npm_config_logs_dir: join(project, "logs"),
      npm_config_update_notifier: "false",
      npm_config_loglevel: "error",
      WRANGLER_SEND_METRICS: undefined,
      // The real wrangler would reach nothing.
      CLOUDFLARE_API_BASE_URL: "http://127.0.0.1:9",
    },
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
  const ended = new Promise<{ code: number | null; output: string }>((resolve) => {
    child.on("close", (code) => resolve({ code, output }));
  });
  return { pid: child.pid!, ended };
}

const readDeployment = () =>
  JSON.parse(readFileSync(join(project, "account.json"), "utf8")).deployment;

test("prints the token that a new Worker gets", async () => {
  const targets = ["https://kv.example.com"];
  const { code, output } = await start({ secrets: missing, targets }, "--env", "staging").ended;
  const { args, secrets } = readDeployment();
  expect(args.slice(0, -1)).toEqual(["deploy", "--env", "staging", "--secrets-file"]);
  expect(output).toContain(`  TOKEN=${secrets.KV_ROOT_TOKEN}\n  curl -X PUT ${targets[0]}/v1/`);
  expect(code).toBe(0);
});

test("deploys a Worker that has a token without printing anything or sending usage data", async () => {
  const { ended } = start({ secrets: ["KV_ROOT_TOKEN"] }, "--minify");
  expect(await ended).toEqual({ code: 0, output: "" });
  expect(readDeployment()).toEqual({ args: ["deploy", "--minify"], sendsMetrics: false });
});

test("quorumkv deploy passes all arguments on, in their order", async () => {
  const program = [join(import.meta.dirname, "../../src/cli/main.ts"), "deploy"];
  const args = ["src/a.ts", "--env", "staging", "--name=b", "-x"];
  const { ended } = startProgram(program, { secrets: ["KV_ROOT_TOKEN"] }, args);
  expect(await ended).toEqual({ code: 0, output: "" });
  expect(readDeployment().args).toEqual(["deploy", ...args]);
});

const runNpm = (args: string) =>
  startProgram(["run"], { secrets: ["KV_ROOT_TOKEN"] }, args.split(" "), "npm").ended;

test.each([
  ["deploy --dry-run", "npm run deploy -- --dry-run"],
  ["deploy --env=staging", "npm run deploy -- --env=staging"],
  ["deploy -e staging", "npm run deploy -- --env=staging"],
  ["cli deploy --name other", "--name=other"],
])("npm run %s deploys nothing, and shows the right command", async (args, advice) => {
  const { code, output } = await runNpm(args);
  expect(output).toContain(advice);
  expect([code, readDeployment()]).toEqual([2, undefined]);
});

test.each([
  ["deploy -- -e staging", ["-e", "staging"]],
  // pnpm and npx pass the first `--` on, and wrangler would ignore the options after it.
  ["deploy -- -- --dry-run", ["--dry-run"]],
])("npm run %s passes the options to wrangler", async (args, passed) => {
  expect((await runNpm(args)).code).toBe(0);
  expect(readDeployment().args).toEqual(["deploy", ...passed]);
});

/** Writes the files that Cloudflare's plugin for Vite leaves for wrangler. */
function buildWithVite(targetEnvironment?: string): void {
  const folder = join(project, ".wrangler/deploy");
  mkdirSync(folder, { recursive: true });
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "config.json"), '{"configPath":"built.json"}');
  const config = { targetEnvironment, definedEnvironments: ["staging"] };
  writeFileSync(join(folder, "built.json"), JSON.stringify(config));
}

test.each(["staging", "mistyped"])(
  "-e %s does not deploy a build of Vite for production",
  async (name) => {
    buildWithVite();
    const { code, output } = await start({ secrets: ["KV_ROOT_TOKEN"] }, "-e", name).ended;
    expect(output).toContain(`CLOUDFLARE_ENV=${name} npx vite build`);
    expect([code, readDeployment()]).toEqual([2, undefined]);
  },
);

test("a build of Vite for staging keeps the token of staging, although production has no Worker", async () => {
  buildWithVite("staging");
  const { ended } = start({ secrets: missing, secretsByEnv: { staging: ["KV_ROOT_TOKEN"] } });
  expect(await ended).toEqual({ code: 0, output: "" });
  expect(readDeployment().args).toEqual(["deploy"]);
});

test.each(["SIGINT", "SIGTERM", "SIGHUP"])("deletes the token after %s", async (signal) => {
  const { pid, ended } = start({ secrets: missing, deploy: "hangs" });
  const { args } = await eventually("deploying", readDeployment);
  expect(existsSync(args.at(-1))).toBe(true);
  process.kill(-pid, signal);
  const { code, output } = await ended;
  expect(code).toBe(1);
  expect(output).toContain("No root token is in use");
  expect(existsSync(dirname(args.at(-1)))).toBe(false);
});
