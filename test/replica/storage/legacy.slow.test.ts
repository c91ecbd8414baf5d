/** States of earlier releases, whose rows are converted while the replica works. */
import { expect, test } from "vitest";
import { allKeys } from "../../../src/kv/key-range.ts";
import { initialMachineState } from "../../../src/kv/state-machine.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm } from "../../../src/raft/types.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { legacyDatabase } from "../../support/storage/legacy-tables.ts";
import { MemoryDisk } from "../../support/replica/memory-storage.ts";
import { nothing } from "../../support/raft/persist.ts";
import { bare } from "../../support/kv/row-defaults.ts";
import { id, install, readAll, state } from "./contract/snapshot-transfer.ts";
import type { MemoryDatabase } from "../../support/storage/sqlite.ts";

const keys = Array.from({ length: 300 }, (_, i) => `key ${String(i).padStart(3, "0")}`);

const row = {
  ...bare,
  value: new Uint8Array(1000),
  contentType: null,
  createRevision: 1,
  modRevision: 1,
  version: 1,
};

/** Returns the tables of release 0.2 with these keys. */
function database(): MemoryDatabase {
  const storage = new MemoryDisk().open();
  for (const key of keys) {
    storage.state.table.put(key, row);
    storage.state.history.add({ key, row, untilRevision: 2, untilMs: 1 });
    storage.state.table.put(key, { ...row, modRevision: 2, expiresMs: 9 });
  }
  let legacy!: MemoryDatabase;
  const retention = { keepMs: 1000, since: 1, gone: 1 };
  const counters = { ...initialMachineState, appliedIndex: 9, revision: 2, retention };
  storage.tamper((tables) => (legacy = legacyDatabase(tables, counters)));
  return legacy;
}

const open = (sql: Pick<MemoryDatabase, "exec" | "databaseSize">): DurableStorage =>
  new DurableStorage({ sql, sync: () => Promise.resolve() });

/** Appends this many entries, each of which converts some rows. */
function append(storage: DurableStorage, count: number): void {
  for (let i = 1; i <= count; i++) {
    const index = asIndex(storage.log.last.index + 1);
    const entry = { type: "noop", term: asTerm(1), index, data: new Uint8Array(0) } as const;
    storage.persist({ ...nothing, entries: [entry] });
  }
}

const isPresent = (sql: MemoryDatabase, table: string): boolean =>
  sql.exec("SELECT 1 FROM sqlite_master WHERE name = ?", table).toArray().length > 0;

test("No step sorts a whole table", () => {
  const sql = database();
  const queries = new Set<string>();
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (/SELECT/.test(query) && /FROM (kv|history)/.test(query)) queries.add(query);
    return sql.exec(query, ...bindings);
  };
  const plans = (): unknown[] =>
    [...queries].flatMap((query) => sql.exec(`EXPLAIN QUERY PLAN ${query}`).toArray());
  const storage = open({ exec, databaseSize: 0 });
  storage.state.table.scan(allKeys, "ascending", 500);
  storage.state.table.scan(allKeys, "descending", 500);
  storage.state.table.listExpired(9, 500);
  storage.state.table.listKeysOfLease("a", 9);
  storage.state.history.listAfter(1, 500);
  append(storage, 1);
  expect(queries.size).toBeGreaterThan(5);
  expect(JSON.stringify(plans())).not.toContain("TEMP B-TREE");
  append(storage, 30);
  expect(isPresent(sql, "kv")).toBe(false);
});

test("A large state never needs twice its space", () => {
  const sql = database();
  const storage = open({ exec: sql.exec, databaseSize: 5_000_000_000 });
  const countOld = (): number => sql.exec("SELECT key FROM kv").toArray().length;
  append(storage, 1);
  expect(countOld()).toBeLessThan(300);
  const rows = storage.state.table.scan(allKeys, "ascending", 500).map(([key]) => key);
  expect(rows).toEqual(keys);
  append(storage, 30);
  expect(isPresent(sql, "kv")).toBe(false);
  expect(storage.state.table.scan(allKeys, "ascending", 500).map(([key]) => key)).toEqual(keys);
  expect(storage.state.history.atRevision(1).get("key 007")).toMatchObject(row);
});

test("A received snapshot gets nothing of the old tables", () => {
  const sql = database();
  const storage = open(sql);
  append(storage, 1);
  const other = new MemoryDisk().open();
  other.state.table.put("other", row);
  const snapshot = id(1, 20);
  install(storage, readAll(other.state.openExport(state(20))), snapshot);
  expect(open(sql).state.history.listAfter(0, 9)).toEqual([]);
  append(storage, 60);
  expect(isPresent(sql, "kv")).toBe(false);
  for (const each of [storage, open(sql)]) {
    expect(each.state.history.listAfter(0, 9)).toEqual([]);
    expect(each.state.table.scan(allKeys, "ascending", 9).map(([key]) => key)).toEqual(["other"]);
  }
});

test("A restore continues after the conversion and a restart", () => {
  const disk = new MemoryDisk().open();
  const progress = { lines: 0, digest: "" };
  const none = { imported: 0, leased: 0, expired: 0 };
  const restore = { type: "staging", name: "r", piece: 1, session: "s", progress } as const;
  disk.state.restores.begin({ ...restore, earlier: none, current: null, base: 1, dueMs: 1 });
  disk.state.restores.stageKeys([["a", row]]);
  let sql!: MemoryDatabase;
  disk.tamper((tables) => (sql = legacyDatabase(tables, state(9))));
  append(open(sql), 9);
  expect(isPresent(sql, "kv_staged")).toBe(false);
  const { restores, table } = open(sql).state;
  restores.stageKeys([["b", row]]);
  restores.install();
  expect(table.scan(allKeys, "ascending", 9).map(([key]) => key)).toEqual(["a", "b"]);
});

test("Keys of a restore that was given up do not return", () => {
  const disk = new MemoryDisk().open();
  const progress = { lines: 0, digest: "" };
  const none = { imported: 0, leased: 0, expired: 0 };
  const restore = { type: "staging", name: "r", piece: 1, session: "s", progress } as const;
  disk.state.restores.begin({ ...restore, earlier: none, current: null, base: 1, dueMs: 1 });
  disk.state.restores.stageKeys([["staged", row]]);
  let sql!: MemoryDatabase;
  disk.tamper((tables) => (sql = legacyDatabase(tables, state(9))));
  const storage = open(sql);
  storage.state.restores.delete();
  storage.state.machine.save(state(10), [], []);
  storage.state.settle();
  const restarted = open(sql);
  restarted.state.deleteAll();
  restarted.state.table.put("new", row);
  restarted.state.machine.save(state(11), [], []);
  restarted.state.settle();
  append(restarted, 9);
  expect(isPresent(sql, "kv_staged")).toBe(false);
  expect(
    open(sql)
      .state.table.scan(allKeys, "ascending", 9)
      .map(([key]) => key),
  ).toEqual(["new"]);
});

test("The old tables of a deleted state are dropped although no entry follows", () => {
  const sql = database();
  const storage = open(sql);
  storage.state.deleteAll();
  storage.state.machine.save({ ...state(10), revision: 3, deletedAt: 3 }, [], []);
  for (let i = 0; i < 9 && needsSettling(storage.state); i++) storage.state.settle();
  expect([needsSettling(storage.state), isPresent(sql, "kv"), isPresent(sql, "history")]).toEqual([
    false,
    false,
    false,
  ]);
});

test("A removed replica keeps nothing of the old tables", () => {
  const sql = database();
  const storage = open(sql);
  append(storage, 1);
  storage.clear();
  expect([isPresent(sql, "kv"), isPresent(sql, "history")]).toEqual([false, false]);
});

test("Nothing is left of a snapshot that an earlier release received in part, or of its views", () => {
  const sql = database();
  const left = ["kv_incoming", "history_incoming", "kv_staged_incoming", "kv_replaced_2"];
  for (const table of left) sql.exec(`CREATE TABLE ${table} (key TEXT)`);
  open(sql);
  expect(left.filter((table) => isPresent(sql, table))).toEqual([]);
});

test("A key with more versions than fit in memory is converted in steps", () => {
  const sql = database();
  const count = 1000;
  sql.exec(`WITH RECURSIVE versions (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM versions WHERE n < ${count})
    INSERT INTO history
    SELECT 'hot', CAST(printf('%01000d', n) AS BLOB), NULL, 1, n, n, NULL, NULL, NULL, NULL, NULL, n + 1, 1 FROM versions`);
  const storage = open(sql);
  const valueAt = (revision: number): number | null => {
    const found = storage.state.history.atRevision(revision).get("hot");
    return found && Number(new TextDecoder().decode(found.value));
  };
  const revisions = [1, 2, 299, count - 1, count, count + 1];
  const values = [1, 2, 299, count - 1, count, null];
  let steps = 0;
  for (; isPresent(sql, "kv"); steps++) {
    if (steps % 8 === 0) expect(revisions.map(valueAt)).toEqual(values);
    append(storage, 1);
  }
  expect(steps).toBeGreaterThan(20);
  expect(revisions.map(valueAt)).toEqual(values);
  expect(storage.state.history.listAfter(299, 1)).toMatchObject([
    { key: "hot", untilRevision: 300 },
  ]);
});

test("The conversion does not fill a storage with a low limit", () => {
  const sql = database();
  const before = sql.databaseSize;
  const storage = new DurableStorage(
    { sql, sync: () => Promise.resolve() },
    { maxBytes: 1.1 * before },
  );
  let largest = 0;
  for (; isPresent(sql, "kv"); append(storage, 1)) largest = Math.max(largest, sql.databaseSize);
  expect(largest).toBeLessThan(1.1 * before);
});

test("Tables that an interrupted snapshot and open views have left are dropped", () => {
  const sql = database();
  const leftovers = ["kv_incoming", "history_incoming", "kv_staged_incoming", "kv_replaced_1"];
  for (const name of leftovers) sql.exec(`CREATE TABLE ${name} (key TEXT)`);
  expect(open(sql).state.table.count(allKeys, 999)).toBe(300);
  expect(leftovers.filter((name) => isPresent(sql, name))).toEqual([]);
});

test("A key with many earlier values is converted in steps, and readable meanwhile", () => {
  const disk = new MemoryDisk().open();
  const count = 300;
  const rowAt = (revision: number) => ({
    ...row,
    value: new Uint8Array(20_000).fill(revision),
    modRevision: revision,
    version: revision,
  });
  const others = ["a", "z"].map((key) => [key, rowAt(1)] as const);
  for (const [key, other] of others) disk.state.table.put(key, other);
  for (let revision = 2; revision <= count; revision++) {
    // The key is absent at each tenth revision.
    if (revision % 10 === 0) continue;
    const times = { untilRevision: revision + 1, untilMs: revision };
    disk.state.history.add({ key: "hot", row: rowAt(revision), ...times });
  }
  disk.state.table.put("hot", rowAt(count + 1));
  const retention = { keepMs: 1000, since: 1, gone: 1 };
  const counters = { ...initialMachineState, appliedIndex: 9, revision: count + 1, retention };
  let sql!: MemoryDatabase;
  disk.tamper((tables) => (sql = legacyDatabase(tables, counters)));
  let storage = open(sql);
  const written = (): number => sql.exec("SELECT id FROM long_values").toArray().length;
  for (let step = 0, before = 0; isPresent(sql, "kv"); step++) {
    append(storage, 1);
    expect(written() - before).toBeLessThan(100);
    before = written();
    if (step % 9 !== 0) continue;
    storage = open(sql);
    expect(storage.state.table.get("hot")?.modRevision).toBe(count + 1);
    for (const revision of [2, 9, 10, 155, 160, 299]) {
      const found = storage.state.history.atRevision(revision).get("hot");
      const expected = [revision % 256, revision, revision];
      expect(found && [found.value[0], found.modRevision, found.replacedMs]).toEqual(
        revision % 10 === 0 ? null : expected,
      );
    }
    expect(storage.state.table.count(allKeys, 9)).toBe(3);
  }
  expect(storage.state.history.listAfter(1, 999)).toHaveLength(269);
});

test("A step writes few blocks, also if neighbouring keys expire and were replaced at distant times", () => {
  const sql = database();
  const count = 2000;
  const key = "printf('%0900d', n)";
  const place = `n * 7919 % ${count}`;
  const numbers = `WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < ${count})`;
  sql.exec(`${numbers} INSERT INTO kv
    SELECT ${key}, x'00', NULL, 1, ${count + 10}, 2, NULL, 1000 + ${place}, NULL, NULL, NULL FROM numbers`);
  sql.exec(`${numbers} INSERT INTO history
    SELECT ${key}, x'00', NULL, 1, 1, 1, NULL, NULL, NULL, NULL, NULL, 3 + ${place}, 1 FROM numbers`);
  let written = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (/^(INSERT INTO|UPDATE) blocks/.test(query)) written++;
    return sql.exec(query, ...bindings);
  };
  const storage = open({ exec, databaseSize: 0 });
  let most = 0;
  for (; isPresent(sql, "kv"); written = 0) {
    append(storage, 1);
    most = Math.max(most, written);
  }
  expect(most).toBeLessThan(16);
  expect(storage.state.table.listExpired(5000, 9999)).toHaveLength(count + 300);
  expect(storage.state.history.listAfter(1, 9999)).toHaveLength(count + 300);
});

/** Returns the storage of a database, and a function that counts the rows that some work reads from the old tables. */
function countingReads(sql: MemoryDatabase) {
  let rows = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    const cursor = sql.exec(query, ...bindings);
    if (/FROM (kv|history)/.test(query)) rows += cursor.toArray().length;
    return cursor as never;
  };
  const storage = open({ exec, databaseSize: 0 });
  const countRows = (work: () => void): number => {
    rows = 0;
    work();
    return rows;
  };
  return { storage, countRows };
}

test("The oldest replaced row, which each tick looks for, is found without reading many others", () => {
  const { storage, countRows } = countingReads(database());
  const rows = countRows(() =>
    expect(storage.state.history.listAfter(1, 1)).toMatchObject([{ key: "key 000" }]),
  );
  expect(rows).toBeLessThan(9);
});

test("A step passes only a few large values", () => {
  const sql = database();
  sql.exec("UPDATE kv SET value = zeroblob(100000), expires_ms = NULL");
  sql.exec("UPDATE history SET value = zeroblob(100000)");
  const { storage, countRows } = countingReads(sql);
  let steps = 0;
  for (; isPresent(sql, "kv"); steps++)
    expect(countRows(() => append(storage, 1))).toBeLessThan(16);
  expect(steps).toBeGreaterThan(500);
});

test("Keys that expire at the same time as many deleted ones are found without passing those", () => {
  const { storage, countRows } = countingReads(database());
  for (const key of keys.slice(0, 290)) storage.state.table.delete(key, 3);
  expect(storage.state.table.listExpired(9, 1)).toEqual(["key 290"]);
  const rows = countRows(() => expect(storage.state.table.listExpired(9, 99)).toHaveLength(10));
  expect(rows).toBeLessThan(40);
});

test("A list of the present keys reads no earlier versions from the old tables", () => {
  const sql = database();
  sql.exec(`WITH RECURSIVE versions (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM versions WHERE n < 5000)
    INSERT INTO history
    SELECT 'hot', x'00', NULL, 1, n, n, NULL, NULL, NULL, NULL, NULL, n + 1, 1 FROM versions`);
  const { storage, countRows } = countingReads(sql);
  expect(countRows(() => storage.state.table.scan(allKeys, "ascending", 5))).toBeLessThan(100);
});

test("A list of keys loads no values from the old tables", () => {
  const sql = database();
  let bytes = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    const cursor = sql.exec(query, ...bindings);
    for (const { value } of cursor.toArray())
      if (value instanceof ArrayBuffer) bytes += value.byteLength;
    return cursor as never;
  };
  const storage = open({ exec, databaseSize: 0 });
  bytes = 0;
  storage.state.table.scan(allKeys, "ascending", 300);
  expect(bytes).toBeLessThan(10_000);
});

test("A start writes each block of many results of requests once", () => {
  const sql = database();
  const result = toBytes({ type: "put", created: true, revision: 1 });
  for (let i = 1; i <= 20_000; i++) {
    const name = `name ${(i * 7919) % 20_000}`;
    sql.exec("INSERT INTO outcomes VALUES (?, ?, 'f', ?, 256, 1, ?)", i, name, i * 256, result);
  }
  let written = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (/^(INSERT INTO|UPDATE) blocks/.test(query)) written++;
    return sql.exec(query, ...bindings);
  };
  const storage = open({ exec, databaseSize: 0 });
  expect(storage.state.idempotencyRecords.find("name 7919")?.ordinal).toBe(1);
  expect(storage.state.idempotencyRecords.newest()?.ordinal).toBe(20_000);
  // About 40 blocks. Each page of results changes the last one again.
  expect(written).toBeLessThan(100);
});

function needsSettling({ hasChanges, hasLeftovers }: DurableStorage["state"]): boolean {
  return hasChanges || hasLeftovers;
}
