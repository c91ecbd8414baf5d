/** The body of an error response. base/problem.ts has the status and the title of each code. */
import type { ImportProgress } from "./import.ts";
import type { Integer } from "./json/value.ts";

export type ProblemCode =
  | "bad_namespace"
  | "bad_key"
  | "bad_parameter"
  | "bad_content_type"
  | "bad_body"
  | "bad_condition"
  | "bad_metadata"
  | "bad_idempotency_key"
  | "bad_time_floor"
  | "bad_bookmark"
  | "future_revision"
  | "bad_cursor"
  | "unsupported_condition"
  | "unsupported_header"
  | "unauthorized"
  | "forbidden"
  | "origin_not_allowed"
  | "key_locked"
  | "key_not_found"
  | "namespace_not_found"
  | "lease_not_found"
  | "backup_not_found"
  | "replica_not_found"
  | "route_not_found"
  | "method_not_allowed"
  | "membership_conflict"
  | "lock_held"
  | "not_a_lock"
  | "not_a_number"
  | "out_of_range"
  | "out_of_bounds"
  | "restore_in_progress"
  | "restore_lost"
  | "append_out_of_order"
  | "response_too_large"
  | "result_forgotten"
  | "retry_with_other_permissions"
  | "retry_after_restore"
  | "revisions_exhausted"
  | "backup_locked"
  | "backup_damaged"
  | "wrong_piece"
  | "overwrite_required"
  | "history_not_kept"
  | "too_many_keys"
  | "compacted"
  | "response_discarded"
  | "precondition_failed"
  | "body_too_large"
  | "value_too_large"
  | "key_too_long"
  | "idempotency_key_reused"
  | "rate_limited"
  | "too_many_uploads"
  | "too_many_leases"
  | "internal_error"
  | "misconfigured"
  | "no_leader"
  | "upload_lost"
  | "unavailable"
  | "not_ready"
  | "overloaded"
  | "outcome_unknown"
  | "storage_full";

/** The effect of the failed request: "unknown" if it may have changed something, or may do so later. */
export type RequestOutcome = "not_applied" | "applied" | "unknown";

/** The fields that only some errors have. Each comment names these errors for /openapi.json. */
export interface ProblemFields extends ImportProgress {
  /** `precondition_failed`, `lock_held`: the revision of the key; null if it has no value. */
  readonly current_revision?: Integer | null;
  /** `precondition_failed` of a transaction: the positions of the failed conditions. */
  readonly failed?: readonly Integer[];
  /** `precondition_failed` of a transaction, `future_revision`, `response_discarded`: the revision of the namespace. */
  readonly revision?: Integer;
  /** `response_discarded`: whether the conditions held. */
  readonly succeeded?: boolean;
  /** A refused transaction: the position of the operation that failed. */
  readonly operation?: Integer;
  /** `out_of_bounds`: the key of the counter. `key_locked` of a transaction: the key of the lock. */
  readonly key?: string;
  /** `out_of_bounds`: the present value of the counter. */
  readonly value?: Integer;
  /** `lock_held`: the fencing token, if an earlier request with this KV-Lock-Id has the lock. */
  readonly own_token?: Integer;
  /** `compacted`: the oldest revision to read or to watch from; null if there is none. */
  readonly compact_revision?: Integer | null;
  /** `storage_full`: the estimated size of the history, if the namespace keeps one. */
  readonly history_bytes?: Integer;
  /** `forbidden`: the missing permission. */
  readonly right?: string;
  /** `forbidden`: the prefixes of the token, if none of them covers the keys of the request. */
  readonly prefixes?: readonly string[];
  /** A failed import: the number of keys that were imported. */
  readonly imported?: Integer;
  /** `bad_body` of an import: the parameters with which the file may be read. */
  readonly parameters?: readonly string[];
  /** `bad_body` of an import: the columns of the file, if that of the key or of the value is missing. */
  readonly columns?: readonly string[];
  /** `wrong_piece`: the piece to send next. */
  readonly expected_piece?: Integer;
  /** `bad_time_floor`: the time floor to send; null to send none. */
  readonly time_floor?: Integer | null;
}

/** An error, as in RFC 9457. */
export interface ProblemBody extends ProblemFields {
  /** The address of the page that explains the code. */
  readonly type: string;
  /** A summary of the code, for people. */
  readonly title: string;
  /** The HTTP status. */
  readonly status: Integer;
  /** The cause in this request, for people. Its wording can change. */
  readonly detail: string;
  /** The path of the request. */
  readonly instance: string;
  /** The stable name of the error, for applications to check. */
  readonly code: ProblemCode;
  readonly outcome: RequestOutcome;
  /** True if the same request may succeed later. */
  readonly retryable: boolean;
}
