/** Tells the key of a lock from the other keys of its lease. */
import { tokenOfLease } from "../../kv/locks.ts";
import type { Row } from "../../kv/table.ts";
import { toLockName } from "../../protocol/lock-names.ts";

/** A restore or a rebuild gives the key another revision than the token. The name in the lease's id then still identifies it. */
export function isLockKey(key: string, { lease, createRevision }: Row): boolean {
  const token = lease === null ? null : tokenOfLease(lease);
  return token !== null && (token === createRevision || lease!.startsWith(`${toLockName(key)}.`));
}
