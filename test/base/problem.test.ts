import { describe, expect, test } from "vitest";
import reference from "../../docs/reference/api-reference.md?raw";
import { Problem, type ProblemCode, problemKinds } from "../../src/base/problem.ts";
import type { RequestOutcome } from "../../src/protocol/problem.ts";

/** Every code. The compiler checks that none is missing. */
const codes: Readonly<Record<ProblemCode, readonly [status: number, retryable: boolean]>> = {
  bad_namespace: [400, false],
  bad_key: [400, false],
  bad_parameter: [400, false],
  bad_content_type: [400, false],
  bad_body: [400, false],
  bad_condition: [400, false],
  bad_metadata: [400, false],
  bad_idempotency_key: [400, false],
  bad_time_floor: [400, false],
  bad_bookmark: [400, false],
  future_revision: [400, false],
  bad_cursor: [400, false],
  unsupported_condition: [400, false],
  unsupported_header: [400, false],
  unauthorized: [401, false],
  forbidden: [403, false],
  origin_not_allowed: [403, false],
  key_not_found: [404, false],
  namespace_not_found: [404, false],
  lease_not_found: [404, false],
  backup_not_found: [404, false],
  backup_damaged: [409, false],
  backup_locked: [409, false],
  replica_not_found: [404, false],
  route_not_found: [404, false],
  method_not_allowed: [405, false],
  membership_conflict: [409, false],
  lock_held: [409, true],
  not_a_number: [409, false],
  key_locked: [409, false],
  not_a_lock: [409, false],
  out_of_range: [409, false],
  out_of_bounds: [409, false],
  restore_in_progress: [409, true],
  restore_lost: [409, false],
  retry_after_restore: [409, false],
  append_out_of_order: [409, false],
  response_too_large: [409, false],
  result_forgotten: [409, false],
  retry_with_other_permissions: [409, false],
  revisions_exhausted: [409, false],
  wrong_piece: [409, false],
  overwrite_required: [409, false],
  history_not_kept: [409, false],
  too_many_keys: [409, false],
  compacted: [410, false],
  response_discarded: [410, false],
  precondition_failed: [412, false],
  body_too_large: [413, false],
  value_too_large: [413, false],
  key_too_long: [414, false],
  idempotency_key_reused: [422, false],
  rate_limited: [429, true],
  too_many_uploads: [429, true],
  too_many_leases: [429, true],
  internal_error: [500, true],
  misconfigured: [500, false],
  no_leader: [503, true],
  upload_lost: [503, true],
  unavailable: [503, true],
  not_ready: [503, true],
  overloaded: [503, true],
  outcome_unknown: [500, true],
  storage_full: [507, false],
};

/** The codes that do not mean that nothing was written. */
const outcomes: Partial<Record<ProblemCode, string>> = {
  internal_error: "reads `not_applied`, writes `unknown`",
  outcome_unknown: "`unknown`",
  result_forgotten: "`unknown`",
  retry_after_restore: "`unknown`",
  retry_with_other_permissions: "`unknown`",
  response_discarded: "`applied`",
};

/** The list of errors in docs/reference/api-reference.md, by code. An arrow marks those that are retryable. */
const documented = new Map(
  [...reference.matchAll(/^- (\d{3}) `(\w+)`( ↻)?: .+?(?:\. Outcome: (.+))?$/gm)].map(
    ([, status, code, arrow, outcome = "`not_applied`"]) => [
      code!,
      { status: Number(status), outcome, retryable: arrow !== undefined },
    ],
  ),
);

const entries = Object.entries(codes) as [ProblemCode, readonly [number, boolean]][];

describe.each(entries)("%s", (code, [status, retryable]) => {
  test("has the members and headers of every problem", async () => {
    const response = new Problem(code, "what is wrong").toResponse("/v1/ns/shop/keys/a");
    expect(response.status).toBe(status);
    expect(response.headers.get("Content-Type")).toBe("application/problem+json");
    const hasRetryAfter = status === 503 || (retryable && status < 500);
    const seconds = { overloaded: /^[123]$/, rate_limited: /^10$/ }[code as string] ?? /^1$/;
    expect(response.headers.get("Retry-After") ?? "").toMatch(hasRetryAfter ? seconds : /^$/);
    expect(await response.json()).toEqual({
      type: `/problems/${code.replaceAll("_", "-")}`,
      title: expect.stringMatching(/^[A-Z].*[^.]$/),
      status,
      detail: "what is wrong",
      instance: "/v1/ns/shop/keys/a",
      code,
      outcome: "not_applied",
      retryable,
    });
  });

  test("is documented with its status, and whether it is retryable", () => {
    expect(documented.get(code)).toMatchObject({ status, retryable });
    expect(documented.get(code)?.outcome).toBe(outcomes[code] ?? "`not_applied`");
  });
});

test("No problem has a status whose body and CORS headers Cloudflare replaces", () => {
  const statuses = Object.values(problemKinds).map(({ status }): number => status);
  expect(statuses.filter((status) => status === 502 || status === 504)).toEqual([]);
});

test("No other codes are documented", () => {
  expect([...documented.keys()].toSorted()).toEqual(Object.keys(codes).toSorted());
});

test.each<RequestOutcome>(["not_applied", "applied", "unknown"])(
  "A problem can have the outcome %s",
  async (outcome) => {
    const response = new Problem("internal_error", "x", { outcome }).toResponse("/");
    expect(await response.json()).toMatchObject({ outcome });
  },
);

test("A problem can have additional members and headers", async () => {
  const headers = { Allow: "GET" };
  const extra = { current_revision: null };
  const response = new Problem("method_not_allowed", "x", { headers, extra }).toResponse("/");
  expect(response.headers.get("Allow")).toBe("GET");
  expect(await response.json()).toMatchObject({ code: "method_not_allowed", ...extra });
});
