// @module-tag long
/** Runs `runtimes/checks.mjs` in each runtime that docs/reference/client.md lists. That folder is also a Next.js application. */
import { spawn } from "node:child_process";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from "vitest";
import { type Cluster, startCluster } from "../../src/cluster/start.ts";
import { createNamespaces } from "../support/clients/retrying-fetch.ts";
import { reservePort } from "../support/clusters/reserved-ports.ts";
import { eventually } from "../support/eventually.ts";
import { browserPath } from "../support/programs/browser.ts";
import { launchBrowser } from "../support/programs/dashboard.ts";
import { createProject, root, run, userEnv } from "./user-project.ts";
import { startUserWorker } from "./user-worker.ts";

const packages = [
  "bun@1",
  "deno@2",
  "happy-dom@20",
  "jest@30",
  "jsdom@31",
  "next@16",
  "react-dom@19",
  "react@19",
  "vitest@5",
  "zod@4",
];

/** For an installation or a build on a busy machine. */
const setupMs = 20 * 60_000;

/** Arguments for `env` that keep the tools from contacting other hosts. */
const offline = ["NEXT_TELEMETRY_DISABLED=1", "DENO_NO_UPDATE_CHECK=1", "DO_NOT_TRACK=1"];
const guard = `NODE_OPTIONS=--import=${pathToFileURL(join(root, "test/support/programs/only-loopback.ts")).href}`;

let project: string;
let cluster: Cluster;
let count = 0;

beforeAll(async () => {
  cluster = await startCluster();
  project = await createProject("--ignore-scripts", inject("tarball"), ...packages);
  // Moves the binary for this platform into place.
  await run(join(project, "node_modules/bun"), process.execPath, "install.js");
  cpSync(join(root, "test/package/runtimes"), project, { recursive: true });
}, setupMs);

afterAll(async () => {
  await cluster.stop();
  rmSync(project, { recursive: true, force: true });
});

async function emptyNamespace(): Promise<Record<"url" | "namespace", string>> {
  const namespace = `runtime-${count++}`;
  await createNamespaces(cluster.url, [namespace]);
  return { url: cluster.url, namespace };
}

const asJson = async (): Promise<string> => JSON.stringify(await emptyNamespace());
const asQuery = async (): Promise<string> => String(new URLSearchParams(await emptyNamespace()));

test.each([
  ["Node", [process.execPath]],
  ["Node with a fetch that clones responses", [process.execPath, "--import=./clone-responses.mjs"]],
  ["Deno", ["node_modules/.bin/deno", "run", "--allow-net=127.0.0.1"]],
  ["Bun", ["node_modules/.bin/bun"]],
])("%s", async (_, command) => {
  expect(await run(project, "env", ...offline, ...command, "main.mjs", await asJson())).toBe(
    "passed\n",
  );
});

test.each(["jsdom", "happy-dom"])("Vitest with %s", async (name) => {
  const command = ["node_modules/.bin/vitest", "run", `--environment=${name}`, "--testTimeout=0"];
  const output = await run(project, "env", `STORE=${await asJson()}`, ...command);
  expect(output).toMatch(/Tests +1 passed/);
});

test("CommonJS, in Node and in Jest with the flag of the manual", async () => {
  const read = `new (require("quorumkv").QuorumKV)(${await asJson()}).get("a")`;
  writeFileSync(join(project, "main.cjs"), `${read}.then((value) => console.log(String(value)));`);
  expect(await run(project, process.execPath, "main.cjs")).toBe("null\n");
  const program = `test("get", async () => expect(await ${read}).toBeNull(), ${setupMs});`;
  writeFileSync(join(project, "get.jest.cjs"), program);
  const jest = ["node_modules/.bin/jest", "--runInBand", "--testRegex=get.jest.cjs"];
  await expect(run(project, "env", ...jest)).rejects.toThrow("Must use import to load ES Module");
  await run(project, "env", "NODE_OPTIONS=--experimental-vm-modules", ...jest);
});

test("a Worker", async () => {
  const worker = await startUserWorker({ entry: join(project, "worker.mjs"), store: cluster.url });
  onTestFinished(() => worker.dispose());
  const response = await worker.dispatchFetch(`https://app.example/?${await asQuery()}`);
  expect(await response.text()).toBe("passed");
});

test.skipIf(browserPath === null)("Chromium", async () => {
  const entryPoints = [join(project, "checks.mjs")];
  const { outputFiles } = await build({
    entryPoints,
    bundle: true,
    write: false,
    globalName: "checks",
  });
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ bypassCSP: true });
  await page.goto(`${cluster.url}/docs`);
  const script = `${outputFiles[0]!.text}; checks.runChecks(${await asJson()})`;
  expect(await page.evaluate(script)).toBe("passed");
});

describe("Next.js", () => {
  const next = [...offline, guard, "node_modules/.bin/next"];
  let port: number;

  beforeAll(async () => {
    await run(project, "env", ...next, "build");
    port = await reservePort();
    const server = spawn("env", [...next, "start", "--hostname=127.0.0.1", `--port=${port}`], {
      cwd: project,
      env: { ...userEnv(), NODE_ENV: "production" },
      stdio: ["ignore", "pipe", "inherit"],
    });
    let log = "";
    server.stdout.on("data", (text) => (log += text));
    await eventually("next start is ready", () => log.includes("Ready")).catch((error: unknown) => {
      server.kill();
      throw error;
    });
    return () => void server.kill();
  }, setupMs);

  test.each(["middleware", "edge", "node"])("/%s", async (path) => {
    const response = await fetch(`http://127.0.0.1:${port}/${path}?${await asQuery()}`);
    expect(await response.text()).toBe("passed");
  });
});
