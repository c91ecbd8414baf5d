/** Lets a salvage (../storage/salvage.ts) read a damaged database with the code of a healthy replica. */
import { allKeys, type KeyRange } from "../../kv/key-range.ts";
import type { SqlDatabase } from "../ports.ts";
import { isDamage } from "./damage.ts";

/** The keys that damage may affect. With a `tree`, the range names keys of clients only if that tree holds their rows. */
export type Unreadable = KeyRange & { readonly tree?: number };

/** A database whose readers report damage and go on. */
export interface SkippingSql extends SqlDatabase {
  readonly skip: (unreadable: Unreadable) => void;
}

export const isSkipping = (sql: SqlDatabase): sql is SkippingSql => "skip" in sql;

/** Returns the result of a read. If the read meets damage in a salvage, returns null instead of throwing. */
export function orSkip<T>(
  sql: SqlDatabase,
  read: () => T,
  affected = (): Unreadable | null => allKeys,
): T | null {
  try {
    return read();
  } catch (error) {
    if (!isSkipping(sql) || !isDamage(error)) throw error;
    const unreadable = affected();
    if (unreadable !== null) sql.skip(unreadable);
    return null;
  }
}
