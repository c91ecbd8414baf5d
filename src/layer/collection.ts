/** `quorumkv/collection`: validated records, with indexes that change in the same transaction. */
import type { QuorumKV } from "../client/index.ts";
import type { Tx } from "./attempt.ts";
import { type CollectionOptions, Layout } from "./collection/layout.ts";
import { Collection } from "./collection/records.ts";
import { checkName } from "./keys.ts";
import type { Schema } from "./schema.ts";

export type { Tx } from "./attempt.ts";
export type { CollectionOptions } from "./collection/layout.ts";
export type { Collection, Item, Page, Query } from "./collection/records.ts";
export type { RewriteOptions, RewriteResult } from "./collection/rewrite.ts";
export type { Schema } from "./schema.ts";
export { transact } from "./transact.ts";

/** The store cannot make a range of keys a condition, so a transaction has no lists. */
type InTransaction = "get" | "find" | "put" | "update" | "delete";

/** Binds a collection to a client or a transaction. */
export interface CollectionDefinition<Input, Value, Unique extends string, Index extends string> {
  (kv: QuorumKV): Collection<Input, Value, Unique, Index>;
  (tx: Tx | QuorumKV): Pick<Collection<Input, Value, Unique, Index>, InTransaction>;
}

/**
 * Defines a collection, whose keys begin with its name.
 *
 * @experimental The methods may change in a later release. That release still reads the stored keys.
 */
export function collection<
  Input,
  Value,
  Unique extends string = never,
  Index extends string = never,
>(
  name: string,
  schema: Schema<Input, Value>,
  options: CollectionOptions<Value, Unique, Index> = {},
): CollectionDefinition<Input, Value, Unique, Index> {
  checkName(name);
  const layout = new Layout(name, schema, options);
  return (store: QuorumKV | Tx) => new Collection(store, layout);
}
