import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, test } from "vitest";
import packageJson from "../../package.json" with { type: "json" };
import { checkNodeVersion } from "../../src/cluster/node-version.ts";

const source = (path: string): string => join(import.meta.dirname, "../../src", path);

test("The versions of `engines` are accepted, and older ones refused", () => {
  expect(packageJson.engines.node).toBe(">=26");
  for (const version of ["26.0.0", "27.1.0", "100.0.0"]) checkNodeVersion(version);
  for (const version of ["8.17.0", "20.20.2", "24.21.0", "25.9.0"]) {
    expect(() => checkNodeVersion(version)).toThrow(
      `quorumkv needs Node.js 26 or later, and this is ${version}: install it`,
    );
  }
});

/** Runs a program in a Node.js that reports an old version, and returns its error output. */
function runInOldNode(...args: readonly string[]): string {
  const setVersion = `data:text/javascript,Object.defineProperty(process.versions, "node", { value: "20.1.0" })`;
  const { status, stderr } = spawnSync(process.execPath, ["--import", setVersion, ...args]);
  expect(status).toBe(1);
  return stderr.toString();
}

test("The CLI, startCluster and a clone's installation name the version that they need", () => {
  const message = "quorumkv needs Node.js 26 or later, and this is 20.1.0";
  expect(runInOldNode(source("cli/main.ts"), "--version")).toMatch(message);
  expect(runInOldNode(source("../.ci/ensure-installed.mjs"))).toMatch(message);
  const program = `
    import { startCluster } from ${JSON.stringify(pathToFileURL(source("cluster/start.ts")))};
    await startCluster();`;
  expect(runInOldNode("--input-type=module", "--eval", program)).toMatch(message);
});
