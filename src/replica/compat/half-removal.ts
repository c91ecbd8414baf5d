import { logError } from "../../protocol/error-log.ts";
import { deleteStateMeta } from "../object/meta.ts";
import type { SqlDatabase } from "../ports.ts";
import { dropLeftTables } from "../storage/tables/schema.ts";

const dataTables = ["log", "blocks", "long_values", "parts", "machine"];

/** Deletes the data that a removed replica still has, because a statement has failed while it left under a release up to 0.11. */
export function finishRemoval(sql: SqlDatabase): void {
  const hasRows = (table: string): boolean =>
    sql.exec(`SELECT 1 FROM ${table} LIMIT 1`).toArray().length > 0;
  try {
    if (!dataTables.some(hasRows)) return;
    deleteStateMeta(sql);
    dropLeftTables(sql);
    // Last, because their rows tell the next instance to continue after a failure.
    for (const table of dataTables) sql.exec(`DELETE FROM ${table}`);
  } catch (error) {
    // An object that may not write, as at a limit of the account, must still refer to its group.
    logError("the deletion of a removed replica's data", error);
  }
}
