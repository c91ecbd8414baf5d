/**
 * The _meta rows_: small values in the table `meta`, each stored as JSON under a name. Earlier and later
 * releases read the same rows, so a name never changes, even if the code now uses another word. The rows in
 * `stateMeta` are deleted together by `deleteStateMeta`; the others describe the replica itself, and stay.
 */
import type { SqlDatabase } from "../ports.ts";
import { fromStoredJson } from "./damage.ts";
import { orSkip } from "./skipping.ts";

/** The meta rows about the log and the state. */
const stateMeta = [
  /** The progress and result of consistency checks. */
  "audit",
  /** The last index of the log when the group became quiescent. */
  "asleep",
  /** The quiescence record of a leader: see QuiescenceRecord. */
  "rest",
  /** The replicas that the slow alarm calls. */
  "absent",
  /** The time from which a replica that reaches no peer stops campaigning. */
  "lost_contact",
  /** The members when this replica last led. */
  "seen_members",
  /** The voters that this replica last sent to entry replicas and signposts. */
  "referred",
  /** The manifest: where the parts of the state are stored. */
  "places",
  /** The rows of long values that are free. */
  "free_values",
  /** The garbage of each tree, and the pending compactions. */
  "compaction",
  /** The time and the progress of the erasure of deleted data. */
  "erasure",
  /** The revision at which the namespace was last deleted. */
  "deleted_at",
  /** The last restores that have replaced all keys: see PastRestore. */
  "past_restores",
  /** The restore in progress, in the tables of an earlier release. */
  "restore",
  /** The time of the last probe that has asked for a write. Nothing reads it. */
  "probed",
  /** The progress of converting the tables of an earlier release. */
  "converted",
  "converted_indexes",
  "converted_staged",
  "converted_staged_indexes",
] as const;

export type MetaName =
  | (typeof stateMeta)[number]
  | "schema_version"
  /** The replica and the initial members of its group. */
  | "group"
  /** The storage id that the replica has drawn before it belonged to a group. */
  | "reserved"
  /** Set if a group may exist that has never had this replica. */
  | "fenced"
  /** The voters of a group to which the object has never belonged. */
  | "referral"
  /** The highest id that a lost group of this name may have used. */
  | "last_used_id"
  /** The first storage id that the replica has learnt of each peer. */
  | "storages"
  /** A second copy of the last configuration, if the group was ever rebuilt. */
  | "rebuilt"
  /** The last series of replacements of damaged members. */
  | "replacements"
  /** The version that each peer has shown: see compat/peer-versions.ts. */
  | "versions"
  /** The notice of the removal of the replica, or a referral in that form. */
  | "left"
  /** The damage that the replica has found in its storage. */
  | "damaged"
  /** The time at which the alarms of the replica were last throttled. */
  | "held_back"
  /** The requests of the last days by the region of the client. */
  | "clients";

export function readMeta<Value>(sql: SqlDatabase, name: MetaName): Value | null {
  const [row] = sql
    .exec<{ value: string }>("SELECT value FROM meta WHERE name = ?", name)
    .toArray();
  if (row === undefined) return null;
  // No key depends on a meta row, apart from the manifest.
  return orSkip(
    sql,
    () => fromStoredJson<Value>(row.value),
    () => null,
  );
}

/** Stores a meta row. Writes nothing if it has this value already. */
export function writeMeta(sql: SqlDatabase, name: MetaName, value: unknown): void {
  sql.exec(
    `INSERT INTO meta VALUES (?1, ?2)
     ON CONFLICT (name) DO UPDATE SET value = ?2 WHERE value <> ?2`,
    name,
    JSON.stringify(value),
  );
}

export function deleteMeta(sql: SqlDatabase, name: MetaName): void {
  sql.exec("DELETE FROM meta WHERE name = ?", name);
}

export function deleteStateMeta(sql: SqlDatabase): void {
  for (const name of stateMeta) deleteMeta(sql, name);
}
