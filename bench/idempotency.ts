/**
 * Measures a replica with many idempotency keys, on SQLite in a file: `npm run bench -- idempotency [RECORDS]` (default
 * 1,000,000). Adds records with UUIDs directly to their table. At a hundredth, a tenth and all of the records, the state machine
 * applies entries of 64 puts with idempotency keys, and starts cold. Then all records expire. Times are CPU times.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Command } from "../src/kv/command.ts";
import { idempotencyTtlMs } from "../src/kv/dedup/idempotency.ts";
import { MemoryDatabase } from "../test/support/storage/sqlite.ts";
import { StoredMachine } from "../test/support/storage/stored-machine.ts";
import { median } from "./median.ts";

const records = Number(process.argv[2] ?? 1_000_000);
const writesPerEntry = 64;
const measuredEntries = 60;
const recordLimits = { count: 6_000_000, bytes: 4_000_000_000, responseBytes: 0 };
const folder = mkdtempSync(join(tmpdir(), "quorumkv-idempotency-"));
const rows = { read: 0, written: 0 };

function open(): StoredMachine {
  const sql = new MemoryDatabase(join(folder, "replica"));
  // As in a Durable Object, a commit does not wait for the disk.
  sql.exec("PRAGMA journal_mode = WAL");
  sql.exec("PRAGMA synchronous = OFF");
  const { exec } = sql;
  const counted: typeof exec = (query, ...bindings) => {
    const cursor = exec<never>(query, ...bindings);
    rows.read += cursor.rowsRead;
    rows.written += cursor.rowsWritten;
    return cursor;
  };
  return new StoredMachine(Object.assign(sql, { exec: counted }));
}

let lastName = "";

function write(replica: StoredMachine): void {
  const { sequence: floor, appliedIndex } = replica.applier.machine.state;
  const puts = Array.from({ length: writesPerEntry }, (_, i): Command => {
    lastName = crypto.randomUUID();
    const idempotency = { name: lastName, fingerprint: "f".repeat(24) };
    const put = { key: `k${(floor + i) % 1000}`, value: new Uint8Array(100), contentType: null };
    return { type: "put", requestId: `r${floor + i}`, floor, idempotency, recordLimits, ...put };
  });
  replica.sql.begin();
  replica.apply([{ type: "tick", nowMs: 1_800_000_000_000 + appliedIndex }, ...puts]);
  replica.sql.commit();
}

/** Adds copies of the newest record, in batches between which the storage flushes and compacts as usual. */
function fill({ sql, storage: { state } }: StoredMachine, count: number): void {
  const table = state.idempotencyRecords;
  const template = table.find(lastName)!;
  let { ordinal, bytesBefore } = table.newest()!;
  while (ordinal < count) {
    sql.begin();
    for (let i = 0; i < 1000; i++) {
      [ordinal, bytesBefore] = [ordinal + 1, bytesBefore + template.bytes];
      table.add({ ...template, name: crypto.randomUUID(), ordinal, bytesBefore });
    }
    state.onLogRow(1000 * 200);
    table.onTime(0, 0);
    sql.commit();
  }
}

function measure(work: () => void): { readonly ms: number } & typeof rows {
  const [{ read, written }, begin] = [rows, process.threadCpuUsage()];
  work();
  const { user, system } = process.threadCpuUsage(begin);
  return { ms: (user + system) / 1000, read: rows.read - read, written: rows.written - written };
}

function report(replica: StoredMachine): void {
  const { ordinal } = replica.storage.state.idempotencyRecords.newest()!;
  const entries = Array.from({ length: measuredEntries }, () => measure(() => write(replica)));
  const perWrite = (name: "ms" | "read" | "written"): string =>
    (entries.reduce((sum, each) => sum + each[name], 0) / measuredEntries / writesPerEntry).toFixed(
      3,
    );
  replica.settle();
  const starts = Array.from({ length: 5 }, () =>
    measure(() => open().applier.machine.findRecord(crypto.randomUUID())),
  );
  gc!();
  gc!();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  console.log(
    `${ordinal} records, ${(replica.storage.usedBytes / 1e6).toFixed(0)} MB stored, ` +
      `${((heapUsed + arrayBuffers) / 1e6).toFixed(0)} MB of memory; ` +
      `a write: ${perWrite("ms")} ms, ${perWrite("read")} rows read, ${perWrite("written")} written; ` +
      `a cold start and a lookup: ${median(starts.map(({ ms }) => ms)).toFixed(1)} ms, ` +
      `${median(starts.map(({ read }) => read))} rows read`,
  );
}

function expire(replica: StoredMachine): void {
  const { state } = replica.storage;
  replica.apply([{ type: "tick", nowMs: replica.applier.machine.state.nowMs + idempotencyTtlMs }]);
  const slices = [];
  while (state.idempotencyRecords.newest() !== null) slices.push(measure(() => state.compactAll()));
  state.compactAll();
  while (state.isCompactingAll) slices.push(measure(() => state.compactSome()));
  console.log(
    `their erasure: ${slices.length} slices of up to ${Math.max(...slices.map(({ ms }) => ms)).toFixed(0)} ms, ` +
      `${slices.reduce((sum, { written }) => sum + written, 0)} rows written, ` +
      `${(replica.storage.usedBytes / 1e6).toFixed(0)} MB left`,
  );
}

try {
  const replica = open();
  for (const count of [records / 100, records / 10, records]) {
    // The first entries also warm up the compiler.
    for (let i = 0; i < 20; i++) write(replica);
    fill(replica, count);
    report(replica);
  }
  expire(replica);
} finally {
  rmSync(folder, { recursive: true });
}
