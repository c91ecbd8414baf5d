/** Names a limit of the Cloudflare account, a refused secret or an incomplete deployment as the cause of a problem. */
import { haveReplicasStorage } from "../../base/bindings.ts";
import { Problem, type ProblemCode } from "../../base/problem.ts";
import type { ReplicaGroupClient } from "./client.ts";

/** The problems that failed calls to replicas lead to. */
export const outageCodes: ReadonlySet<ProblemCode> = new Set([
  "unavailable",
  "no_leader",
  "not_ready",
  "outcome_unknown",
]);

/** A raised limit takes effect after minutes, so clients should not spend their timeout on retries. */
const retryLater = { "Retry-After": "60" };

/** Returns Cloudflare's message if calls have just shown that a limit of the account stops the group; otherwise null. */
export function accountLimitOf({ errors, settings, voters }: ReplicaGroupClient): string | null {
  const { limits } = errors;
  const [message = null] = limits.values();
  // The objects of one Worker share their account. Separate Workers may be in different accounts.
  if (message === null || settings.remoteReplicas === null) return message;
  const others = voters.filter(({ id }) => !limits.has(id));
  return others.length > voters.length / 2 ? null : message;
}

/** False if calls have shown that no majority can run before an operator acts, so that a retry is useless. */
export const canReplicasRun = (group: ReplicaGroupClient): boolean =>
  haveReplicasStorage(group.env) && accountLimitOf(group) === null;

/**
 * Returns the problem with Cloudflare's message. Its code and outcome stay the same.
 *
 * @param stopsGroup false if a majority of the replicas may be in other accounts.
 */
export function withAccountLimit(problem: Problem, limit: string, stopsGroup: boolean): Problem {
  const { code, message, outcome, extra } = problem;
  if (!outageCodes.has(code)) return problem;
  const cause = `the Cloudflare account of a replica has reached a limit, and must wait for its reset or raise it ("${limit}")`;
  const headers = { ...problem.headers, ...(stopsGroup ? retryLater : {}) };
  const detail = message.includes(limit) ? message : `${cause}: ${message}`;
  return new Problem(code, detail, { outcome, headers, extra });
}
