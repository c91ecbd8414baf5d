// Installs the packages of package-lock.json unless node_modules already has them. npm runs this before
// `npm start` and `npm test`, so both work right after `git clone`. It needs no packages itself, and must
// load in an older Node too, to name the required version.
import { execSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

const root = new URL("../", import.meta.url);
const stampFile = new URL("node_modules/.installed-lock", root);
// Compared by content, since git gives every file of a new clone the time of the clone.
const lock = createHash("sha256")
  .update(readFileSync(new URL("package-lock.json", root)))
  .digest("hex");

const {
  npm_command: command,
  npm_config_cache: cache,
  npm_config_local_prefix: project,
} = process.env;
const isRoot = (path) =>
  existsSync(path) && realpathSync(path) === realpathSync(fileURLToPath(root));

// For npx, the script `prepare` must neither fail nor take long: see build-package.mjs.
const isPreparing = process.argv.includes("--done");
if (isPreparing && command === "exec") process.exit(0);

checkNodeVersion();

// npm also runs `prepare` before it packs a clone or links it into another project. The clone's packages may then be
// missing, or those of an older commit.
const isPacking = command === "pack" || command === "publish";
if (isPreparing && !isPacking && isRoot(project ?? ".")) {
  // npm has just finished an installation, started by this script or by hand. With --omit=dev, it installs nothing.
  if (existsSync(new URL("node_modules", root))) writeFileSync(stampFile, lock);
} else if (process.argv.includes("--force") || readStamp() !== lock) {
  install();
}
if (cache !== undefined) repairNpxCache(join(cache, "_npx"));

function checkNodeVersion() {
  const { engines } = JSON.parse(readFileSync(new URL("package.json", root), "utf8"));
  const [oldest] = /\d+/.exec(engines.node);
  if (Number.parseInt(process.versions.node, 10) >= Number(oldest)) return;
  // The packages of an earlier commit can include a Node, which `npm ci` removes. Its `prepare` then checks the user's.
  if (process.execPath.startsWith(fileURLToPath(new URL("node_modules/", root)))) return;
  console.error(
    `quorumkv needs Node.js ${oldest} or later, and this is ${process.versions.node}: install it from https://nodejs.org.`,
  );
  process.exit(1);
}

/**
 * If the first `npx quorumkv` is interrupted, its cache keeps a link to the clone without a package.json. npx then
 * fails with ENOENT until that link is removed.
 */
function repairNpxCache(folder) {
  try {
    for (const entry of readdirSync(folder)) {
      const link = join(folder, entry, "node_modules/quorumkv");
      if (isRoot(link) && !existsSync(join(folder, entry, "package.json"))) unlinkSync(link);
    }
  } catch {
    // A missing or read-only cache must not stop an installation.
  }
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
    // Some environments omit development dependencies, which include the tools.
    // This command would inherit the options of `npm pack --dry-run` and `npm install --global`.
    execSync("npm ci --include=dev --no-dry-run --no-global", {
      cwd: fileURLToPath(root),
      stdio: "inherit",
    });
  } catch {
    console.error("npm ci failed; see above.");
    process.exit(1);
  }
}
