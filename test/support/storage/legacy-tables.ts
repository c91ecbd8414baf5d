import type { MachineState } from "../../../src/kv/state-machine.ts";
import type { Row } from "../../../src/kv/table.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import type { Tampered } from "../replica/memory-storage.ts";
import { MemoryDatabase } from "./sqlite.ts";

const keyColumns = `key TEXT, value BLOB, content_type TEXT, create_revision INTEGER, mod_revision INTEGER,
  version INTEGER, metadata TEXT, expires_ms INTEGER, lease TEXT, large_upload TEXT, large_size INTEGER`;

const replacedColumns = "until_revision INTEGER, until_ms INTEGER, PRIMARY KEY (key, mod_revision)";

/** The tables of releases 0.1 and 0.2. */
const tables = [
  "meta (name TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID",
  "raft (id INTEGER PRIMARY KEY, term INTEGER, vote TEXT, base_term INTEGER, base_index INTEGER)",
  `log (first_index INTEGER PRIMARY KEY, last_index INTEGER, first_term INTEGER, last_term INTEGER,
     entries BLOB, bytes_before INTEGER DEFAULT 0, commit_index INTEGER DEFAULT 0)`,
  "membership (log_index INTEGER PRIMARY KEY, configuration TEXT)",
  `kv (${keyColumns}, PRIMARY KEY (key)) WITHOUT ROWID`,
  `kv_before (${keyColumns}, until_revision INTEGER, PRIMARY KEY (key, mod_revision)) WITHOUT ROWID`,
  `history (${keyColumns}, ${replacedColumns}) WITHOUT ROWID`,
  "leases (lease TEXT PRIMARY KEY, ttl_ms INTEGER, expires_ms INTEGER) WITHOUT ROWID",
  `uploads (upload TEXT PRIMARY KEY, state TEXT, parts INTEGER, bytes INTEGER, due_ms INTEGER)
     WITHOUT ROWID`,
  "parts (upload TEXT, part INTEGER, data BLOB, PRIMARY KEY (upload, part)) WITHOUT ROWID",
  `outcomes (ordinal INTEGER PRIMARY KEY, name TEXT, fingerprint TEXT, bytes_before INTEGER,
     bytes INTEGER, expires_ms INTEGER, result BLOB)`,
  `machine (applied_index INTEGER PRIMARY KEY, revision INTEGER, sequence INTEGER, hash TEXT,
     records BLOB, now_ms INTEGER DEFAULT 0, changes BLOB, retention TEXT)`,
];

const indexes = [
  "due_1 ON kv (expires_ms) WHERE expires_ms IS NOT NULL",
  "of_lease_1 ON kv (lease) WHERE lease IS NOT NULL",
  "replaced_1 ON history (until_revision)",
];

/** Returns a database as release 0.2 would have stored a state. */
export function legacyDatabase(
  { rows, history, leases, uploads, parts, outcomes, restore, staged }: Tampered,
  { appliedIndex, revision, sequence, hash, nowMs, retention, deletedAt }: MachineState,
): MemoryDatabase {
  const sql = new MemoryDatabase();
  const insert = (table: string, ...values: unknown[]): void =>
    void sql.exec(`INSERT INTO ${table} VALUES (${values.map(() => "?").join()})`, ...values);
  for (const table of tables) sql.exec(`CREATE TABLE ${table}`);
  for (const index of indexes) sql.exec(`CREATE INDEX ${index}`);
  insert("meta", "schema_version", "6");
  insert("raft", 1, 1, null, 1, appliedIndex);
  for (const [key, row] of rows) insert("kv", ...columnsOf(key, row));
  for (const { key, row, untilRevision, untilMs } of history)
    insert("history", ...columnsOf(key, row), untilRevision, untilMs);
  for (const [id, { ttlMs, expiresMs }] of leases) insert("leases", id, ttlMs, expiresMs);
  for (const [id, upload] of uploads)
    insert("uploads", id, upload.state, upload.parts, upload.bytes, upload.dueMs);
  for (const { upload, part, data } of parts.values()) insert("parts", upload, part, data);
  for (const { ordinal, name, fingerprint, bytesBefore, bytes, expiresMs, result } of outcomes) {
    const counters = [bytesBefore, bytes, expiresMs];
    insert("outcomes", ordinal, name, fingerprint, ...counters, toBytes(result));
  }
  if (restore !== null) insert("meta", "restore", JSON.stringify(restore));
  if (restore?.type === "staging") {
    sql.exec(`CREATE TABLE kv_staged (${keyColumns}, PRIMARY KEY (key)) WITHOUT ROWID`);
    for (const [key, row] of staged) insert("kv_staged", ...columnsOf(key, row));
  }
  if (deletedAt !== undefined) insert("meta", "deleted_at", String(deletedAt));
  const kept = retention === null ? null : JSON.stringify(retention);
  const [records, changes] = [toBytes([]), toBytes([])];
  insert("machine", appliedIndex, revision, sequence, hash, records, nowMs, changes, kept);
  return sql;
}

const columnsOf = (key: string, row: Row): unknown[] => [
  key,
  row.value,
  row.contentType,
  row.createRevision,
  row.modRevision,
  row.version,
  row.metadata,
  row.expiresMs,
  row.lease,
  row.large?.upload ?? null,
  row.large?.size ?? null,
];
