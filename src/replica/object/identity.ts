import { fileRevisionLimit } from "../../kv/epochs.ts";
import type { Referral } from "../../protocol/management.ts";
import type { StorageId } from "../../protocol/peer.ts";
import { isReplicaId } from "../../protocol/replica-call.ts";
import type { LogPosition } from "../../protocol/salvage.ts";
import { initialConfiguration, membersOf, rebuildTermIncrement } from "../../raft/membership.ts";
import type { Configuration, Member, QuiescenceRecord } from "../../raft/types.ts";
import type { SqlDatabase } from "../ports.ts";
import { readMeta, writeMeta } from "./meta.ts";
import { ifIntact } from "./quarantine.ts";

/** The group that an object belongs to, and its id there. Written once and never changed. */
export interface ReplicaIdentity {
  readonly namespace: string;
  readonly id: string;
  /** The initial members, with which the group was bootstrapped. */
  readonly members: readonly Member[];
  /**
   * When the replica joined, as Unix time in ms. Absent for initial members, and if it joined with release
   * 0.2.
   */
  readonly joinedMs?: number;
  /** The storage id of the replica. Absent if it joined with release 0.2 or an earlier one. */
  readonly storage?: StorageId;
}

/**
 * The replica that serves a namespace without a group. Without a bootstrap record, it alone may create one: two
 * replicas with different settings, before and after a deploy, could otherwise create two groups.
 */
export const bootstrapReplicaId = "1";

/**
 * Parses a name in the form `namespace/id`.
 *
 * @throws on any other name, which this project never assigns, and without a name.
 */
export function parseDurableObjectName(name: string | undefined): {
  namespace: string;
  id: string;
} {
  if (name === undefined) {
    throw new Error(
      "the runtime gives objects no names: update wrangler (docs/guides/add-to-a-worker.md)",
    );
  }
  const [namespace, id, ...rest] = name.split("/");
  if (!namespace || !id || rest.length > 0) {
    throw new Error(`object name "${name}" is not of the form namespace/id`);
  }
  return { namespace, id };
}

/** Compares the initial members of two groups with the same namespace. */
export const isSameGroup = (a: readonly Member[], b: readonly Member[]): boolean =>
  a.map(({ id }) => id).join() === b.map(({ id }) => id).join();

/** Returns null when the object has never belonged to a group. */
export const loadIdentity = (sql: SqlDatabase): ReplicaIdentity | null => readMeta(sql, "group");

/** Reads the newest configuration without opening the log, which may be damaged. Returns null if its row is damaged too. */
export function salvageConfiguration(sql: SqlDatabase): Configuration | null {
  const query = "SELECT configuration FROM membership ORDER BY log_index DESC LIMIT 1";
  const [row] = sql.exec<{ configuration: string }>(query).toArray();
  try {
    const stored = JSON.parse(row!.configuration) as Configuration;
    return membersOf(stored).every(({ id }) => isReplicaId(id)) ? stored : null;
  } catch {
    // The row is missing, or is no configuration.
    return null;
  }
}

/**
 * Returns the newest configuration that the meta rows show. In the first epoch, and after a rebuild by release 0.7, only a referral shows changes.
 * Returns null unless the term rules out a later rebuild.
 */
export function configurationInMeta(sql: SqlDatabase): Configuration | null {
  const identity = loadIdentity(sql);
  if (identity === null) return null;
  const rebuilt = readMeta<Configuration>(sql, "rebuilt");
  const sent = readMeta<{ referral: Referral }>(sql, "referred")?.referral;
  const newest =
    sent && sent.epoch > (rebuilt?.epoch ?? 0)
      ? { ...sent, outgoing: [], learners: [] }
      : (rebuilt ?? initialConfiguration(identity.members));
  const [row] = sql.exec<{ term: number }>("SELECT term FROM raft").toArray();
  return row !== undefined && row.term < newest.epoch * rebuildTermIncrement ? newest : null;
}

/** Reads the term and the end of the log without opening the log. Unreadable numbers get the values of the epoch's start. */
export function salvagePosition(
  sql: SqlDatabase,
  configuration: Configuration | null,
): LogPosition {
  const firstOf = (query: string): Partial<Record<string, number>> =>
    ifIntact(() => sql.exec<Record<string, number>>(query).toArray()[0]) ?? {};
  const raft = firstOf("SELECT * FROM raft");
  const last = firstOf("SELECT last_term, last_index FROM log ORDER BY first_index DESC LIMIT 1");
  const lastLogTerm = Math.max(last["last_term"] ?? 0, raft["base_term"] ?? 0);
  const lastLogIndex = Math.max(last["last_index"] ?? 0, raft["base_index"] ?? 0);
  const firstTerm = ((configuration?.epoch ?? 1) - 1) * rebuildTermIncrement;
  const term = Math.max(raft["term"] ?? 0, lastLogTerm, firstTerm);
  const epoch = configuration?.epoch ?? 1 + Math.floor(term / rebuildTermIncrement);
  const outgoing = configuration?.outgoing.map(({ id }) => id) ?? [];
  // A damaged number must not use up the revisions.
  const { revision = 0 } = firstOf(
    `SELECT CAST(revision AS INTEGER) AS revision FROM machine WHERE revision BETWEEN 0 AND ${fileRevisionLimit} ORDER BY applied_index DESC LIMIT 1`,
  );
  const position = { epoch, term, lastLogTerm, lastLogIndex, revision, outgoing };
  const hasLog = "last" in firstOf("SELECT max(first_index) AS last FROM log");
  return hasLog && lastLogIndex >= lastKnownIndex(sql) ? position : { ...position, isLogCut: true };
}

/** The last entry that the log has had according to the checkpoint and the rows of a sleeping replica. */
export function lastKnownIndex(sql: SqlDatabase): number {
  const query = "SELECT max(applied_index) AS applied FROM machine";
  return Math.max(
    ifIntact(() => sql.exec<{ applied: number | null }>(query).one().applied) ?? 0,
    ifIntact(() => readMeta<number>(sql, "asleep")) ?? 0,
    ifIntact(() => readMeta<Partial<QuiescenceRecord>>(sql, "rest"))?.last?.index ?? 0,
  );
}

/** Stores the identity, and the initial members as the first configuration of the log. */
export function saveIdentity(sql: SqlDatabase, group: ReplicaIdentity): void {
  writeMeta(sql, "group", group);
  const configuration = JSON.stringify(initialConfiguration(group.members));
  sql.exec("INSERT INTO membership VALUES (0, ?)", configuration);
}
