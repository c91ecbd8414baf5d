// Builds the npm package after each installation. npm runs the script `prepare` then, and before it packs the
// package or installs it from a folder or from git. In a clone, the first `npx quorumkv` runs it too.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import process from "node:process";

// Environments that omit development dependencies have no tools to build with.
const hasTools = existsSync("node_modules/esbuild");
const isBuilt =
  hasTools &&
  spawnSync(process.execPath, ["src/package/build.ts"], { stdio: "inherit" }).status === 0;

if (!isBuilt && process.env.npm_command === "exec") {
  // npx hides the output of this script, and a failure breaks its cache. So the CLI itself installs the packages.
  mkdirSync("dist", { recursive: true });
  writeFileSync("dist/cli.js", '#!/usr/bin/env node\nimport "../.ci/install-and-run.mjs";\n');
} else if (!isBuilt && hasTools) {
  process.exitCode = 1;
}
