/**
 * Logs who removes data in bulk: with a request that does not name each key that it removes, or that deletes at least
 * `minBulkKeys` keys. A line contains only the caller, a fixed text and the namespace.
 */
import type { Context } from "hono";
import { takeTurnAmong } from "../../protocol/error-log.ts";
import type { EdgeEnv } from "../env.ts";
import { Problem } from "../../base/problem.ts";
import { describeCaller } from "../permissions/principal.ts";

/** Ordinary transactions, such as those of collections and queues, delete fewer keys. */
export const minBulkKeys = 100;

/** The words before the name of the namespace. */
const removals = {
  prefix: "deleted keys by prefix in",
  keys: `deleted ${minBulkKeys} or more keys in`,
  lease: "deleted the keys of a lease in",
  restore: "replaced all keys of",
  // The result does not tell whether the time was longer before.
  history: "set the history retention of",
  compaction: "compacted the namespace",
  backup: "deleted a backup of",
  namespace: "deleted the namespace",
  everything: "deleted all data and backups of",
} as const;

/**
 * Awaits a step of an authorized request, and logs its caller if the step has removed data, or has failed and may have.
 *
 * @param hasRemoved tells from the result whether the step has removed anything.
 */
export async function logRemoval<Result>(
  c: Context<EdgeEnv>,
  removal: keyof typeof removals,
  step: Promise<Result>,
  hasRemoved: (result: Result) => boolean = () => true,
): Promise<Result> {
  const log = (verb: string): void => {
    const line = `the ${describeCaller(c.get("principal")!)} ${verb} ${removals[removal]} ${c.get("namespace")!}`;
    if (takeTurnAmong(removal, line, c.get("namespace"))) console.log(line);
  };
  const result = await step.catch((error: unknown) => {
    if (error instanceof Problem && error.outcome !== "not_applied") log("may have");
    throw error;
  });
  if (hasRemoved(result)) log("has");
  return result;
}
