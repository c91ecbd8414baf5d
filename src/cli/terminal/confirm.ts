import type { Command } from "commander";
import type { KeyCount } from "../../admin/facts.ts";
import type { Context } from "../context.ts";
import { exitCodes, Failure } from "../failure.ts";
import { formatKeys } from "./format.ts";
import { escapeControls, type Io } from "../io.ts";

/** The options of each command that asks before it deletes or replaces data. */
export interface ConfirmOptions {
  readonly yes?: boolean;
}

export const addYes = (command: Command): Command =>
  command.option("-y, --yes", "do not ask whether data may be deleted or replaced");

/** True if a person can answer a question. Input that is no terminal belongs to the command itself. */
export const canAsk = ({ stdin, stderr }: Io): boolean => stdin.isTerminal && stderr.isTerminal;

/**
 * Asks on a terminal whether data may be deleted or replaced.
 *
 * @throws Failure for any answer but yes.
 */
export async function confirm({ io }: Context, question: string): Promise<void> {
  if (!canAsk(io)) return;
  await io.stderr.write(`quorumkv: ${escapeControls(question)} [y/N] `);
  const answer = await io.stdin.readLine();
  // The end of the input does not end the line.
  if (answer === null) await io.stderr.write("\n");
  if (/^\s*y(?:es)?\s*$/i.test(answer ?? "")) return;
  throw new Failure("not_confirmed", exitCodes.failed, "nothing was changed");
}

/** A number of keys; "unknown" if the token may not count them. */
export type Counted = Pick<KeyCount, "count" | "isComplete"> | "unknown";

export const formatCounted = (keys: Counted): string =>
  keys === "unknown"
    ? "all keys"
    : keys.isComplete
      ? formatKeys(keys.count)
      : `${keys.count} or more keys`;

export const isEmpty = (keys: Counted): boolean => keys !== "unknown" && keys.count === 0;

/**
 * Asks on a terminal whether keys may be deleted or replaced. The answer covers only the number in the question. If there
 * are more keys afterwards, a second question is about all keys, since steady writes would outdate every number.
 *
 * @param count counts the keys again.
 * @param ask returns the question, with a text like "3 keys".
 */
export async function confirmKeys(
  context: Context,
  shown: Counted,
  count: () => Promise<Counted>,
  ask: (keys: string) => string,
): Promise<void> {
  await confirm(context, ask(formatCounted(shown)));
  if (!canAsk(context.io) || shown === "unknown") return;
  const now = await count();
  if (now === "unknown" || now.count <= shown.count) return;
  await context.tell(`keys were added while you were asked: there are now ${formatCounted(now)}`);
  await confirm(context, ask("all keys"));
}
