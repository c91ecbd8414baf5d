// `npm run setup [-- PATH]`: installs the packages, and creates the secrets for development.
// quorumkv is not on npm, so package.json names the file quorumkv.tgz, which this script creates.
// PATH is a clone of quorumkv, an installed copy or a packed file. By default, it is the package around this example.
import { execSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

const packedFile = "quorumkv.tgz";
const [, , path] = process.argv;
const source = resolve(path ?? "../../..");

if (source.endsWith(".tgz") && fs.existsSync(source)) {
  fs.copyFileSync(source, packedFile);
} else if (isQuorumKV(source)) {
  pack(source);
} else if (path !== undefined || !fs.existsSync(packedFile)) {
  console.error(`quorumkv is not at ${source}. Name its folder or its packed file, for example:

  npm run setup -- ../my-app/node_modules/quorumkv`);
  process.exit(1);
}
// With the file as an argument, npm also replaces an older copy of the package.
execSync(`npm install ./${packedFile}`, { stdio: "inherit" });

// npm leaves .gitignore out of a package, so the example cannot come with one.
createFile(".gitignore", "node_modules/\n.cloudflare/\n.dev.vars*\n.env*\n");
createFile(".dev.vars", `KV_ROOT_TOKEN=${createToken()}\nADMIN_TOKEN=${createToken()}\n`, 0o600);
console.log("\nStart the application with: npm run dev");

/** @param {string} folder */
function isQuorumKV(folder) {
  const file = join(folder, "package.json");
  return fs.existsSync(file) && JSON.parse(fs.readFileSync(file, "utf8")).name === "quorumkv";
}

/** @param {string} folder */
function pack(folder) {
  console.log(`Packing ${folder} ...`);
  // A clone installs its tools, and builds the package when it is packed. An installed copy is built already.
  const installer = ".ci/ensure-installed.mjs";
  const isClone = fs.existsSync(join(folder, installer));
  if (isClone) execSync(`node ${installer}`, { cwd: folder, stdio: "inherit" });
  const destination = fs.mkdtempSync(join(tmpdir(), "catalog-"));
  try {
    execSync(`npm pack --loglevel=error --ignore-scripts=${!isClone}`, {
      cwd: folder,
      env: { ...process.env, npm_config_pack_destination: destination },
      stdio: "inherit",
    });
    fs.copyFileSync(join(destination, fs.readdirSync(destination)[0]), packedFile);
  } finally {
    fs.rmSync(destination, { recursive: true });
  }
}

/**
 * Keeps a file that exists.
 * @param {string} name
 * @param {string} text
 */
function createFile(name, text, mode = 0o666) {
  if (!fs.existsSync(name)) fs.writeFileSync(name, text, { mode });
}

function createToken() {
  return randomBytes(32).toString("hex");
}
