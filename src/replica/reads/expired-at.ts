import type { LeaseTable, Row } from "../../kv/table.ts";

/** True for a row that a read leaves out. */
export type IsHidden = (row: Pick<Row, "expiresMs" | "lease">) => boolean;

/**
 * Selects the rows that had expired at the time of a read. Values expire lazily, so the revision of that time can still have
 * them. Leases have no history: once a lease is deleted, only the deletion of its keys shows when it has ended.
 *
 * @param atMs undefined for a read that names no time, and so hides nothing.
 * @param nowMs the group's time. A lease that was alive then may still be renewed.
 */
export function expiredAt(
  atMs: number | undefined,
  leases: Pick<LeaseTable, "get">,
  nowMs: number,
): IsHidden {
  if (atMs === undefined) return () => false;
  return ({ expiresMs, lease }) =>
    lease === null
      ? (expiresMs ?? Infinity) <= atMs
      : (leases.get(lease)?.expiresMs ?? Infinity) <= Math.min(atMs, nowMs);
}
