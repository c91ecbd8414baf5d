import type { ReadData } from "../protocol/client.ts";
import { Problem } from "../base/problem.ts";

/**
 * Returns the revision that a replica has found for the parameter `at`.
 *
 * @throws Problem if it has found none.
 */
export function revisionAtTime({
  from,
  fromMs,
  revisionAt,
}: ReadData & { readonly type: "retention" }): number {
  if (typeof revisionAt === "number") return revisionAt;
  // A replica up to release 0.3 ignores the time. Its history may well reach back that far.
  if (from !== null && revisionAt === undefined)
    throw new Problem("unavailable", "the deployment is not complete: try again when it is");
  const beginning =
    typeof fromMs === "number" ? `it begins at ${new Date(fromMs).toISOString()}, and ` : "";
  const detail =
    from === null
      ? "this namespace keeps no history, so only the current state can be read; PUT …/history?keep=24h turns history on for later writes"
      : `the history does not reach back to this time; ${beginning}the oldest revision that can be read is ${from}`;
  throw new Problem("compacted", detail, { extra: { compact_revision: from } });
}
