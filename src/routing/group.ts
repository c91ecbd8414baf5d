import type { EdgeBindings } from "../base/bindings.ts";
import { accountLimitSince, hasMixedReleasesSince } from "./known/call-errors.ts";
import { Problem } from "../base/problem.ts";
import { refusedSecretSince } from "./calls/refused-secret.ts";
import { outageCodes, withAccountLimit } from "./calls/account-limit.ts";

const incomplete = "the deployment is not complete";

/**
 * Adds the cause to the problem of a request during which a call has met a limit, a refusal of the secret or mixed releases. A
 * request with several steps describes its failure in its own words, which leave that cause out.
 */
export function explainOutage(error: Error, env: EdgeBindings, startMs: number): Error {
  if (!(error instanceof Problem)) return error;
  const limit = accountLimitSince(env, startMs);
  if (limit !== null) return withAccountLimit(error, limit, env.REPLICA_URLS === undefined);
  const { code, message, outcome, headers, extra } = error;
  const isMixed = hasMixedReleasesSince(env, startMs) && !message.includes(incomplete);
  const cause =
    refusedSecretSince(env, startMs) ??
    (isMixed ? `${incomplete}, and the old release is not compatible with the new one` : null);
  if (cause === null || !outageCodes.has(code)) return error;
  return new Problem(code, `${cause}: ${message}`, { outcome, headers, extra });
}
