/** A clone installs its packages when they are missing or outdated, as after `git pull`. */
import { execFile } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import packageJson from "../package.json" with { type: "json" };
import { inRoot } from "./support/imports.ts";

/** Builds a CLI that prints its arguments, and exits with the last one. */
const build = String.raw`
import { mkdirSync, statSync, writeFileSync } from "node:fs";
statSync("node_modules/tool");
mkdirSync("dist", { recursive: true });
const cli = "console.log(process.argv.slice(2).join()); process.exitCode = process.argv.at(-1);";
writeFileSync("dist/cli.js", "#!/usr/bin/env node\n" + cli, { mode: 0o755 });`;

/** A project with this repository's scripts. Its packages are folders, so that npm needs no registry. */
function createClone() {
  const home = mkdtempSync(join(tmpdir(), "quorumkv-clone-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const folder = join(home, "clone");
  const script = ".ci/ensure-installed.mjs";
  cpSync(inRoot(".ci"), join(folder, ".ci"), { recursive: true });
  const { version, type, bin, engines } = packageJson;
  const scripts = { prepare: packageJson.scripts.prepare, check: `node ${script}` };
  const devDependencies = { tool: "file:tool", esbuild: "file:esbuild" };
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  };
  write(
    "package.json",
    JSON.stringify({ name: "quorumkv", version, type, bin, engines, scripts, devDependencies }),
  );
  for (const tool of Object.keys(devDependencies))
    write(`${tool}/package.json`, JSON.stringify({ name: tool, version }));
  write("src/package/build.ts", build);
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("npm_"));
  const env = {
    ...Object.fromEntries(inherited),
    npm_config_cache: join(home, "cache"),
    npm_config_offline: "true",
    npm_config_audit: "false",
  };
  const options = { cwd: folder, env, shell: process.platform === "win32" };
  const npm = async (...args: string[]) => (await promisify(execFile)("npm", args, options)).stdout;
  return { folder, options, npm, write };
}

test.each(["run check", "pack", "pack --dry-run"])(
  "npm %s installs the packages after the lock file has changed, and only then",
  async (command) => {
    const { folder, npm } = createClone();
    const args = [...command.split(" "), "--foreground-scripts"];
    await npm("install");
    expect(await npm(...args)).not.toContain("Installing packages");

    appendFileSync(join(folder, "package-lock.json"), "\n");
    rmSync(join(folder, "node_modules/tool"), { recursive: true });
    expect(await npm(...args)).toContain("Installing packages");
    expect(readFileSync(join(folder, "node_modules/tool/package.json"), "utf8")).toContain("tool");
    expect(await npm("run", "check")).not.toContain("Installing packages");
  },
);

test("A Node among the outdated packages of a clone is removed, not refused", async () => {
  const { folder, options, npm, write } = createClone();
  await npm("install");
  appendFileSync(join(folder, "package-lock.json"), "\n");
  write("node_modules/node/package.json", "{}");
  const execPath = join(realpathSync(folder), "node_modules/node/bin/node");
  write(
    "old-node.mjs",
    `Object.defineProperty(process.versions, "node", { value: "24.0.0" });
    process.execPath = ${JSON.stringify(execPath)};`,
  );
  const args = ["--import=./old-node.mjs", ".ci/ensure-installed.mjs"];
  await promisify(execFile)(process.execPath, args, { ...options, shell: false });
  expect(existsSync(join(folder, "node_modules/node"))).toBe(false);
});

async function createFreshClone() {
  const clone = createClone();
  await clone.npm("install", "--package-lock-only", "--ignore-scripts");
  const quorumkv = (exitCode = "0") => clone.npm("exec", "--", "quorumkv", "a b", exitCode);
  return { ...clone, quorumkv };
}

test("npx quorumkv installs the packages of a fresh clone, and keeps the command's output and exit code", async () => {
  const { npm, quorumkv } = await createFreshClone();
  await expect(quorumkv("3")).rejects.toMatchObject({
    code: 3,
    stdout: "a b,3\n",
    stderr: expect.stringContaining("Installing packages"),
  });
  expect(await quorumkv()).toBe("a b,0\n");
  expect(await npm("run", "check")).not.toContain("Installing packages");
});

test("npx quorumkv completes an interrupted installation", async () => {
  const { write, quorumkv } = await createFreshClone();
  write("node_modules/esbuild/package.json", "{}");
  expect(await quorumkv()).toBe("a b,0\n");
});

test("npx quorumkv reports a failed installation, and retries it the next time", async () => {
  const { folder, write, quorumkv } = await createFreshClone();
  const lock = readFileSync(join(folder, "package-lock.json"), "utf8");
  write("package-lock.json", "{}");
  await expect(quorumkv()).rejects.toThrow("npm ci failed");
  write("package-lock.json", lock);
  expect(await quorumkv()).toBe("a b,0\n");
});

test("npx quorumkv works after npm install, although a failed script has broken its cache", async () => {
  const { folder, npm, write, quorumkv } = await createFreshClone();
  write(".ci/build-package.mjs", "process.exit(1);");
  await expect(quorumkv()).rejects.toMatchObject({ code: 1 });
  cpSync(inRoot(".ci"), join(folder, ".ci"), { recursive: true });
  await npm("install");
  expect(await quorumkv()).toBe("a b,0\n");
});

test("Another project can install a fresh clone as a folder", async () => {
  const { folder, options, write } = await createFreshClone();
  write("../app/package.json", "{}");
  const inApp = { ...options, cwd: join(folder, "../app") };
  await promisify(execFile)("npm", ["install", "../clone"], inApp);
  expect(readFileSync(join(inApp.cwd, "node_modules/quorumkv/dist/cli.js"), "utf8")).toContain(
    "argv",
  );
});
