/** The options that name an earlier state of a namespace, and the errors of a namespace without history. */
import { type Command, InvalidArgumentError, Option } from "commander";
import { findRevision } from "../../admin/history/plan.ts";
import { QuorumKVError } from "../../client/error.ts";
import type { ProblemFields } from "../../protocol/problem.ts";
import type { Context } from "../context.ts";
import { parseCount, type ReadOptions } from "../arguments/parse.ts";

/** At most one of the two is set. */
export interface HistoryOptions {
  readonly revision?: number | undefined;
  readonly at?: string | undefined;
}

/** @param action begins the help of both options, like "read the value". */
export const addHistoryOptions = (command: Command, action: string): Command =>
  command
    .option("--revision <n>", `${action} as of this revision; needs history`, parseCount)
    .addOption(
      new Option(
        "--at <time>",
        `${action} as of this time, like "10m ago", 2027-01-31T12:00:00Z or Unix time in seconds; needs history`,
      )
        .argParser(checkTime)
        .conflicts("revision"),
    );

/** Catches a forgotten "ago", or forgotten quotes around it. The store checks all other times. */
function checkTime(text: string): string {
  if (!/^[\d.]+(?:ms|s|m|h|d)$/.test(text)) return text;
  throw new InvalidArgumentError(`Write "${text} ago", with the quotes.`);
}

/**
 * Runs a read at the revision that the options name. A time is resolved once, so that all requests of the
 * read see one state.
 *
 * @param read gets undefined for the current state.
 */
export async function readAtRevision<Result>(
  context: Context,
  { revision, at, consistency }: HistoryOptions & ReadOptions,
  read: (revision: number | undefined) => Promise<Result>,
): Promise<Result> {
  if (revision === undefined && at === undefined) return read(undefined);
  return explainMissingHistory(context, async () =>
    read(revision ?? (await findRevision(context.connect(), { at, consistency }))),
  );
}

/** Runs a read of the past, and names the command that turns the history on if it is off. */
export async function explainMissingHistory<Result>(
  context: Context,
  read: () => Promise<Result>,
): Promise<Result> {
  try {
    return await read();
  } catch (error) {
    const hasNoHistory =
      isCompacted(error) && (error.details as ProblemFields).compact_revision === null;
    if (!hasNoHistory) throw error;
    throw new QuorumKVError(describeMissingHistory(context.namespace), error, error.details);
  }
}

export const isCompacted = (error: unknown): error is QuorumKVError =>
  error instanceof QuorumKVError && error.code === "compacted";

const describeMissingHistory = (namespace: string): string =>
  `the namespace ${namespace} keeps no history, so its earlier states are not available. To keep them from now on, run: quorumkv ns create ${namespace} --history 24h`;
