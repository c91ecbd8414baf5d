/** The error codes of the store and the client. */

/** The codes of the HTTP API. test/fixtures/client-types.ts compares them with those of the store. */
export type StoreCode =
  | "backup_damaged"
  | "backup_locked"
  | "backup_not_found"
  | "bad_body"
  | "bad_bookmark"
  | "bad_condition"
  | "bad_content_type"
  | "bad_cursor"
  | "bad_idempotency_key"
  | "bad_key"
  | "bad_metadata"
  | "bad_namespace"
  | "bad_parameter"
  | "bad_time_floor"
  | "body_too_large"
  | "compacted"
  | "forbidden"
  | "future_revision"
  | "idempotency_key_reused"
  | "internal_error"
  | "key_not_found"
  | "key_too_long"
  | "lease_not_found"
  | "lock_held"
  | "membership_conflict"
  | "method_not_allowed"
  | "misconfigured"
  | "namespace_not_found"
  | "no_leader"
  | "not_a_lock"
  | "not_a_number"
  | "not_ready"
  | "origin_not_allowed"
  | "out_of_bounds"
  | "out_of_range"
  | "outcome_unknown"
  | "overloaded"
  | "precondition_failed"
  | "rate_limited"
  | "replica_not_found"
  | "restore_in_progress"
  | "response_discarded"
  | "response_too_large"
  | "append_out_of_order"
  | "restore_lost"
  | "result_forgotten"
  | "retry_after_restore"
  | "retry_with_other_permissions"
  | "revisions_exhausted"
  | "route_not_found"
  | "storage_full"
  | "too_many_keys"
  | "too_many_leases"
  | "too_many_uploads"
  | "unauthorized"
  | "unavailable"
  | "unsupported_condition"
  | "unsupported_header"
  | "upload_lost"
  | "value_too_large"
  | "wrong_piece";

/** The codes that only the client and its adapters report. */
type ClientCode =
  | "bad_binding"
  | "bad_response"
  | "bad_url"
  | "bad_value"
  | "connection_failed"
  | "timeout";

/** The codes of collections, queues and `transact`. */
type StructureCode =
  | "bad_receipt"
  | "index_incomplete"
  | "invalid_record"
  | "invalid_value"
  | "job_timeout"
  | "not_unique"
  | "record_exists"
  | "too_many_index_entries"
  | "transaction_too_large";

/** Every error code that this version knows. A newer store can send others. No store sends the last one, but applications name it. */
export type ErrorCode = StoreCode | ClientCode | StructureCode | "idempotency_key_in_flight";

/** Any text. Unlike `string`, this type lets editors suggest the known codes. */
export type AnyCode = ErrorCode | (string & {});
