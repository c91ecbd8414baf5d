import type { Command } from "commander";
import type { ForegroundOptions, TypedOptions } from "../../cluster/foreground.ts";
import { collect } from "../arguments/parse.ts";
import type { Context } from "../context.ts";
import { exitCodes, Failure, usageError } from "../failure.ts";

export function addDevCommand(program: Command, context: Context): void {
  program
    .command("dev")
    .summary("start a local cluster")
    .description("Starts a local cluster, which runs until Ctrl-C. It needs the package miniflare.")
    .option(
      "--replicas <n>",
      "replicas of each namespace: 1, 3, 5 or 7 (default: 3, or one per region)",
    )
    .option("--regions <list>", "simulate the network delays between regions, like wnam,enam,weur")
    .option("--port <n>", "port on 127.0.0.1 (default: 8787)")
    .option("--state <directory>", "directory for the data (default: .quorumkv)")
    .option("--fresh", "delete existing data first")
    .option(
      "--auth",
      "require an access token: the environment variable KV_ROOT_TOKEN, or a new token",
    )
    .option(
      "--allow-host <name>",
      "also let browsers use this host name, for example a tunnel's; add --auth, or web pages can read the store; can be repeated",
      collect,
      [],
    )
    .action(async (typed: TypedOptions) => {
      context.rejectStoreOptions("dev");
      await runLocally(typed, async (options) => {
        const { runInForeground } = await import("../../cluster/foreground.ts");
        await runInForeground(options);
      });
    });
}

/**
 * Checks the options of a local cluster, and passes them on.
 *
 * @throws Failure about an invalid option, or a package that is not installed.
 */
export async function runLocally<Result>(
  typed: TypedOptions,
  run: (options: ForegroundOptions) => Promise<Result>,
): Promise<Result> {
  // Imported only here, since the other commands do not need its packages.
  const { checkOptions } = await import("../../cluster/foreground.ts");
  let options: ForegroundOptions;
  try {
    options = checkOptions(typed);
  } catch (error) {
    throw usageError((error as Error).message);
  }
  try {
    return await run(options);
  } catch (error) {
    const failure = error as NodeJS.ErrnoException;
    throw failure.code === "MODULE_NOT_FOUND" ? missingPackage(failure) : error;
  }
}

const missingPackage = (cause: Error): Failure =>
  new Failure("missing_package", exitCodes.failed, cause.message, { cause });
