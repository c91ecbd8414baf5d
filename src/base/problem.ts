import { ExpectedError } from "../protocol/error-log.ts";
import type {
  ProblemBody,
  ProblemCode,
  ProblemFields,
  RequestOutcome,
} from "../protocol/problem.ts";

export interface ProblemKind {
  /** Never 502 or 504: Cloudflare replaces the bodies of these responses and removes CORS headers. */
  readonly status:
    | 400
    | 401
    | 403
    | 404
    | 405
    | 409
    | 410
    | 412
    | 413
    | 414
    | 422
    | 429
    | 500
    | 503
    | 507;
  readonly title: string;
  /** True if the same request may succeed later. */
  readonly retryable: boolean;
}

/** Every error of the API. docs/reference/api-reference.md says what a client can do about each. */
export const problemKinds = {
  bad_namespace: { status: 400, title: "Bad namespace name", retryable: false },
  bad_key: { status: 400, title: "Bad key", retryable: false },
  bad_parameter: { status: 400, title: "Bad query parameter", retryable: false },
  bad_content_type: { status: 400, title: "Bad content type", retryable: false },
  bad_body: { status: 400, title: "Bad request body", retryable: false },
  bad_condition: { status: 400, title: "Bad condition", retryable: false },
  bad_metadata: { status: 400, title: "Bad metadata", retryable: false },
  bad_idempotency_key: { status: 400, title: "Bad idempotency key", retryable: false },
  bad_time_floor: { status: 400, title: "Bad time floor", retryable: false },
  bad_bookmark: { status: 400, title: "Bad bookmark", retryable: false },
  future_revision: { status: 400, title: "Future revision", retryable: false },
  bad_cursor: { status: 400, title: "Bad cursor", retryable: false },
  unsupported_condition: { status: 400, title: "Condition not supported", retryable: false },
  unsupported_header: { status: 400, title: "Header not supported", retryable: false },
  unauthorized: { status: 401, title: "Unauthorized", retryable: false },
  forbidden: { status: 403, title: "Forbidden", retryable: false },
  origin_not_allowed: { status: 403, title: "Origin not allowed", retryable: false },
  key_not_found: { status: 404, title: "Key not found", retryable: false },
  namespace_not_found: { status: 404, title: "Namespace not found", retryable: false },
  lease_not_found: { status: 404, title: "Lease not found", retryable: false },
  backup_not_found: { status: 404, title: "Backup not found", retryable: false },
  replica_not_found: { status: 404, title: "Replica not found", retryable: false },
  route_not_found: { status: 404, title: "Path not found", retryable: false },
  method_not_allowed: { status: 405, title: "Method not allowed", retryable: false },
  membership_conflict: { status: 409, title: "Membership conflict", retryable: false },
  lock_held: { status: 409, title: "Lock held", retryable: true },
  key_locked: { status: 409, title: "Key locked", retryable: false },
  not_a_lock: { status: 409, title: "Not a lock", retryable: false },
  not_a_number: { status: 409, title: "Not a number", retryable: false },
  out_of_range: { status: 409, title: "Number out of range", retryable: false },
  out_of_bounds: { status: 409, title: "Number out of bounds", retryable: false },
  restore_in_progress: { status: 409, title: "Restore in progress", retryable: true },
  restore_lost: { status: 409, title: "Restore lost", retryable: false },
  append_out_of_order: { status: 409, title: "Append out of order", retryable: false },
  response_too_large: { status: 409, title: "Response too large", retryable: false },
  result_forgotten: { status: 409, title: "Result forgotten", retryable: false },
  retry_with_other_permissions: {
    status: 409,
    title: "Retry with other permissions",
    retryable: false,
  },
  retry_after_restore: { status: 409, title: "Retry after a restore", retryable: false },
  revisions_exhausted: { status: 409, title: "Revisions exhausted", retryable: false },
  backup_locked: { status: 409, title: "Backup locked", retryable: false },
  backup_damaged: { status: 409, title: "Backup damaged", retryable: false },
  wrong_piece: { status: 409, title: "Wrong piece", retryable: false },
  overwrite_required: { status: 409, title: "Overwrite required", retryable: false },
  history_not_kept: { status: 409, title: "History not kept", retryable: false },
  too_many_keys: { status: 409, title: "Too many keys", retryable: false },
  compacted: { status: 410, title: "Compacted", retryable: false },
  response_discarded: { status: 410, title: "Response discarded", retryable: false },
  precondition_failed: { status: 412, title: "Precondition failed", retryable: false },
  body_too_large: { status: 413, title: "Request body too large", retryable: false },
  value_too_large: { status: 413, title: "Value too large", retryable: false },
  key_too_long: { status: 414, title: "Key too long", retryable: false },
  idempotency_key_reused: { status: 422, title: "Idempotency key reused", retryable: false },
  rate_limited: { status: 429, title: "Rate limited", retryable: true },
  too_many_uploads: { status: 429, title: "Too many uploads", retryable: true },
  too_many_leases: { status: 429, title: "Too many leases", retryable: true },
  internal_error: { status: 500, title: "Internal error", retryable: true },
  misconfigured: { status: 500, title: "Misconfigured", retryable: false },
  no_leader: { status: 503, title: "No leader", retryable: true },
  upload_lost: { status: 503, title: "Upload lost", retryable: true },
  unavailable: { status: 503, title: "Replicas unavailable", retryable: true },
  not_ready: { status: 503, title: "Replica not ready", retryable: true },
  overloaded: { status: 503, title: "Overloaded", retryable: true },
  outcome_unknown: { status: 500, title: "Outcome unknown", retryable: true },
  storage_full: { status: 507, title: "Storage full", retryable: false },
} as const satisfies Record<ProblemCode, ProblemKind>;

export type { ProblemCode };

/** The `type` of a problem, and the path of its description. */
export const problemPath = (code: ProblemCode): string => `/problems/${code.replaceAll("_", "-")}`;

export type HeaderMap = Readonly<Record<string, string>>;

/**
 * An error that the client gets as problem+json (RFC 9457). Thrown anywhere; app.ts builds the
 * response.
 */
export class Problem extends ExpectedError {
  override readonly name = "Problem";
  readonly code: ProblemCode;
  readonly outcome: RequestOutcome;
  readonly headers: HeaderMap;
  /** Additional members of the body. */
  readonly extra: ProblemFields;

  /** @param detail the cause, and what the client can do about it. */
  constructor(
    code: ProblemCode,
    detail: string,
    {
      outcome = "not_applied",
      headers = {},
      extra = {},
    }: Partial<Pick<Problem, "outcome" | "headers" | "extra">> = {},
  ) {
    super(detail);
    this.code = code;
    this.outcome = outcome;
    this.headers = headers;
    this.extra = extra;
  }

  get status(): number {
    return problemKinds[this.code].status;
  }

  /**
   * The body of the response.
   *
   * @param path that of the request, below `basePath`.
   */
  describe(path: string, basePath = ""): ProblemBody {
    const { status, title, retryable } = problemKinds[this.code];
    return {
      type: basePath + problemPath(this.code),
      title,
      status,
      detail: this.message,
      instance: basePath + path,
      code: this.code,
      outcome: this.outcome,
      retryable,
      ...this.extra,
    };
  }

  /**
   * @param path that of the request, below `basePath`.
   * @param headers those of every response.
   */
  toResponse(path: string, headers: HeaderMap = {}, basePath = ""): Response {
    const type = { "Content-Type": "application/problem+json" };
    return this.respondWith(this.describe(path, basePath), { ...headers, ...type });
  }

  /** Builds a response with another body, for clients of other APIs. */
  respondWith(body: object, headers: HeaderMap): Response {
    const { status, retryable } = problemKinds[this.code];
    const hasRetryAfter = status === 503 || (retryable && status < 500);
    return new Response(`${JSON.stringify(body)}\n`, {
      status,
      headers: {
        ...headers,
        ...(hasRetryAfter ? { "Retry-After": retryAfter(this.code) } : {}),
        ...this.headers,
      },
    });
  }
}

/** Returns seconds. */
export function retryAfter(code: ProblemCode): string {
  // The shortest period that Cloudflare counts in.
  if (code === "rate_limited") return "10";
  // Random, so that requests refused together are not repeated together.
  return code === "overloaded" ? String(1 + Math.floor(Math.random() * 3)) : "1";
}
