import type { ProblemFields } from "../../protocol/problem.ts";
import { type HeaderMap, Problem, type ProblemCode, problemKinds } from "../../base/problem.ts";

/** Error codes of Workers KV that say more than the kind of a problem. */
export const errorCodes = {
  page: 10_007,
  perPage: 10_008,
  malformedValue: 10_012,
  namespaceExists: 10_014,
  title: 10_019,
  limit: 10_028,
  expiration: 10_033,
  expirationTtl: 10_034,
  order: 10_043,
  direction: 10_044,
} as const;

/** The error codes of Workers KV for problems of the store. */
const codesOfKinds: Partial<Record<ProblemCode, number>> = {
  unauthorized: 10_000,
  key_not_found: 10_009,
  bad_namespace: 10_011,
  namespace_not_found: 10_013,
  storage_full: 10_020,
  rate_limited: 10_022,
  too_many_uploads: 10_022,
  body_too_large: 10_024,
  value_too_large: 10_024,
  method_not_allowed: 10_025,
  route_not_found: 10_025,
  key_too_long: 10_030,
  forbidden: 10_037,
  origin_not_allowed: 10_037,
  bad_cursor: 10_041,
  bad_key: 10_042,
  bad_metadata: 10_047,
};

const invalidRequest = 10_029;
const temporarilyUnavailable = 10_001;

/** Creates a problem with an error code of its own. */
export const problemWithCode = (kind: ProblemCode, code: number, detail: string): Problem =>
  new Problem(kind, detail, { extra: { code } as ProblemFields });

/** Gives the problem of an invalid value an error code of its own. */
export function withErrorCode<T>(code: number, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (error instanceof Problem) throw problemWithCode(error.code, code, error.message);
    throw error;
  }
}

/** Builds an error response in the form of Cloudflare's API. */
export const toErrorResponse = (problem: Problem, headers: HeaderMap): Response =>
  problem.respondWith(describe(problem), { ...headers, "Content-Type": "application/json" });

function describe({ code: kind, message, outcome, extra }: Problem): object {
  const isFault = problemKinds[kind].status >= 500;
  const code = codesOfKinds[kind] ?? (isFault ? temporarilyUnavailable : invalidRequest);
  const errors = [{ code, message, outcome, ...extra }];
  return { success: false, errors, messages: [], result: null };
}
