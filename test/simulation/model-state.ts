import type { VersionedValue } from "../../src/kv/result.ts";
import type { Lease, Row } from "../../src/kv/table.ts";
import { sortKeys } from "./key-order.ts";

/** The state of a store in the model. */
export interface ModelState {
  readonly rows: ReadonlyMap<string, Row>;
  readonly leases: ReadonlyMap<string, Lease>;
}

/** A row as results return it. */
export const toModelValue = ({ value, ...rest }: Row): VersionedValue => ({
  ...rest,
  size: rest.large?.size ?? value.byteLength,
  value: rest.large === null ? value : null,
});

export const keysOfLease = (rows: ModelState["rows"], lease: string): string[] =>
  sortKeys(rows.keys()).filter((key) => rows.get(key)!.lease === lease);
