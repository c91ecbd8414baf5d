/** Data that nobody can read any more leaves the disk, whatever interrupts its deletion. */
import { expect, test } from "vitest";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { initialMachineState, type MachineState } from "../../../src/kv/state-machine.ts";
import { initialConfiguration } from "../../../src/raft/membership.ts";
import { emptyAudit } from "../../../src/raft/checks/audit.ts";
import type { PersistBatch } from "../../../src/raft/io.ts";
import { type Entry, asIndex, asTerm } from "../../../src/raft/types.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { nothing } from "../../support/raft/persist.ts";
import { bare } from "../../support/kv/row-defaults.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { id, install, readAll } from "./contract/snapshot-transfer.ts";

const open = (sql: MemoryDatabase): DurableStorage =>
  new DurableStorage({ sql, sync: async () => {} });

const entry = (index: number, size: number): Entry => ({
  index: asIndex(index),
  term: asTerm(1),
  type: "command",
  data: new Uint8Array(size),
});

/** Puts keys with values of 20 KB, each at its own revision. */
function fill(storage: DurableStorage, keys: number): void {
  for (let revision = 1; revision <= keys; revision++) {
    const revisions = { createRevision: revision, modRevision: revision, version: 1 };
    const value = new Uint8Array(20_000);
    storage.state.table.put(`k${revision}`, { ...bare, ...revisions, value, contentType: null });
  }
  const state = { ...initialMachineState, appliedIndex: 1, revision: keys };
  storage.state.machine.save(state, [], []);
  storage.state.settle();
}

function compact({ state }: DurableStorage): void {
  while (state.needsCompaction) expect(state.compactSome()).toBe(true);
}

test("Deleted values leave the disk", () => {
  const storage = open(new MemoryDatabase());
  fill(storage, 500);
  expect(storage.usedBytes).toBeGreaterThan(10_000_000);
  for (let i = 1; i <= 500; i++) storage.state.table.delete(`k${i}`, 500 + i);
  compact(storage);
  expect(storage.usedBytes).toBeLessThan(200_000);
});

test("Deleted values leave the disk although a history needed them when they were written", () => {
  const storage = open(new MemoryDatabase());
  const save = (revision: number, gone: number): void => {
    const retention = { keepMs: 1, since: 0, gone };
    const state = { ...initialMachineState, appliedIndex: revision, revision, retention };
    storage.state.machine.save(state, [], []);
    storage.state.settle();
  };
  const rows = Array.from({ length: 1000 }, (_, i) => {
    const revisions = { createRevision: i + 1, modRevision: i + 1, version: 1 };
    return { ...bare, ...revisions, value: new Uint8Array(1000), contentType: null };
  });
  for (const row of rows) storage.state.table.put(`k${row.modRevision}`, row);
  save(1000, 0);
  for (const row of rows) {
    const [key, untilRevision] = [`k${row.modRevision}`, 1000 + row.modRevision];
    storage.state.table.delete(key, untilRevision);
    storage.state.history.add({ key, row, untilRevision, untilMs: 1 });
  }
  save(2000, 0);
  compact(storage);
  expect(storage.usedBytes).toBeGreaterThan(1_000_000);
  expect(storage.state.history.atRevision(1500).get("k501")?.value).toHaveLength(1000);
  storage.state.history.deleteUpTo(2000);
  save(2001, 2000);
  compact(storage);
  expect(storage.usedBytes).toBeLessThan(200_000);
});

test("The values of a deleted state leave the disk although the replica restarts meanwhile", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  fill(storage, 500);
  storage.state.deleteAll();
  storage.state.machine.save({ ...initialMachineState, appliedIndex: 2, revision: 501 }, [], []);
  // The first row of the log is so large that a checkpoint follows. Each other one deletes a part.
  for (let index = 1; index <= 9; index++) {
    storage.persist({ ...nothing, entries: [entry(index, index === 1 ? 600_000 : 1)] });
  }
  expect(storage.usedBytes).toBeGreaterThan(1_000_000);
  const restarted = open(sql);
  restarted.state.settle();
  // The log has 600 KB.
  expect(restarted.usedBytes).toBeLessThan(800_000);
});

test("A deleted state leaves the disk although no entry follows", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  fill(storage, 100);
  const progress = { lines: 0, digest: "" };
  const none = { imported: 0, leased: 0, expired: 0 };
  const restore = { type: "staging", name: "r", piece: 1, session: "s", progress } as const;
  storage.state.restores.begin({ ...restore, earlier: none, current: null, base: 1, dueMs: 1 });
  const value = new Uint8Array(20_000);
  for (let i = 0; i < 100; i++) {
    const revisions = { createRevision: 1, modRevision: 1, version: 1 };
    storage.state.restores.stageKeys([
      [`k${i}`, { ...bare, ...revisions, value, contentType: null }],
    ]);
  }
  storage.state.machine.save({ ...initialMachineState, appliedIndex: 2, revision: 101 }, [], []);
  storage.state.settle();
  expect(storage.usedBytes).toBeGreaterThan(3_000_000);
  storage.state.deleteAll();
  const deleted = { appliedIndex: 3, revision: 102, deletedAt: 102 };
  storage.state.machine.save({ ...initialMachineState, ...deleted }, [], []);
  for (let i = 0; i < 9 && needsSettling(storage.state); i++) storage.state.settle();
  expect(needsSettling(storage.state)).toBe(false);
  expect(storage.usedBytes).toBeLessThan(200_000);
  expect(needsSettling(open(sql).state)).toBe(false);
});

test("A deleted state leaves the disk although its namespace exists again and has no writes", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  fill(storage, 100);
  storage.state.deleteAll();
  const present = { ...initialMachineState, appliedIndex: 2, revision: 102, deletedAt: 101 };
  storage.state.machine.save(present, [], []);
  for (let i = 0; i < 9 && needsSettling(storage.state); i++) storage.state.settle();
  expect(storage.usedBytes).toBeLessThan(200_000);
});

test.each(["at once", "after a restart"])(
  "The results and changes of a deleted state leave the disk once no export needs them, %s",
  (moment) => {
    const sql = new MemoryDatabase();
    const storage = open(sql);
    const value = new Uint8Array(4000);
    const changes = Array.from({ length: 100 }, (_, i) => {
      const keys = [{ type: "put", key: "a", version: 1, value }] as const;
      return { revision: i + 1, index: 1, place: i, succeeded: false, keys };
    });
    const before = { ...initialMachineState, appliedIndex: 1, revision: 100, sequence: 100 };
    storage.state.machine.save(before, [], changes);
    const source = storage.state.openExport(before);
    storage.state.deleteAll();
    const sequence = before.sequence + dedupWindowSize + 1;
    const deleted = { ...before, appliedIndex: 2, revision: 101, deletedAt: 101, sequence };
    storage.state.machine.save(deleted, [], []);
    storage.state.settle();
    expect(storage.usedBytes).toBeGreaterThan(400_000);
    source.close();
    const last = moment === "at once" ? storage : open(sql);
    for (let i = 0; i < 9 && needsSettling(last.state); i++) last.state.settle();
    expect(last.usedBytes).toBeLessThan(200_000);
    expect(needsSettling(last.state)).toBe(false);
    expect(open(sql).state.machine.state).toEqual(deleted);
  },
);

test("The large values of a deleted state leave the disk in steps, also after a restart", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  for (let part = 0; part < 300; part++)
    storage.state.uploads.putPart(`u${part % 3}`, part, new Uint8Array(10_000));
  for (const upload of ["u0", "u1", "u2"])
    storage.state.uploads.put(upload, { state: "used", parts: 100, bytes: 1_000_000, dueMs: null });
  fill(storage, 1);
  storage.state.deleteAll();
  const deleted = { appliedIndex: 2, revision: 2, deletedAt: 2 };
  storage.state.machine.save({ ...initialMachineState, ...deleted }, [], []);
  storage.state.settle();
  expect(storage.usedBytes).toBeGreaterThan(1_000_000);
  expect(
    readAll(storage.state.openExport(storage.state.machine.state)).join("").length,
  ).toBeLessThan(10_000);
  const restarted = open(sql);
  for (let i = 0; i < 9 && needsSettling(restarted.state); i++) restarted.state.settle();
  expect(restarted.usedBytes).toBeLessThan(200_000);
  expect(needsSettling(restarted.state)).toBe(false);
});

test("A deleted large value leaves the disk once no view needs it", () => {
  const storage = open(new MemoryDatabase());
  fill(storage, 1);
  storage.state.uploads.putPart("u", 0, new Uint8Array(1_000_000));
  storage.state.uploads.put("u", { state: "retired", parts: 1, bytes: 1_000_000, dueMs: 1 });
  const view = storage.state.openView(1);
  storage.state.uploads.delete("u");
  storage.state.machine.save({ ...initialMachineState, appliedIndex: 2, revision: 1 }, [], []);
  storage.state.settle();
  expect(storage.state.uploads.part("u", 0)).toHaveLength(1_000_000);
  view.close();
  for (let i = 0; i < 9 && needsSettling(storage.state); i++) storage.state.settle();
  expect(storage.usedBytes).toBeLessThan(200_000);
});

test("Snapshots that were received in part do not pile up", () => {
  const source = open(new MemoryDatabase());
  fill(source, 100);
  const snapshot = source.state.openExport({
    ...initialMachineState,
    appliedIndex: 1,
    revision: 100,
  });
  const chunks = [0, 1].map((place) => ({ place, data: snapshot.read(place).data }));
  const storage = open(new MemoryDatabase());
  for (let transfer = 0; transfer < 20; transfer++) {
    for (const chunk of chunks) storage.persist({ ...nothing, chunk });
  }
  // Those of the last transfer, and a part of the one before.
  expect(storage.usedBytes).toBeLessThan(5_000_000);
  const configuration = initialConfiguration([{ id: "1", region: "weur" }]);
  const received = { term: asTerm(1), index: asIndex(1), configuration };
  storage.persist({ ...nothing, install: received });
  expect(storage.state.table.get("k1")?.value).toHaveLength(20_000);
});

/** Returns the first chunks of a snapshot with a large value. */
function firstChunks(count: number): PersistBatch["chunk"][] {
  const source = open(new MemoryDatabase());
  for (let part = 0; part < 200; part++)
    source.state.uploads.putPart("u", part, new Uint8Array(10_000));
  const upload = { state: "used", parts: 200, bytes: 2_000_000, dueMs: null } as const;
  source.state.uploads.put("u", upload);
  fill(source, 100);
  const snapshot = source.state.openExport(source.state.machine.state);
  return Array.from({ length: count }, (_, place) => ({ place, data: snapshot.read(place).data }));
}

test.each(["the next leader needs no snapshot", "the replica restarts"])(
  "A snapshot that was received in part leaves the disk in steps if %s",
  (reason) => {
    const sql = new MemoryDatabase();
    let storage = open(sql);
    const hardState = { term: asTerm(1), vote: null };
    storage.persist({ ...nothing, hardState });
    const chunks = firstChunks(150);
    for (const chunk of chunks) storage.persist({ ...nothing, chunk });
    const { usedBytes } = storage;
    expect(usedBytes).toBeGreaterThan(1_000_000);
    if (reason === "the replica restarts") storage = open(sql);
    else storage.persist({ ...nothing, hardState: { ...hardState, term: asTerm(2) } });
    expect(storage.usedBytes).toBe(usedBytes);
    let steps = 0;
    for (; steps < 99 && needsSettling(storage.state); steps++) storage.state.settle();
    expect(steps).toBeGreaterThan(1);
    expect(storage.usedBytes).toBeLessThan(200_000);
  },
);

test("A vote in the term of a snapshot does not end its transfer", () => {
  const storage = open(new MemoryDatabase());
  const [first, second] = firstChunks(2);
  const hardState = { term: asTerm(1), vote: null };
  storage.persist({ ...nothing, hardState, chunk: first! });
  storage.persist({ ...nothing, hardState: { ...hardState, vote: "2" } });
  expect(() => storage.persist({ ...nothing, chunk: second! })).not.toThrow();
});

test("A removed replica keeps only its hard state and its identity", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  sql.exec("INSERT INTO meta VALUES ('group', '{}')");
  storage.persist({ ...nothing, audit: emptyAudit, chunk: firstChunks(1)[0]! });
  storage.saveAsleepRow();
  fill(storage, 10);
  storage.state.table.delete("k1", 11);
  storage.state.deleteAll();
  const deleted = { appliedIndex: 2, revision: 12, deletedAt: 12 };
  storage.state.machine.save({ ...initialMachineState, ...deleted }, [], []);
  storage.state.settle();
  storage.clear();
  const names = sql.exec<{ name: string }>("SELECT name FROM meta ORDER BY name").toArray();
  expect(names.map(({ name }) => name)).toEqual(["group", "schema_version"]);
  const tables = sql.exec<{ name: string }>("SELECT name FROM sqlite_master WHERE type = 'table'");
  const filled = tables
    .toArray()
    .filter(({ name }) => sql.exec(`SELECT 1 FROM ${name} LIMIT 1`).toArray().length > 0);
  expect(filled.map(({ name }) => name).toSorted()).toEqual(["meta", "raft"]);
});

test("The results of requests of a replaced state leave the disk", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  const result = { type: "put", created: true, revision: 1 } as const;
  for (let ordinal = 1; ordinal <= 9000; ordinal++) {
    const name = `request ${ordinal}`.padEnd(100);
    const counters = { ordinal, bytesBefore: 0, bytes: 0, expiresMs: 1 };
    storage.state.idempotencyRecords.add({ name, fingerprint: "", result, ...counters });
  }
  fill(storage, 1);
  expect(storage.usedBytes).toBeGreaterThan(2_000_000);
  const source = open(new MemoryDatabase());
  fill(source, 1);
  install(storage, readAll(source.state.openExport(source.state.machine.state)), id(1, 1));
  storage.state.settle();
  expect(storage.usedBytes).toBeLessThan(200_000);
});

test("A deleted state leaves no results of requests, and needs no memory for each", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  const result = { type: "put", created: true, revision: 1 } as const;
  for (let ordinal = 1; ordinal <= 9000; ordinal++) {
    const counters = { ordinal, bytesBefore: 0, bytes: 0, expiresMs: 1 };
    storage.state.idempotencyRecords.add({
      name: `${ordinal}`,
      fingerprint: "",
      result,
      ...counters,
    });
  }
  fill(storage, 1);
  const after = { ...initialMachineState, appliedIndex: 2, revision: 2 };
  storage.state.deleteAll();
  storage.state.machine.save(after, [], []);
  expect(storage.state.idempotencyRecords.newest()).toBeNull();
  storage.state.settle();
  for (const each of [storage, open(sql)]) {
    expect(each.state.machine.state).toEqual(after);
    expect(each.state.idempotencyRecords.newest()).toBeNull();
    expect(each.state.table.get("k1")).toBeNull();
  }
  expect(storage.usedBytes).toBeLessThan(200_000);
});

test("a long history is deleted in steps, since each change is in memory until it is written", () => {
  const storage = open(new MemoryDatabase());
  const content = { ...bare, value: new Uint8Array(0), contentType: null };
  const rowAt = (revision: number) => ({
    ...content,
    createRevision: 1,
    modRevision: revision,
    version: revision,
  });
  const save = (revision: number, retention: MachineState["retention"]): void => {
    storage.state.machine.save(
      { ...initialMachineState, appliedIndex: revision, revision, retention },
      [],
      [],
    );
    storage.state.settle();
  };
  for (let revision = 1; revision <= 9000; revision++) {
    const replaced = { key: "a", untilRevision: revision + 1, untilMs: 1 };
    storage.state.table.put("a", rowAt(revision));
    storage.state.history.add({ ...replaced, row: rowAt(revision) });
  }
  save(9001, { keepMs: 1, since: 0, gone: 0 });
  const count = (): number => storage.state.history.listAfter(0, 10_000).length;
  const counts = [count()];
  // The export needs them.
  const source = storage.state.openExport(storage.state.machine.state);
  storage.state.history.deleteAll();
  counts.push(count());
  source.close();
  for (let revision = 9002; revision < 9005; revision++) {
    save(revision, null);
    counts.push(count());
  }
  expect(counts).toEqual([9000, 9000, 5000, 1000, 0]);
});

test("blocks move to deeper levels although each entry is large enough for a checkpoint", () => {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  for (let index = 1; index <= 30; index++) {
    storage.persist({ ...nothing, entries: [entry(index, 1_000_000)] });
    for (let i = 0; i < 400; i++) {
      const revisions = { createRevision: index, modRevision: index, version: 1 };
      const value = new Uint8Array(2000);
      storage.state.table.put(`${i} ${index}`, { ...bare, ...revisions, value, contentType: null });
    }
    storage.state.machine.save(
      { ...initialMachineState, appliedIndex: index, revision: index },
      [],
      [],
    );
  }
  const { first, all } = sql
    .exec<{ first: number; all: number }>(
      "SELECT sum(level = 1) AS first, count(*) AS 'all' FROM blocks WHERE map = 2",
    )
    .one();
  expect(all).toBeGreaterThan(300);
  expect(first).toBeLessThan(60);
});

test("a checkpoint writes only the last of many long values of a key", () => {
  const sql = new MemoryDatabase();
  let written = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (/^(INSERT|UPDATE).*long_values/.test(query)) written++;
    return sql.exec(query, ...bindings);
  };
  const storage = new DurableStorage({
    sql: { exec, databaseSize: 0 },
    sync: async () => {},
  });
  for (let revision = 1; revision <= 50; revision++) {
    const revisions = { createRevision: 1, modRevision: revision, version: revision };
    const value = new Uint8Array(5000).fill(revision);
    storage.state.table.put("a", { ...bare, ...revisions, value, contentType: null });
  }
  storage.state.settle();
  expect(written).toBe(1);
  expect(open(sql).state.table.get("a")?.value[0]).toBe(50);
});

test("a long value is not written again when a history keeps it", () => {
  const sql = new MemoryDatabase();
  let written = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (/^(INSERT|UPDATE).*long_values/.test(query)) written++;
    return sql.exec(query, ...bindings);
  };
  const storage = new DurableStorage({ sql: { exec, databaseSize: 0 }, sync: async () => {} });
  const retention = { keepMs: 1, since: 0, gone: 0 };
  for (let revision = 1; revision <= 10; revision++) {
    const row = storage.state.table.get("a");
    const revisions = { createRevision: 1, modRevision: revision, version: revision };
    const value = new Uint8Array(5000).fill(revision);
    storage.state.table.put("a", { ...bare, ...revisions, value, contentType: null });
    if (row !== null)
      storage.state.history.add({ key: "a", row, untilRevision: revision, untilMs: revision });
    const state = { ...initialMachineState, appliedIndex: revision, revision, retention };
    storage.state.machine.save(state, [], []);
    storage.state.settle();
  }
  expect(written).toBe(10);
  for (let revision = 1; revision <= 10; revision++)
    expect(open(sql).state.history.atRevision(revision).get("a")?.value[0]).toBe(revision);
});

function needsSettling({ hasChanges, hasLeftovers }: DurableStorage["state"]): boolean {
  return hasChanges || hasLeftovers;
}
