/** Projects of users, in directories outside of the repository. */
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export const root = join(import.meta.dirname, "../..");

/** Returns the environment of a user's programs. */
export function userEnv(): NodeJS.ProcessEnv {
  // Options of the npm that runs these tests do not apply to the one of the user.
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^npm_(?:lifecycle|package|command|config_(?:local_prefix|prefix))/.test(name),
  );
  return {
    ...Object.fromEntries(inherited),
    WRANGLER_SEND_METRICS: "false",
    NO_COLOR: "1",
    // `wrangler dev` would fetch a description of this machine's location.
    CLOUDFLARE_CF_FETCH_ENABLED: "false",
  };
}

/** Runs a program, and returns its standard output. */
export const run = async (...command: Parameters<typeof runWithStderr>): Promise<string> =>
  (await runWithStderr(...command)).stdout;

/** Runs a program, and returns both of its outputs. */
export function runWithStderr(
  cwd: string,
  program: string,
  ...args: readonly string[]
): Promise<{ readonly stdout: string; readonly stderr: string }> {
  const options = { cwd, env: userEnv(), maxBuffer: 2 ** 26 };
  return new Promise((resolve, reject) => {
    execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) resolve({ stdout, stderr });
      else reject(new Error(`${program} ${args.join(" ")}: ${stdout}\n${stderr}`));
    });
  });
}

/** Creates a project with these packages, and returns its directory. */
export async function createProject(...packages: readonly string[]): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "quorumkv-user-"));
  writeFileSync(join(folder, "package.json"), '{"private":true,"type":"module"}');
  await install(folder, ...packages);
  return folder;
}

/** Installs these packages in a project, or all that it names. */
export async function install(project: string, ...packages: readonly string[]): Promise<void> {
  const options = ["--prefer-offline", "--no-audit", "--no-fund", "--loglevel=error"];
  await run(project, "npm", "install", ...options, ...packages);
}

/** The versions of this repository, which npm has in its cache. */
const { devDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  readonly devDependencies: Readonly<Record<string, string>>;
};
export const vitestPlugin = `@cloudflare/vitest-plugin@${devDependencies["@cloudflare/vitest-plugin"]}`;
export const hono = `hono@${devDependencies["hono"]}`;
export const tools = ["wrangler", "vitest", "typescript", "@cloudflare/workers-types"].map(
  (name) => `${name}@${devDependencies[name]}`,
);
