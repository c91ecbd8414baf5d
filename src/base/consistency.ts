import { firstRevisionAfterRestore, firstRevisionOfEpoch } from "../kv/epochs.ts";
import type { ConsistencyLevel, ServedBy } from "../protocol/client.ts";
import { Problem } from "./problem.ts";

/** The requested consistency level of a read. */
export type Consistency =
  | { readonly type: "linearizable" }
  /** No older than the state of the bookmark. */
  | { readonly type: "session"; readonly bookmark: Bookmark }
  | {
      readonly type: "bounded";
      readonly maxStalenessMs: number;
      /** The bound during an outage. It is infinite if any age is acceptable. */
      readonly staleIfErrorMs?: number;
    }
  | { readonly type: "any" };

export const linearizable: Consistency = { type: "linearizable" };

/**
 * Converts a level for the request to a replica.
 *
 * @param maxWaitMs how long a follower waits for the revision of a bookmark before it asks the
 * leader.
 */
export function levelOf(consistency: Consistency, maxWaitMs: number): ConsistencyLevel {
  if (consistency.type === "bounded")
    return { type: "bounded", maxStalenessMs: consistency.maxStalenessMs };
  if (consistency.type !== "session") return consistency;
  return { type: "session", ...consistency.bookmark, maxWaitMs };
}

/** Rejects a write with a level other than linearizable. */
export function checkWriteConsistency({ type }: Consistency): void {
  if (type === "linearizable") return;
  const detail = `a write is linearizable; consistency=${type} applies only to reads`;
  throw new Problem("bad_parameter", detail);
}

/** A state of a namespace: all writes up to a revision, in an epoch. */
export interface Bookmark {
  readonly epoch: number;
  readonly revision: number;
}

/**
 * True if a state includes the state of a bookmark. After a restore or a deletion of the namespace,
 * no state includes a bookmark from before it.
 *
 * @param deletedAt the revision of the last deletion.
 */
export function isBookmarkReached(
  wanted: Bookmark,
  { epoch, revision, deletedAt = 0 }: Bookmark & Pick<ServedBy, "deletedAt">,
): boolean {
  if (wanted.revision < deletedAt) return false;
  // Until the first write of an epoch, the revisions are those of the previous epoch. The jump at
  // that write is not a restore, hence the maximum.
  const restored = firstRevisionAfterRestore(
    Math.max(wanted.revision, firstRevisionOfEpoch(wanted.epoch)),
    true,
  );
  return epoch === wanted.epoch && revision >= wanted.revision && revision < restored;
}
