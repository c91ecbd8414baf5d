/** Work on many keys needs no SQL statement and no search for each key. */
import { afterEach, expect, test, vi } from "vitest";
import { allKeys } from "../../../src/kv/key-range.ts";
import type { Row } from "../../../src/kv/table.ts";
import { WriteSet } from "../../../src/kv/write-set.ts";
import { Entries } from "../../../src/replica/storage/lsm/entries.ts";
import { LsmTree } from "../../../src/replica/storage/lsm/tree.ts";
import { toName } from "../../../src/replica/storage/lsm/versions.ts";
import { StoredState } from "../../../src/replica/storage/state.ts";
import { prepareTables } from "../../../src/replica/storage/tables/schema.ts";
import { bare } from "../../support/kv/row-defaults.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { compactFully } from "./lsm/compact-fully.ts";

afterEach(() => void vi.restoreAllMocks());

const keys = Array.from({ length: 200 }, (_, i) => `k${1000 + i}`);

function newDatabase(): MemoryDatabase {
  const sql = new MemoryDatabase();
  prepareTables(sql);
  return sql;
}

const openTree = (sql: MemoryDatabase, blockBytes: number, hasHistory = false): LsmTree<string> =>
  new LsmTree(sql, 7, {
    encode: (value) => new TextEncoder().encode(value),
    decode: (data) => new TextDecoder().decode(data),
    owner: { isNeeded: () => hasHistory, onDropped: () => {} },
    limits: { blockBytes, firstLevelBlocks: 2, growth: 100, cacheBytes: 100_000 },
  });

/** Returns a tree whose level 1 is empty, and whose level 2 has lost the blocks of the first 100 keys. */
function treeWithGaps(sql: MemoryDatabase): LsmTree<string> {
  const tree = openTree(sql, 200);
  for (const key of keys) tree.put(key, 1, "old");
  tree.flush();
  tree.compact();
  compactFully(tree);
  for (const key of keys.slice(0, 100)) tree.put(key, 2, null);
  tree.flush();
  compactFully(tree);
  return tree;
}

test("lookups in an empty level or before the first block share their SQL statements", () => {
  const sql = newDatabase();
  const tree = treeWithGaps(sql);
  expect(tree.get("a")).toBeNull();
  const exec = vi.spyOn(sql, "exec");
  for (const key of keys.slice(0, 80)) expect(tree.get(key)).toBeNull();
  expect(exec).not.toHaveBeenCalled();
  expect(keys.slice(100).map((key) => tree.get(key))).toEqual(Array(100).fill("old"));
});

test("a key in a gap that a lookup has seen is found after a flush and after a compaction", () => {
  const tree = treeWithGaps(newDatabase());
  expect(tree.get("a")).toBeNull();
  tree.put("a", 3, "new");
  tree.flush();
  expect(tree.get("a")).toBe("new");
  compactFully(tree);
  expect(tree.get("a")).toBe("new");
});

test.each(["ascending", "descending"] as const)(
  "a scan passes tombstones without a search for each, %s",
  (order) => {
    const tree = openTree(newDatabase(), 16_000);
    for (let i = 0; i < 50; i++) tree.put(`z${i}`, 1, "x".repeat(1000));
    tree.flush();
    tree.compact();
    for (const key of keys) tree.put(key, 2, null);
    tree.flush();
    const rankOf = vi.spyOn(Entries.prototype, "rankOf");
    expect([...tree.range({ from: "k", to: "l" }, order)]).toEqual([]);
    expect(rankOf.mock.calls.length).toBeLessThan(keys.length / 4);
  },
);

test.each([1, 2, 3])("a scan at version %i finds keys with one version and with several", (at) => {
  const tree = openTree(newDatabase(), 16_000, true);
  const versions = { a: [1, 3], b: [1], c: [2, 3], d: [3], e: [1], f: [2, 3], g: [1] };
  for (const [key, all] of Object.entries(versions))
    for (const version of all) tree.put(key, version, `${version}`);
  tree.flush();
  const expected = Object.entries(versions)
    .filter(([, all]) => all[0]! <= at)
    .map(([key, all]) => [key, `${all.findLast((version) => version <= at)}`]);
  expect([...tree.range(allKeys, "ascending", at)]).toEqual(expected);
  expect([...tree.range(allKeys, "descending", at)]).toEqual(expected.toReversed());
});

const rowOf = (bytes: number, fill: number): Row => ({
  ...bare,
  value: new Uint8Array(bytes).fill(fill),
  contentType: null,
  createRevision: 1,
  modRevision: 1,
  version: 1,
});

/** Returns a table with these rows in its blocks, and empty caches. */
function storedTable(rows: readonly (readonly [string, Row])[]): StoredState["table"] {
  const sql = newDatabase();
  const state = new StoredState(sql);
  for (const [key, row] of rows) state.table.put(key, row);
  state.checkpoint();
  return new StoredState(sql).table;
}

test("a scan adds copies of the values in blocks, as far as they fit", () => {
  const table = storedTable([
    ["a", rowOf(0, 0)],
    ["b", { ...rowOf(0, 0), large: { upload: "u", size: 9 } }],
    ["c", rowOf(3000, 1)],
    ["d", rowOf(2000, 2)],
    ["e", rowOf(2000, 3)],
  ]);
  const scan = (valueBytes?: number): (Uint8Array | undefined)[] =>
    table.scan(allKeys, "ascending", 9, valueBytes).map(([, { value }]) => value);
  expect(scan()).toEqual(Array(5).fill(undefined));
  const values = scan(3500);
  expect(values).toEqual([
    new Uint8Array(0),
    undefined,
    undefined,
    rowOf(2000, 2).value,
    undefined,
  ]);
  expect(values[3]!.buffer.byteLength).toBe(2000);
});

test("the deletion of a range looks up only the values that its write set cannot hold", () => {
  const rows = Array.from({ length: 600 }, (_, i) => [`k${1000 + i}`, rowOf(2000, i)] as const);
  const table = storedTable(rows);
  const get = vi.spyOn(LsmTree.prototype, "get");
  const writes = new WriteSet(table, 2);
  const halves = [
    { from: "", to: "k1300" },
    { from: "k1300", to: null },
  ];
  for (const half of halves) for (const key of writes.listKeys(half, 1000)) writes.delete(key);
  const toText = (row: Row): object => ({ ...row, value: `${row.value[0]} ${row.value.length}` });
  expect([...writes.commit()].map(({ before }) => toText(before!))).toEqual(
    rows.map(([, row]) => toText(row)),
  );
  expect(get).toHaveBeenCalledTimes(600 - Math.floor(2 ** 20 / 2000));
  expect(table.count(allKeys, 9)).toBe(0);
});

test("scanned values share small buffers, but no bytes, and later scans and writes leave them unchanged", () => {
  const rows = Array.from({ length: 200 }, (_, i) => [`k${1000 + i}`, rowOf(i * 9, i)] as const);
  const table = storedTable(rows);
  const scan = (): Uint8Array[] =>
    table.scan(allKeys, "ascending", 200, 1e6).map(([, { value }]) => value!);
  const values = scan();
  for (const value of scan()) value.fill(255);
  for (const [key] of rows) table.put(key, { ...rowOf(9, 254), modRevision: 2 });
  expect(values.map((value) => value.toHex())).toEqual(rows.map(([, { value }]) => value.toHex()));
  const sizes = [...new Set(values.map(({ buffer }) => buffer))].map((each) => each.byteLength);
  expect(sizes.length).toBeLessThan(20);
  expect(Math.max(...sizes)).toBe(32 * 1024);
});

test("a scanned value that is stored again does not keep the buffer of its scan", () => {
  const table = storedTable(keys.map((key) => [key, rowOf(100, 1)] as const));
  const { value } = table.scan(allKeys, "ascending", 200, 1e6)[150]![1];
  expect(value!.buffer.byteLength).toBeGreaterThan(100);
  table.put("copy", { ...rowOf(0, 0), value: value! });
  expect(table.get("copy")!.value.buffer.byteLength).toBe(100);
});

test.each([0, 255, 256, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 48 + 1, Number.MAX_SAFE_INTEGER])(
  "a name ends with version %i in seven bytes",
  (version) => {
    const bytes = Buffer.from(toName("k", version), "latin1");
    expect(bytes.toString("hex")).toBe(`6b00${version.toString(16).padStart(14, "0")}`);
  },
);
