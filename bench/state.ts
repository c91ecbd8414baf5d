/**
 * Measures the storage code with a large state, on SQLite in a file: `npm run bench -- state KEYS VALUE_BYTES`
 * (default 500,000 of 1,950 bytes, in their order). Then writes batches of 64 small values to random keys, and prints how
 * long a row of the log blocks the object; and the time from the opening of the storage to the first read, beside that of
 * an empty one.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { GCProfiler } from "node:v8";
import { initialMachineState } from "../src/kv/state-machine.ts";
import { asIndex, asTerm } from "../src/raft/types.ts";
import { DurableStorage } from "../src/replica/storage/storage.ts";
import { nothing } from "../test/support/raft/persist.ts";
import { bare } from "../test/support/kv/row-defaults.ts";
import { MemoryDatabase } from "../test/support/storage/sqlite.ts";
import { median } from "./median.ts";

const [keys = 500_000, valueBytes = 1950] = process.argv.slice(2).map(Number);
/** The batches of small values. */
const measuredBatches = 3000;
const folder = mkdtempSync(join(tmpdir(), "quorumkv-state-"));
const files = { empty: join(folder, "empty"), full: join(folder, "full") };

/** As in a Durable Object, a commit does not wait for the disk. */
function database(file: string): MemoryDatabase {
  const sql = new MemoryDatabase(file);
  sql.exec("PRAGMA journal_mode = WAL");
  sql.exec("PRAGMA synchronous = OFF");
  return sql;
}

const open = (sql: MemoryDatabase): DurableStorage =>
  new DurableStorage({ sql, sync: () => Promise.resolve() });

const keyOf = (i: number): string => `user/${(i % keys).toString().padStart(9, "0")}`;

interface Batches {
  readonly from: number;
  readonly to: number;
  readonly keysInEach: number;
  readonly bytes: number;
  /** The distance from one key to the next. */
  readonly stride: number;
}

/** The time of one row of the log, and the part of it in pauses of the garbage collector. */
interface RowTime {
  readonly ms: number;
  readonly pauseMs: number;
}

function measure(work: () => void): RowTime {
  const profiler = new GCProfiler();
  profiler.start();
  const beginMs = performance.now();
  work();
  const ms = performance.now() - beginMs;
  return {
    ms,
    pauseMs: profiler.stop().statistics.reduce((sum, { cost }) => sum + cost / 1000, 0),
  };
}

/** Returns the time of each row of the log. */
function write(
  sql: MemoryDatabase,
  { from, to, keysInEach, bytes, stride }: Batches,
): Record<"checkpoint" | "other", RowTime[]> {
  const storage = open(sql);
  const times = { checkpoint: [] as RowTime[], other: [] as RowTime[] };
  const data = new Uint8Array(keysInEach * (bytes + 40));
  for (let index = from; index < to; index++) {
    for (let i = 0; i < keysInEach; i++) {
      const revisions = { createRevision: index, modRevision: index, version: 1 };
      const value = new Uint8Array(bytes).fill(index);
      const key = keyOf((index * keysInEach + i) * stride);
      storage.state.table.put(key, { ...bare, ...revisions, value, contentType: null });
    }
    const state = { ...initialMachineState, appliedIndex: index, revision: index };
    const entry = { index: asIndex(index), term: asTerm(1), type: "command", data } as const;
    const time = measure(() => {
      sql.begin();
      storage.state.machine.save(state, [], []);
      storage.persist({ ...nothing, entries: [entry] });
    });
    times[storage.state.machine.hasChanges ? "other" : "checkpoint"].push(time);
    sql.commit();
    if (index % 1000 !== 0) continue;
    storage.state.settle();
    storage.persist({ ...nothing, compactTo: { index: asIndex(index), term: asTerm(1) } });
  }
  storage.state.settle();
  return times;
}

/** Returns the median time until a new instance has read a key, in ms. */
function timeToStart(file: string): number {
  return median(
    Array.from({ length: 201 }, (_, i) => {
      const sql = database(file);
      const beginMs = performance.now();
      open(sql).state.table.get(keyOf(i * 7919));
      return performance.now() - beginMs;
    }),
  );
}

function describe(times: readonly RowTime[]): string {
  const whole = percentiles(times.map(({ ms }) => ms));
  const own = percentiles(times.map(({ ms, pauseMs }) => ms - pauseMs));
  return `${whole}\n  without the garbage collector: ${own}`;
}

function percentiles(times: readonly number[]): string {
  const sorted = times.toSorted((a, b) => a - b);
  const at = (share: number): string => sorted[Math.floor(sorted.length * share)]!.toFixed(1);
  return `median ${at(0.5)} ms, 90 % ${at(0.9)}, 99 % ${at(0.99)}, longest ${at(1 - 1e-9)}`;
}

try {
  const sql = database(files.full);
  const entries = Math.ceil(keys / 128);
  write(sql, { from: 1, to: entries, keysInEach: 128, bytes: valueBytes, stride: 1 });
  const measured = { from: entries, to: entries + measuredBatches };
  const times = write(sql, { ...measured, keysInEach: 64, bytes: 100, stride: 7919 });
  console.log(`${keys} keys, ${(sql.databaseSize / 1e9).toFixed(2)} GB`);
  console.log(`a row of the log with a checkpoint: ${describe(times.checkpoint)}`);
  console.log(`others, which may move blocks: ${describe(times.other)}`);
  open(database(files.empty)).state.settle();
  const [empty, full] = [timeToStart(files.empty), timeToStart(files.full)];
  console.log(`from start to the first read: ${full.toFixed(2)} ms; empty: ${empty.toFixed(2)} ms`);
} finally {
  rmSync(folder, { recursive: true });
}
