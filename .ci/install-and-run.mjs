// The CLI of a clone without packages: installs them, which builds the real CLI, and runs that CLI.
import { spawn, spawnSync } from "node:child_process";
import { constants } from "node:os";
import process from "node:process";
import { fileURLToPath } from "node:url";

const inRoot = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));

// Standard input and output belong to the command.
const installer = [inRoot(".ci/ensure-installed.mjs"), "--force"];
if (spawnSync(process.execPath, installer, { stdio: ["ignore", 2, 2] }).status !== 0)
  process.exit(1);

const args = [inRoot("dist/cli.js"), ...process.argv.slice(2)];
const cli = spawn(process.execPath, args, { stdio: "inherit" });
// The terminal sends Ctrl-C to the CLI too, which may need time to stop.
process.on("SIGINT", () => {});
process.on("SIGTERM", () => cli.kill());
cli.on("exit", (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));
