import { quoteOption } from "../arguments/shell-quote.ts";
import { formatCommand } from "../arguments/url-option.ts";
import type { Context } from "../context.ts";
import { readRetention } from "../namespace/loss.ts";

/** The way back from a deletion. */
export interface Undo {
  /** Undefined if the namespace keeps no history. */
  readonly command?: string;
  readonly message: string;
}

/** @param revision the last revision before the keys with the prefix were deleted. */
export async function findUndo(
  context: Context,
  prefix: string,
  revision: number,
  end?: string,
): Promise<Undo> {
  const { namespace } = context;
  const history = await readRetention(context, namespace);
  if (history === null)
    return {
      message: `the namespace ${namespace} keeps no history, so only a backup can undo this`,
    };
  const command = formatCommand(
    context,
    "restore",
    quoteOption("-n", namespace),
    `--revision ${revision}`,
    ...(prefix === "" ? [] : [quoteOption("--prefix", prefix)]),
    ...(end === undefined ? [] : [quoteOption("--end", end)]),
    "--only-missing",
  );
  const condition = history === "unknown" ? " if the namespace keeps history" : "";
  return { command, message: `to undo this${condition}, run: ${command}` };
}

const widerUndoNote =
  "that restore can also bring back other keys that were deleted since, so check its preview";

/** A restore takes no list of keys, so this undo has their common prefix. */
export async function tellUndoOfKeys(
  context: Context,
  keys: readonly string[],
  revision: number,
): Promise<void> {
  let prefix = "";
  for (const char of keys[0]!) {
    const longer = prefix + char;
    if (!keys.every((key) => key.startsWith(longer))) break;
    prefix = longer;
  }
  const { command, message } = await findUndo(context, prefix, revision);
  await context.tell(message);
  if (command !== undefined) await context.tell(widerUndoNote);
}
