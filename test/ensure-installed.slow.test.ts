/** A clone installs its packages when they are missing or outdated, as after `git pull`. */
import { execFile } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { inRoot } from "./support/imports.ts";

/** A project with this repository's script and one package, which is a folder, so that npm needs no registry. */
function createClone() {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-clone-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const script = ".ci/ensure-installed.mjs";
  cpSync(inRoot(script), join(folder, script));
  const scripts = { prepare: `node ${script} --done`, check: `node ${script}` };
  const devDependencies = { tool: "file:tool" };
  writeFileSync(
    join(folder, "package.json"),
    JSON.stringify({ name: "clone", version: "1.0.0", scripts, devDependencies }),
  );
  mkdirSync(join(folder, "tool"));
  writeFileSync(join(folder, "tool/package.json"), '{ "name": "tool", "version": "1.0.0" }');
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("npm_"));
  const env = {
    ...Object.fromEntries(inherited),
    npm_config_offline: "true",
    npm_config_audit: "false",
  };
  const options = { cwd: folder, env, shell: process.platform === "win32" };
  const npm = async (...args: string[]) => (await promisify(execFile)("npm", args, options)).stdout;
  return { folder, npm };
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
