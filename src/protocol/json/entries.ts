/**
 * The values of keys and the results of transactions in JSON responses. The published types of the client refer to
 * these, so this file imports no type of the server.
 */
import type { Integer, JsonValue, UnixTime } from "./value.ts";

export interface StoredValue extends JsonValue {
  revision: Integer;
  create_revision: Integer;
  version: Integer;
  size: Integer;
  content_type: string | null;
  /** Any JSON; null if the value has no metadata. */
  metadata: unknown;
  expires: UnixTime | null;
  lease: string | null;
}

export interface GetResult extends Partial<StoredValue> {
  found: boolean;
  /** Present if the key has a value that the response leaves out. */
  omitted?: true;
}

export interface ReadKey extends GetResult {
  name: string;
}

export type ExecutedOperation =
  | ({ op: "get"; key: string } & GetResult)
  | { op: "put"; key: string; created: boolean }
  | { op: "append"; key: string }
  | { op: "delete"; key: string; deleted: Integer }
  | { op: "delete_prefix"; prefix: string; deleted: Integer }
  | { op: "increment"; key: string; value: Integer }
  | { op: "touch"; key: string; found: boolean };

/** @internal The OpenAPI document describes this body in place, without a name. */
export interface ExecutedTransaction {
  succeeded: boolean;
  revision: Integer;
  results: readonly ExecutedOperation[];
}
