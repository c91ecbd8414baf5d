// @module-tag long
/** Each `npx quorumkv` of README.md works as the first command in a clone of the last commit, with the oldest Node that it names. */
import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../src/cluster/start.ts";
import { read } from "../support/imports.ts";
import { createProject, root, run, userEnv } from "./user-project.ts";

let oldNodeFolder: string;

beforeAll(async () => {
  const [, oldest] = /Node (\d+) or later/.exec(read("README.md"))!;
  const project = await createProject(`node@${oldest}`);
  oldNodeFolder = join(project, "node_modules/.bin");
  expect(await run(project, join(oldNodeFolder, "node"), "--version")).toContain(`v${oldest}.`);
  return () => rmSync(project, { recursive: true });
});

/** Creates a clone without node_modules, and with an empty npm cache. */
async function createClone() {
  const home = mkdtempSync(join(tmpdir(), "quorumkv-reader-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  await run(home, "git", "clone", "--quiet", root, "clone");
  const folders = process.env["PATH"]!.split(delimiter).filter((each) => !each.startsWith(root));
  const PATH = [oldNodeFolder, ...folders].join(delimiter);
  const env = { ...userEnv(), PATH, npm_config_cache: join(home, "cache") };
  const options = { cwd: join(home, "clone"), env };
  const quorumkv = (...args: string[]) =>
    promisify(execFile)("npx", ["quorumkv", ...args], options);
  return { home, quorumkv };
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
