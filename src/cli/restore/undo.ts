import { quoteOption } from "../arguments/shell-quote.ts";
import { urlOptions } from "../arguments/url-option.ts";
import type { Context } from "../context.ts";
import { readHistory, tryToRead } from "../namespace/loss.ts";

/** The way back from a deletion. */
export interface Undo {
  /** Undefined if the namespace keeps no history. */
  readonly command?: string;
  readonly message: string;
}

/** @param revision the last revision before the keys with the prefix were deleted. */
export async function findUndo(context: Context, prefix: string, revision: number): Promise<Undo> {
  const { namespace } = context;
  const history = await tryToRead(context, namespace, readHistory);
  if (history === null)
    return {
      message: `the namespace ${namespace} keeps no history, so only a backup can undo this`,
    };
  const command = [
    "quorumkv restore",
    ...urlOptions(context, context.options),
    quoteOption("-n", namespace),
    `--revision ${revision}`,
    ...(prefix === "" ? [] : [quoteOption("--prefix", prefix)]),
    "--only-missing",
  ].join(" ");
  const condition = history === "unknown" ? " if the namespace keeps history" : "";
  return { command, message: `to undo this${condition}, run: ${command}` };
}
