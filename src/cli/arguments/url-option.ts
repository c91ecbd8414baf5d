import type { Context } from "../context.ts";
import { quoteOption } from "./shell-quote.ts";

/**
 * Formats a command for the user to run, with the URL of the store. An environment variable may be set for this run
 * only, and an undo would then change another store. The access token is left out, because it must not get into logs.
 */
export function formatCommand(
  context: Context,
  command: string,
  ...args: readonly string[]
): string {
  const url = context.options.url ?? context.variable("QUORUMKV_URL");
  const store = url === undefined ? [] : [quoteOption("--url", url)];
  return ["quorumkv", command, ...store, ...args].join(" ");
}
