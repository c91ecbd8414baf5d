/** The highest id whose object a lost group or a failed creation of this name may have placed (docs/internals/edge-rules.md, B7). */
import type { SqlDatabase } from "../ports.ts";
import { readMeta, writeMeta } from "./meta.ts";

export const loadLastUsedId = (sql: SqlDatabase): number | null => readMeta(sql, "last_used_id");

export function raiseLastUsedId(sql: SqlDatabase, id: number): void {
  if (id > (loadLastUsedId(sql) ?? 0)) writeMeta(sql, "last_used_id", id);
}
