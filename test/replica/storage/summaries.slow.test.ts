/** The filters of blocks and the counts of sections give the same results as a scan, and save reads. */
import { afterEach, expect, test, vi } from "vitest";
import { allKeys, compareKeys, isInRange, type KeyRange } from "../../../src/kv/key-range.ts";
import type { Row } from "../../../src/kv/table.ts";
import { WriteSet, noExpiry } from "../../../src/kv/write-set.ts";
import { Random } from "../../../src/raft/random.ts";
import { evaluateRead } from "../../../src/replica/reads/query.ts";
import { isolateCaches } from "../../../src/replica/storage/cache-budget.ts";
import { deployedLimits, LsmTree } from "../../../src/replica/storage/lsm/tree.ts";
import { StoredState } from "../../../src/replica/storage/state.ts";
import { prepareTables } from "../../../src/replica/storage/tables/schema.ts";
import { bare } from "../../support/kv/row-defaults.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { compactFully } from "./lsm/compact-fully.ts";
import { drawStorageLimits, resetStorageLimits } from "./random-limits.ts";

afterEach(() => {
  vi.restoreAllMocks();
  resetStorageLimits();
});

function newState(): { readonly sql: MemoryDatabase; readonly state: StoredState } {
  const sql = new MemoryDatabase();
  prepareTables(sql);
  return { sql, state: new StoredState(sql) };
}

const rowAt = (revision: number, bytes = 0): Row => ({
  ...bare,
  value: new Uint8Array(bytes),
  contentType: null,
  createRevision: revision,
  modRevision: revision,
  version: 1,
});

const keys = ["", "\0", "a", "a\0", "é", "\uffee", "😀", "long".repeat(30)].flatMap((start) =>
  Array.from({ length: 20 }, (_, i) => `${start}${i}`),
);

test.each([1, 2, 3, 4])("Lookups and counts agree with a scan, seed %i", (seed) => {
  const random = new Random(seed);
  const pick = <T>(all: readonly T[]): T => all[random.between(0, all.length - 1)]!;
  drawStorageLimits(random);
  Object.assign(deployedLimits, { blockBytes: pick([150, 600]), cacheBytes: pick([2000, 1e6]) });
  const { state } = newState();
  const { table } = state;
  const { rows } = state.generations.present;
  const model = new Map<string, number>();
  let view = state.openView(0);
  const steps = [
    () => state.checkpoint(),
    () => rows.compact(),
    () => rows.compact(),
    () => compactFully(rows, { from: pick(keys), to: pick([...keys, null]) }),
  ];
  for (let revision = 1; revision <= 150; revision++) {
    const writes = new WriteSet(table, revision);
    // One key changes so often that a view keeps its versions in several blocks.
    for (const key of [keys[30]!, pick(keys), pick(keys), pick(keys)]) {
      if (random.between(0, 2) === 0) writes.delete(key);
      else writes.put(key, rowAt(revision, random.between(0, 30)), noExpiry);
    }
    for (const { key, after } of writes.commit())
      if (after === null) model.delete(key);
      else model.set(key, revision);
    pick(steps)();
    if (random.between(0, 9) === 0) {
      view.close();
      view = state.openView(revision);
    }
    // Other replicas in the isolate displace all caches.
    if (random.between(0, 59) === 0) isolateCaches.charge({ clear: () => {} }, 1e9);

    const scanned = table.scan(allKeys, "ascending", 999);
    const expected = [...model].toSorted(([a], [b]) => compareKeys(a, b));
    expect(scanned.map(([key, row]) => [key, row.modRevision])).toEqual(expected);
    expect(keys.filter((key) => rows.get(key)?.modRevision !== model.get(key))).toEqual([]);
    const ranges: KeyRange[] = [allKeys, { from: pick(keys), to: pick([...keys, null]) }];
    for (const range of ranges) {
      const within = scanned.map(([key]) => key).filter((key) => isInRange(key, range));
      const limit = pick([random.between(0, 40), within.length, 999]);
      expect([table.count(range, limit), table.keyAt(range, limit)]).toEqual([
        Math.min(limit, within.length),
        within[limit] ?? null,
      ]);
    }
  }
  expect(model.size).toBeGreaterThan(50);
});

const nameOf = (i: number): string => `k/${String(i).padStart(6, "0")}`;

/** Stores the keys with even numbers in the deepest level, and returns a new instance that caches few parts. */
function withEvenKeys(count: number): ReturnType<typeof newState> {
  const { sql, state } = newState();
  for (let i = 0; i < count; i++) state.table.put(nameOf(2 * i), rowAt(1, 200));
  state.checkpoint();
  state.generations.present.rows.compact();
  compactFully(state.generations.present.rows);
  Object.assign(deployedLimits, { cacheBytes: 200_000 });
  return { sql, state: new StoredState(sql) };
}

function partReadsOf(sql: MemoryDatabase, work: () => void): number {
  using exec = vi.spyOn(sql, "exec");
  work();
  return exec.mock.calls.filter(([query]) => query.startsWith("SELECT part_")).length;
}

test("A first count reads a block with one statement, and a later one reads only the ends of its range", () => {
  const { sql, state } = withEvenKeys(10_000);
  const { blocks } = sql.exec<{ blocks: number }>("SELECT count(*) AS blocks FROM blocks").one();
  const count = (expected: number) => (): void =>
    expect(state.table.count({ from: "k/", to: "k0" }, 100_000)).toBe(expected);
  expect(partReadsOf(sql, count(10_000))).toBeLessThan(2 * blocks);
  for (let i = 0; i < 100; i++) state.table.put(nameOf(200 * i + 1), rowAt(2));
  state.table.delete(nameOf(5000), 2);
  expect(partReadsOf(sql, count(10_099))).toBeLessThan(blocks / 4);
});

test("Lookups of missing keys read each part once, and not again after a merge has rewritten it", () => {
  const { sql, state } = withEvenKeys(3000);
  const { rows } = state.generations.present;
  const lookUp = (): void => {
    for (let i = 0; i < 3000; i++) expect(rows.get(nameOf(((i * 397) % 3000) * 2 + 1))).toBeNull();
  };
  expect(partReadsOf(sql, lookUp)).toBeLessThan(120);
  for (let i = 0; i < 3000; i += 100) state.table.put(nameOf(2 * i), rowAt(2, 200));
  state.checkpoint();
  compactFully(rows);
  expect(partReadsOf(sql, lookUp)).toBeLessThan(20);
});

test("A count that leaves out folders stops after about 10,000 of them, and continues behind the last", () => {
  const { state } = newState();
  const names = Array.from({ length: 11_500 }, (_, i) => `f/${10_000 + i}/x`);
  for (const key of [...names, "f/0", "f/z", "f/z!"]) state.table.put(key, rowAt(0));
  const except = { fold: { length: 2, delimiter: "/" }, suffix: "!" };
  const count = (range: KeyRange): unknown =>
    evaluateRead({ type: "count", range, except }, state, state.machine.state);
  const first = count(allKeys) as { readonly rest: KeyRange };
  expect(first).toMatchObject({ count: 1, isFiltered: true, rest: { to: null } });
  expect(count(first.rest)).toMatchObject({ count: 1, rest: null });
});

test("A transaction looks up each new key once", () => {
  const { table } = newState().state;
  const get = vi.spyOn(LsmTree.prototype, "get");
  const writes = new WriteSet(table, 1);
  for (const key of keys) writes.put(key, rowAt(1), noExpiry);
  expect([...writes.commit()]).toHaveLength(keys.length);
  expect(get).toHaveBeenCalledTimes(keys.length);
});
