// @module-tag long
/** Each `npx quorumkv` of README.md works as the first command in a clone of the last commit. An older Node gets one message. */
import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";
import { expect, inject, onTestFinished, test } from "vitest";
import { startCluster } from "../../src/cluster/start.ts";
import { createProject, root, run, userEnv } from "./user-project.ts";
import { startWranglerDev } from "./wrangler-dev.ts";

/** Creates a clone without node_modules, and with an empty npm cache. */
async function createClone(nodeFolder = dirname(process.execPath)) {
  const home = mkdtempSync(join(tmpdir(), "quorumkv-reader-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  await run(home, "git", "clone", "--quiet", root, "clone");
  const folders = process.env["PATH"]!.split(delimiter).filter((each) => !each.startsWith(root));
  const PATH = [nodeFolder, ...folders].join(delimiter);
  const env = { ...userEnv(), PATH, npm_config_cache: join(home, "cache") };
  const options = { cwd: join(home, "clone"), env };
  const quorumkv = (...args: string[]) =>
    promisify(execFile)("npx", ["quorumkv", ...args], options);
  return { home, options, quorumkv };
}

test("init creates a project, and the next command installs nothing", async () => {
  const { home, quorumkv } = await createClone();
  const { stdout, stderr } = await quorumkv("init", "../my-app");
  expect(stderr).toContain("Installing packages");
  expect(stdout).toMatch(/^Created the Worker my-app/);
  expect(existsSync(join(home, "my-app/package.json"))).toBe(true);
  expect((await quorumkv("--version")).stderr).not.toContain("Installing packages");
  expect(await run(join(home, "clone"), "git", "status", "--short")).toBe("");
});

test("demo shows a failover", async () => {
  const { quorumkv } = await createClone();
  expect(JSON.parse((await quorumkv("demo", "--json")).stdout)).toMatchObject({ lost: 0 });
});

test("verify checks a store", async () => {
  const { quorumkv } = await createClone();
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  expect((await quorumkv("verify", "--url", cluster.url)).stdout).toContain("linearizable");
});

test("After npm install, plain wrangler bundles and serves the present source", async () => {
  const { home, options } = await createClone();
  const clone = options.cwd;
  const edit = (path: string, from: string, to: string): void =>
    writeFileSync(join(clone, path), readFileSync(join(clone, path), "utf8").replace(from, to));
  await run(clone, "npm", "install");

  edit("src/edge/api-docs/operations.ts", "as OpenAPI 3.1", "as a new document");
  await run(clone, "npx", "wrangler", "deploy", "--dry-run", "--outdir", join(home, "bundle"));
  // The operation has the text, and the document has it too.
  const bundle = readFileSync(join(home, "bundle/worker.js"), "utf8");
  expect(bundle.match(/as a new document/g)).toHaveLength(2);

  edit("src/ui/index.html", "<title>", "<title>Before the start");
  writeFileSync(join(clone, ".dev.vars"), `KV_ROOT_TOKEN=${"t".repeat(43)}\n`);
  const { url } = await startWranglerDev(clone, ["npx", "wrangler", "dev"]);
  const readPage = async (): Promise<string> => (await fetch(`${url}/ui`)).text();
  expect(await readPage()).toContain("<title>Before the start");
  edit("src/ui/index.html", "Before the start", "While it runs");
  await expect.poll(readPage).toContain("<title>While it runs");
});

test.each([20, 24])("Node %i gets the required version, and no other error", async (major) => {
  const project = await createProject(`node@${major}`, inject("tarball"));
  onTestFinished(() => rmSync(project, { recursive: true }));
  const { options, quorumkv } = await createClone(join(project, "node_modules/.bin"));
  const message = `quorumkv needs Node.js 26 or later, and this is ${major}\\.`;
  const refusal = { code: 1, stderr: expect.stringMatching(`^${message}.*\n$`) };
  const exec = promisify(execFile);
  await expect(quorumkv("--version")).rejects.toMatchObject(refusal);
  await expect(exec("npm", ["start"], options)).rejects.toMatchObject(refusal);

  const inProject = { ...options, cwd: project };
  await expect(exec("npx", ["quorumkv", "--version"], inProject)).rejects.toMatchObject(refusal);
  for (const program of [
    'import { startCluster } from "quorumkv/testing"; await startCluster();',
    'import { QuorumKV } from "quorumkv"; new QuorumKV("http://127.0.0.1:1");',
  ]) {
    const running = exec("node", ["--input-type=module", "--eval", program], inProject);
    await expect(running).rejects.toThrow("quorumkv needs Node.js 26 or later");
  }
});
