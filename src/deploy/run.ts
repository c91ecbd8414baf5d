import { createRequire } from "node:module";
import { extname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { describeWrongBuild, findBuild } from "./built-environment.ts";
import { describeReplacedConfig } from "./config-file.ts";
import { canCronPlaceData, readWorkerConfig } from "./cron-placement.ts";
import { deploy } from "./deploy.ts";
import { cronPlacementMessage, queryLogsMessage } from "./messages.ts";
import { describeWrongModules } from "./modules.ts";
import { describeKeptOptions } from "./npm-options.ts";
import { deployOptions, valueOf } from "./options.ts";
import { findProject } from "./project.ts";
import { logsQueries } from "./query-logs.ts";
import { Wrangler } from "./wrangler.ts";

/** `.ts` in the repository, and `.js` in the npm package. */
const quietWrangler = join(import.meta.dirname, `quiet-wrangler${extname(import.meta.filename)}`);

/**
 * Deploys the Worker of the current directory with wrangler. A new Worker gets a new root token, which is
 * printed.
 *
 * @param args options of `wrangler deploy`, and `--create-token`.
 * @returns the exit code.
 */
export async function runDeploy(args: readonly string[]): Promise<number> {
  const print = (text: string): void => void process.stdout.write(text);
  const folder = valueOf(args, "cwd") ?? ".";
  const named = valueOf(args, "config");
  // With --config, wrangler uses no build.
  const build = named === undefined ? findBuild(folder) : null;
  const environment = valueOf(args, "env") ?? (process.env["CLOUDFLARE_ENV"] || undefined);
  const mistake =
    describeKeptOptions(deployOptions, args, process.env) ??
    describeReplacedConfig(folder, named) ??
    (build === null ? describeWrongModules(folder, named) : describeWrongBuild(build, environment));
  if (mistake !== null) {
    print(`Nothing was deployed: ${mistake}\n`);
    return 2;
  }
  // Otherwise the secrets of another Worker would decide whether this one gets a new root token.
  if (build?.environment) process.env["CLOUDFLARE_ENV"] = build.environment;
  const basePath = findProject(process.cwd())?.basePath;
  const preload = `--import=${pathToFileURL(quietWrangler).href}`;
  const main = findWrangler();
  const config = readWorkerConfig(main, args);
  if (config !== null && canCronPlaceData(config, args)) print(cronPlacementMessage);
  if (logsQueries(config?.observability)) print(queryLogsMessage);
  const wrangler = new Wrangler([process.execPath, preload, join(main, "../../bin/wrangler.js")]);
  // This process goes on, to delete the file with the token and to report whether it is in use.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => wrangler.interrupt(signal));
  }
  return deploy(wrangler, args, print, basePath);
}

/** Returns the main module of the package that the user's project has, or the one beside this code. */
function findWrangler(): string {
  for (const place of [join(process.cwd(), "package.json"), import.meta.filename]) {
    try {
      return createRequire(place).resolve("wrangler");
    } catch {
      // Not installed there.
    }
  }
  throw new Error("deploying needs the package wrangler: npm install --save-dev wrangler");
}
