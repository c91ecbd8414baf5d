// The CLI of a clone without packages: installs them, which builds the real CLI, and runs that CLI.
import { spawnSync } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";

const installer = fileURLToPath(new URL("ensure-installed.mjs", import.meta.url));
// Standard input and output belong to the command.
if (spawnSync(process.execPath, [installer, "--force"], { stdio: ["ignore", 2, 2] }).status !== 0)
  process.exit(1);
// Without the query, Node would return the placeholder that has imported this file.
await import("../dist/cli.js?built");
