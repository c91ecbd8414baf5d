// Installs the packages of package-lock.json unless node_modules already has them. npm runs this before
// `npm start` and `npm test`, so both work right after `git clone`. It needs no packages itself, and runs
// on every Node version that package.json allows.
import { execSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";

const root = new URL("../", import.meta.url);
const stampFile = new URL("node_modules/.installed-lock", root);
// Compared by content, since git gives every file of a new clone the time of the clone.
const lock = createHash("sha256")
  .update(readFileSync(new URL("package-lock.json", root)))
  .digest("hex");

// npm also runs the script `prepare` before it packs a clone, whose packages may be those of an older commit.
const isPacking = ["pack", "publish"].includes(process.env.npm_command ?? "");

if (process.argv.includes("--done") && !isPacking) {
  // npm has just finished an installation, started by this script or by hand.
  writeFileSync(stampFile, lock);
} else if (readStamp() !== lock) {
  install();
}

function readStamp() {
  try {
    return readFileSync(stampFile, "utf8");
  } catch {
    return "nothing is installed";
  }
}

function install() {
  console.log("Installing packages (npm ci) ...");
  try {
    // Some environments omit development dependencies, which include the tools and Node itself.
    // This command would inherit the option of `npm pack --dry-run`.
    execSync("npm ci --include=dev --no-dry-run", { cwd: fileURLToPath(root), stdio: "inherit" });
  } catch {
    console.error("npm ci failed; see above.");
    process.exit(1);
  }
}
