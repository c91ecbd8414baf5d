import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, mkdtempDisposable, readdir, readFile, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { extname, join } from "node:path";
import { promisify } from "node:util";
import packageJson from "../../../package.json" with { type: "json" };
import { exitCodes, Failure } from "../failure.ts";
import { withInterruption } from "../temporary/interruption.ts";

const isSource = extname(import.meta.filename) === ".ts";

/** The folder of this package: the parent of `dist`, or the repository. */
const root = join(import.meta.dirname, isSource ? "../../.." : "..");

/**
 * Writes this package to a file in a folder, and returns the name of the file. npm has no package of this name,
 * and the file, folder or repository from which this copy was installed may be gone or on another machine.
 */
export const packInto = (folder: string): Promise<string> =>
  withInterruption(
    () => {},
    async (signal) => {
      await using copy = await mkdtempDisposable(join(tmpdir(), "quorumkv-pack-"));
      await pack(copy.path, folder, signal);
      return `${packageJson.name}-${packageJson.version}.tgz`;
    },
  );

/** @param copy an empty folder for the files of the package. */
async function pack(copy: string, folder: string, signal: AbortSignal): Promise<void> {
  if (isSource) await runNpm(root, ["run", "build"], signal);
  const listed = packageJson.files.filter((name) => !name.startsWith("!"));
  for (const name of [...listed, "LICENSE", "README.md"]) {
    // Tools that shrink node_modules delete documentation.
    if (name === "dist" || existsSync(join(root, name)))
      await copyContents(join(root, name), join(copy, name));
  }
  // npm would ask each user about the scripts, which only work in the repository.
  const { scripts: _, devDependencies: _tools, allowScripts: _allowed, ...rest } = packageJson;
  await writeFile(join(copy, "package.json"), JSON.stringify(rest, null, 2));
  await runNpm(copy, ["pack"], signal, { npm_config_pack_destination: folder });
}

/** Copies no file modes: the copy of a read-only installation could not be deleted. npm makes `bin` executable. */
export async function copyContents(from: string, to: string): Promise<void> {
  if (!(await stat(from)).isDirectory()) return writeFile(to, await readFile(from));
  await mkdir(to);
  for (const name of await readdir(from)) {
    // An example that was started in the clone has its own packages, secrets and data.
    if (name === "node_modules" || name.startsWith(".")) continue;
    await copyContents(join(from, name), join(to, name));
  }
}

async function runNpm(
  cwd: string,
  args: readonly string[],
  signal: AbortSignal,
  options: NodeJS.ProcessEnv = {},
): Promise<void> {
  // npx and npm scripts pass the options of their npm on to this one.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("npm_"));
  const env = { ...Object.fromEntries(inherited), ...options };
  // On Windows, npm is a script, which needs a shell.
  const shell = process.platform === "win32";
  await promisify(execFile)("npm", args, { cwd, env, shell, signal }).catch((cause: unknown) => {
    signal.throwIfAborted();
    const message = `cannot pack quorumkv for the project: ${(cause as Error).message}`;
    throw new Failure("failed", exitCodes.failed, message, { cause });
  });
}
