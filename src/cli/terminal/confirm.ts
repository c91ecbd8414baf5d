import type { Command } from "commander";
import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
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

/**
 * Asks on a terminal whether existing keys may be deleted or replaced.
 *
 * @param connection that of the namespace.
 * @param ask returns the question, with a text like "3 keys".
 */
export async function confirmKeys(
  context: Context,
  connection: Connection,
  ask: (keys: string) => string,
  prefix?: string,
): Promise<void> {
  if (!canAsk(context.io)) return;
  const keys = await describeKeys(connection, prefix);
  if (keys !== noKeys) await confirm(context, ask(keys));
}

const noKeys = formatKeys(0);

/** Returns a text like "3 keys". The token may have no right to count them. */
async function describeKeys(connection: Connection, prefix?: string): Promise<string> {
  try {
    return formatKeys((await countKeys(connection, prefix)).count);
  } catch (error) {
    if (error instanceof QuorumKVError && error.code === "forbidden") return "all keys";
    throw error;
  }
}

/** The number of keys at one revision. */
export interface KeyCount {
  readonly count: number;
  readonly revision: number;
}

/** A namespace that does not exist has no keys. */
export function countKeys(connection: Connection, prefix?: string): Promise<KeyCount> {
  const query = { count: true, prefix };
  const request = { method: "GET", path: "/keys", query, isWrite: false } as const;
  return connection.json<KeyCount>(request, "count");
}
