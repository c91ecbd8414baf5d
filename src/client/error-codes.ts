/** The error codes of the store and the client. */
import type { ProblemCode } from "../protocol/problem.ts";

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
export type ErrorCode = ProblemCode | ClientCode | StructureCode | "idempotency_key_in_flight";

/** Any text. Unlike `string`, this type lets editors suggest the known codes. */
export type AnyCode = ErrorCode | (string & {});
