/** Compaction of garbage, with the real sizes of blocks and slices. */
import { expect, test } from "vitest";
import { allKeys } from "../../../src/kv/key-range.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm, type Entry } from "../../../src/raft/types.ts";
import { Applier } from "../../../src/replica/applier.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { nothing } from "../../support/raft/persist.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { utf8 } from "../../support/kv/state-machine-harness.ts";

class Crash extends Error {}

class Replica {
  database = new MemoryDatabase();
  /** The statements so far. */
  queries: string[] = [];
  statementsUntilCrash = Infinity;
  storage!: DurableStorage;
  nowMs = 1000;
  #applier!: Applier;
  #requests = 0;

  constructor() {
    this.start();
  }

  get state(): DurableStorage["state"] {
    return this.storage.state;
  }

  start(): void {
    const { database } = this;
    const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
      this.queries.push(query);
      if (!query.startsWith("SELECT") && this.statementsUntilCrash-- === 0) throw new Crash();
      return database.exec(query, ...bindings);
    };
    const sql = {
      exec,
      get databaseSize() {
        return database.databaseSize;
      },
    };
    this.storage = new DurableStorage({ sql, sync: async () => {} });
    const limits = { dedupWindow: dedupWindowSize, entriesPerConsistencyCheck: 1000 };
    this.#applier = new Applier(this.storage, limits, () => {});
  }

  /** Applies one entry with a tick and these commands. */
  apply(...drafts: object[]): void {
    const { sequence: floor, appliedIndex } = this.#applier.machine.state;
    const commands = drafts.map((draft) =>
      Object.assign({ requestId: `${this.#requests++}`, floor }, draft),
    );
    const data = toBytes([{ type: "tick", nowMs: ++this.nowMs }, ...commands]);
    this.state.onLogRow(data.byteLength);
    this.#applier.apply([{ ...entry(appliedIndex + 1), data }]);
  }

  fill(count: number, keyOf: (i: number) => string, bytes: number): void {
    const value = "x".repeat(bytes);
    for (let i = 0; i < count; i += 100)
      this.apply(...Array.from({ length: 100 }, (_, j) => put(keyOf(i + j), value)));
  }

  endHistory(): void {
    this.apply({ type: "retain", keepMs: null });
    while (this.state.machine.state.retention !== null) this.apply();
  }

  /** Does what the slow alarm does. */
  compact(): void {
    while (this.state.needsCompaction && this.state.compactSome());
  }

  compactAll(): void {
    while (this.state.compactAll() === "preparing");
    while (this.state.isCompactingAll) expect(this.state.compactSome()).toBe(true);
  }

  hasText(text: string): boolean {
    return ["blocks", "long_values"]
      .flatMap((table) => this.database.exec(`SELECT * FROM ${table}`).toArray())
      .flatMap((row) => Object.values(row))
      .some((cell) => cell instanceof ArrayBuffer && Buffer.from(cell).includes(text));
  }

  /** Returns the number of statements that a read takes after a restart. */
  countCold(read: () => unknown): number {
    this.state.settle();
    this.start();
    this.queries = [];
    read();
    return this.queries.length;
  }
}

const entry = (index: number, term = 1): Entry => ({
  type: "command",
  index: asIndex(index),
  term: asTerm(term),
  data: utf8(`entry ${index}`),
});
const put = (key: string, text: string) => ({
  type: "put",
  key,
  value: utf8(text),
  contentType: null,
});
const job = (i: number): string => `jobs/${String(i).padStart(8, "0")}`;
const jobs = { from: "jobs/", to: "jobs0" };
const deleteJobs = (limit: number) => ({ type: "deleteRange", range: jobs, limit });
const history = { type: "retain", keepMs: 3_600_000 };

test.each(["no reader", "an open view"])(
  "The ends of an emptied queue are as cheap after ten times the deletions, beside other data and %s",
  (reader) => {
    const costOf = (count: number): number => {
      const replica = new Replica();
      // The garbage stays below a third of the state.
      replica.fill(200, (i) => `kept/${i}`, 30_000);
      replica.fill(count, job, 20);
      const { state } = replica;
      const view = reader === "no reader" ? null : state.openView(state.machine.state.revision);
      for (let i = 0; i < count; i += 500) {
        replica.apply(deleteJobs(500));
        replica.compact();
      }
      view?.close();
      replica.compact();
      return replica.countCold(() => {
        for (const order of ["ascending", "descending"] as const)
          expect(replica.state.table.scan(jobs, order, 1)).toEqual([]);
      });
    };
    expect(costOf(10_000)).toBeLessThanOrEqual(Math.max(20, 2 * costOf(1000)));
  },
);

test("A list of keys with a history reads as much after ten times the versions", () => {
  const costOf = (versions: number): number => {
    const replica = new Replica();
    replica.apply(history);
    replica.fill(10 * versions, (i) => `hot/${i % 10}`, 1500);
    replica.compactAll();
    return replica.countCold(() => {
      for (const revision of [11, 10 * versions])
        for (const order of ["ascending", "descending"] as const)
          expect(replica.state.history.atRevision(revision).scan(allKeys, order, 99)).toHaveLength(
            10,
          );
    });
  };
  expect(costOf(600)).toBeLessThanOrEqual(2 * costOf(60));
});

test("Scans pass the tombstones that a history keeps only once, in both directions", () => {
  const replica = new Replica();
  replica.apply(history);
  replica.fill(3000, job, 1500);
  for (let i = 0; i < 3; i++) replica.apply(deleteJobs(1000));
  const { table } = replica.state;
  replica.state.settle();
  expect(table.scan(jobs, "descending", 1)).toEqual([]);
  replica.apply(put(job(1500), "new"));
  replica.queries = [];
  for (const order of ["ascending", "descending"] as const)
    expect(table.scan(jobs, order, 9).map(([key]) => key)).toEqual([job(1500)]);
  expect(replica.queries.length).toBeLessThan(10);
  expect(replica.state.history.atRevision(3001).count(jobs, 9999)).toBe(2000);
});

test("A history that ends during a snapshot export leaves the disk without a further write", () => {
  const replica = new Replica();
  replica.apply(history);
  replica.fill(5000, (i) => `hot/${i % 100}`, 1000);
  const snapshot = replica.state.openExport(replica.state.machine.state);
  replica.endHistory();
  replica.state.settle();
  replica.compact();
  expect(replica.storage.usedBytes).toBeGreaterThan(5_000_000);
  snapshot.close();
  replica.compact();
  expect(replica.storage.usedBytes).toBeLessThan(1_000_000);
});

test("A value is erased although it was deleted while the history was off for a moment", () => {
  const replica = new Replica();
  replica.apply(put("x", "SECRET"), history);
  replica.fill(4000, (i) => `hot/${i % 10}`, 10);
  replica.apply({ type: "retain", keepMs: null });
  replica.apply({ type: "delete", key: "x" }, history);
  replica.nowMs += 86_400_000;
  for (let tick = 0; tick < 3; tick++) replica.apply();
  replica.compactAll();
  expect(replica.hasText("SECRET")).toBe(false);
});

test("An erasure covers more expired stored responses than one slice deletes", () => {
  const replica = new Replica();
  const then = ["get", "delete"].map((type) => ({ type, key: "x" }));
  for (let i = 0; i < 10; i++) {
    const idempotency = { name: `${i}`, fingerprint: "" };
    replica.apply(put("x", "SECRET".repeat(20_000)));
    replica.apply({ type: "transaction", if: [], then, else: [], idempotency });
  }
  replica.compactAll();
  expect(replica.hasText("SECRET")).toBe(true);
  replica.nowMs += 86_400_000;
  replica.apply();
  replica.compactAll();
  expect(replica.hasText("SECRET")).toBe(false);
});

test("The first checkpoint of an instance keeps a deleted large value for an open view", () => {
  const replica = new Replica();
  const part = { type: "stage", upload: "u", part: 0, data: utf8("data") };
  replica.apply(part, { ...put("large", ""), large: { upload: "u", size: 4 } });
  replica.state.settle();
  replica.start();
  const view = replica.state.openView(replica.state.machine.state.revision);
  replica.apply({ type: "delete", key: "large" });
  replica.apply();
  replica.nowMs += 301_000;
  replica.apply();
  replica.state.checkpoint();
  expect(replica.state.uploads.part("u", 0)).toEqual(utf8("data"));
  view.close();
  replica.state.checkpoint();
  expect(replica.state.uploads.hasParts).toBe(false);
});

test("A slice deletes a limited number of long values", () => {
  const replica = new Replica();
  replica.fill(3000, job, 3000);
  for (let i = 0; i < 3; i++) replica.apply(deleteJobs(1000));
  const counts: number[] = [];
  while (replica.state.needsCompaction) {
    replica.queries = [];
    replica.state.compactSome();
    counts.push(replica.queries.filter((each) => each.startsWith("DELETE FROM long")).length);
  }
  expect(Math.max(...counts)).toBeLessThan(600);
  expect(replica.database.exec("SELECT 1 FROM long_values").toArray()).toEqual([]);
});

test("A compaction ends with the same keys and no garbage after a crash at each of its statements", () => {
  const replica = new Replica();
  replica.fill(1000, job, 1000);
  replica.apply(put("long/kept", "k".repeat(5000)), put("long/gone", "SECRET".repeat(1000)));
  replica.apply(put(job(3), "SECRET"));
  replica.compactAll();
  replica.apply(deleteJobs(900), { type: "delete", key: "long/gone" });
  replica.state.settle();
  const before = replica.database;
  let crashes = 0;
  for (let hasCrashed = true; hasCrashed; crashes++) {
    replica.database = before.copy();
    replica.start();
    replica.statementsUntilCrash = crashes;
    hasCrashed = false;
    while (replica.state.needsCompaction) {
      replica.database.begin();
      try {
        replica.state.compactSome();
        replica.database.commit();
      } catch (error) {
        expect(error).toBeInstanceOf(Crash);
        replica.database.rollback();
        replica.start();
        hasCrashed = true;
      }
    }
    expect(replica.state.table.count(allKeys, 9999)).toBe(101);
    expect(replica.state.table.get("long/kept")?.value).toHaveLength(5000);
    expect([replica.hasText("SECRET"), replica.storage.usedBytes < 300_000]).toEqual([false, true]);
  }
  expect(crashes).toBeGreaterThan(20);
});

test("Long values that a large entry has written early have their keys after a crash", () => {
  const replica = new Replica();
  replica.apply(...["a", "b", "c", "d"].map((key) => put(key, key.repeat(1_000_000))));
  replica.start();
  expect(replica.database.exec("SELECT 1 FROM long_values").toArray()).toHaveLength(4);
  expect(replica.state.table.count(allKeys, 9)).toBe(4);
});

test("The garbage of release 0.3, which has not counted it, is compacted", () => {
  const replica = new Replica();
  replica.fill(1000, job, 1000);
  replica.apply(deleteJobs(1000));
  replica.state.settle();
  replica.database.exec("DELETE FROM meta WHERE name = 'compaction'");
  replica.start();
  replica.compact();
  expect(replica.storage.usedBytes).toBeLessThan(200_000);
});

test("The numbers of deleted states are used again", () => {
  const replica = new Replica();
  for (let i = 0; i < 50; i++) {
    replica.apply(put("a", `${i}`.repeat(5000)));
    replica.state.settle();
    expect(replica.state.table.get("a")?.value).toEqual(utf8(`${i}`.repeat(5000)));
    replica.apply({ type: "deleteNamespace" });
    if (i % 3 === 0) replica.state.settle();
  }
  expect(replica.state.generations.present.number).toBeLessThan(12);
});

test.each([
  ["whose ids are beyond 2^53", 131_075, 0],
  ["that has used up its ids", 3, 2 ** 36 - 2],
])("Long values are stored in a generation %s", (_, number, usedIds) => {
  const replica = new Replica();
  const manifest = JSON.stringify({ records: 0, present: number, staged: null, past: [] });
  replica.database.exec("INSERT INTO meta VALUES ('places', ?)", manifest);
  replica.database.exec("INSERT INTO long_values VALUES (?, x'00')", number * 2 ** 36 + usedIds);
  // Node returns no integer beyond 2^53, which the platform converts to the nearest number.
  const { exec } = replica.database;
  Object.assign(replica.database, {
    exec: (query: string, ...bindings: unknown[]) =>
      exec(query.replace(/(max|min)\(id\)/, "$1(id) * 1.0"), ...bindings),
  });
  for (let i = 0; i < 6; i++) {
    if (i % 3 === 0) replica.start();
    replica.apply(put(`k${i}`, `${i}`.repeat(5000)));
    replica.state.settle();
  }
  replica.start();
  for (let i = 0; i < 6; i++)
    expect(replica.state.table.get(`k${i}`)?.value).toEqual(utf8(`${i}`.repeat(5000)));
});

test.each([3, 40])("An erasure of %i entries keeps the later ones of the same row", (count) => {
  const replica = new Replica();
  const { storage } = replica;
  for (let index = 1; index < count; index++)
    storage.persist({ ...nothing, entries: [entry(index)] });
  const kept = [entry(count + 1, 2), entry(count + 2, 2)];
  storage.persist({ ...nothing, entries: [entry(count), ...kept] });
  const compactTo = { index: asIndex(count), term: asTerm(1) };
  storage.eraseLog(() => storage.persist({ ...nothing, compactTo }));
  const { bytes } = storage.log;
  replica.start();
  const { log } = replica.storage;
  expect(log.slice(asIndex(count + 1), log.last.index, Infinity)).toEqual(kept);
  expect([log.bytes, log.termAt(asIndex(count + 1))]).toEqual([bytes, 2]);
  const rows = replica.database.exec<{ entries: ArrayBuffer }>("SELECT entries FROM log").toArray();
  expect(rows.map(({ entries }) => Buffer.from(entries).includes(`entry ${count}`))).toEqual([
    false,
  ]);
});

test("The log is erased after a truncation right after its base", () => {
  const { storage, database } = new Replica();
  storage.persist({ ...nothing, entries: [1, 2, 3, 4].map((index) => entry(index)) });
  storage.persist({ ...nothing, compactTo: { index: asIndex(2), term: asTerm(1) } });
  storage.persist({ ...nothing, truncateFrom: asIndex(3), entries: [entry(3, 2)] });
  storage.eraseLog(() => {});
  expect(database.exec("SELECT first_index FROM log").toArray()).toEqual([{ first_index: 3 }]);
});

test("The caches of all replicas in an isolate share one limit", () => {
  const replicas = Array.from({ length: 8 }, () => new Replica());
  const queriesForKeys = (replica: Replica): number => {
    replica.queries = [];
    for (let i = 0; i < 300; i++) replica.state.table.get(job(i));
    return replica.queries.length;
  };
  for (const replica of replicas) {
    replica.fill(300, job, 12_000);
    replica.state.settle();
    expect(queriesForKeys(replica)).toBe(0);
  }
  expect(queriesForKeys(replicas[0]!)).toBeGreaterThanOrEqual(300);
});
