import type { Context, StoreOptions } from "../context.ts";
import { quoteOption } from "./shell-quote.ts";

/**
 * Returns the option that leads a printed command to the store of this run. An environment variable may be set for this run
 * only, and an undo would then change another store. The access token is left out, because it must not get into logs.
 */
export function urlOptions(context: Context, options: StoreOptions): readonly string[] {
  const url = options.url ?? context.variable("QUORUMKV_URL");
  return url === undefined ? [] : [quoteOption("--url", url)];
}
