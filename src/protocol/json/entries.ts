/**
 * The values of keys and the results of transactions in JSON responses. The published types of the client refer to
 * these, so this file imports no type of the server.
 */
import type { Integer, JsonValue, UnixTime } from "./value.ts";

export interface StoredValue extends JsonValue {
  /** The revision of the last write of the key. */
  revision: Integer;
  /** The revision that created the key. For a lock, it is the fencing token. */
  create_revision: Integer;
  /** The number of writes since the key was created. */
  version: Integer;
  /** The size of the value in bytes. */
  size: Integer;
  content_type: string | null;
  /** Any JSON; null if the value has no metadata. */
  metadata: unknown;
  /** Unix time in seconds at which the value expires; null if it does not. */
  expires: UnixTime | null;
  /** The id of the lease that the value is attached to; null without one. */
  lease: string | null;
}

export interface GetResult extends Partial<StoredValue> {
  /** True if the key has a value. */
  found: boolean;
  /** Present if the key has a value that the response leaves out. */
  omitted?: true;
}

export interface ReadKey extends GetResult {
  name: string;
}

export type ExecutedOperation =
  | ({ op: "get"; key: string } & GetResult)
  | {
      op: "put";
      key: string;
      /** True if the key had no value before. */
      created: boolean;
    }
  | { op: "append"; key: string }
  | { op: "delete"; key: string; deleted: Integer }
  | { op: "delete_prefix"; prefix: string; deleted: Integer }
  | { op: "increment"; key: string; value: Integer }
  | { op: "touch"; key: string; found: boolean };

/** @internal The OpenAPI document describes this body in place, without a name. */
export interface ExecutedTransaction {
  /** True if all conditions held and `then` ran; false if `else` ran. */
  succeeded: boolean;
  revision: Integer;
  /** One result for each operation that ran, in their order. */
  results: readonly ExecutedOperation[];
}
