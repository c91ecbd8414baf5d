/** Keys in shared rows, against a map, with small blocks and a crash at every statement. */
import { describe, expect, test } from "vitest";
import {
  allKeys,
  compareKeys,
  isInRange,
  type KeyRange,
  prefixRange,
} from "../../../../src/kv/key-range.ts";
import { LsmTree } from "../../../../src/replica/storage/lsm/tree.ts";
import { prepareTables } from "../../../../src/replica/storage/tables/schema.ts";
import { Random } from "../../../../src/raft/random.ts";
import { MemoryDatabase } from "../../../support/storage/sqlite.ts";
import { compactFully } from "./compact-fully.ts";

const limits = { blockBytes: 200, firstLevelBlocks: 3, growth: 2, cacheBytes: 1000 };

/** Fails at a statement as if the object ended there. */
class FailingDatabase {
  readonly database = new MemoryDatabase();
  statementsUntilCrash = Number.POSITIVE_INFINITY;

  readonly exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (!query.startsWith("SELECT") && this.statementsUntilCrash-- <= 0) throw new Error("crash");
    return this.database.exec(query, ...bindings);
  };

  get databaseSize(): number {
    return this.database.databaseSize;
  }

  transaction(work: () => void): void {
    this.database.begin();
    try {
      work();
      this.database.commit();
    } catch (error) {
      this.database.rollback();
      throw error;
    }
  }
}

/** All versions of each key, as a model. */
class Model {
  readonly #versions = new Map<
    string,
    { readonly version: number; readonly text: string | null }[]
  >();

  put(key: string, version: number, text: string | null): void {
    const versions = this.#versions.get(key) ?? [];
    this.#versions.set(key, versions);
    versions.push({ version, text });
  }

  get(key: string, version: number): string | null {
    return this.#versions.get(key)?.findLast((each) => each.version <= version)?.text ?? null;
  }

  versionAfter(key: string, version: number): number | null {
    return this.#versions.get(key)?.find((each) => each.version > version)?.version ?? null;
  }

  range(range: KeyRange, version: number): (readonly [string, string])[] {
    return [...this.#versions.keys()]
      .filter((key) => isInRange(key, range) && this.get(key, version) !== null)
      .toSorted(compareKeys)
      .map((key) => [key, this.get(key, version)!] as const);
  }
}

const keys = ["", "\0", "a", "a\0", "a\0b", "aa", "é", "\ufeff", "\uffee", "😀", "😀a"].flatMap(
  (key) => Array.from({ length: 12 }, (_, i) => `${key}${i}`),
);

describe.each([1, 2, 3, 4])("seed %i", (seed) => {
  test("a map of blocks has the versions that can be read, after a crash at any statement", () => {
    const random = new Random(seed);
    const pick = <T>(all: readonly T[]): T => all[random.between(0, all.length - 1)]!;
    const sql = new FailingDatabase();
    prepareTables(sql.database);
    // Versions from here on stay readable.
    let oldest = 1;
    const open = (): LsmTree<string> =>
      new LsmTree(sql, 7, {
        encode: (value) => new TextEncoder().encode(value),
        decode: (data) => new TextDecoder().decode(data),
        owner: { isNeeded: (_version, replacedAt) => replacedAt > oldest, onDropped: () => {} },
        limits,
      });
    const model = new Model();
    let map = open();
    let sinceCheckpoint: [string, number, string | null][] = [];
    let compacted: KeyRange = allKeys;
    let cursor: ReturnType<typeof map.compactRange> = null;
    const check = (): void => {
      for (const version of [
        oldest,
        random.between(oldest, oldest + 50),
        Number.MAX_SAFE_INTEGER,
      ]) {
        const range = { from: pick(keys), to: pick([...keys, null]) };
        const expected = model.range(range, version);
        const ascending = [...map.range(range, "ascending", version)];
        expect(ascending).toEqual(expected);
        const descending = [...map.range(range, "descending", version)];
        expect(descending).toEqual(expected.toReversed());
        const key = pick(keys);
        expect(map.get(key, version)).toBe(model.get(key, version));
        if (model.get(key, version) !== null)
          expect(map.versionAfter(key, version)).toBe(model.versionAfter(key, version));
      }
    };
    for (let version = 1; version < 600; version++) {
      const key = random.between(0, 3) === 0 ? keys[5]! : pick(keys);
      const value = random.between(0, 3) === 0 ? null : `${version}`.repeat(random.between(1, 9));
      model.put(key, version, value);
      map.put(key, version, value);
      sinceCheckpoint.push([key, version, value]);
      if (version % 50 === 0) oldest = random.between(Math.max(oldest, version - 60), version);
      if (version % 5 !== 0) continue;
      if (cursor === null) compacted = pick([allKeys, { from: pick(keys), to: pick(keys) }]);
      for (let statement = 0, isDone = false; !isDone; statement++) {
        sql.statementsUntilCrash = statement;
        try {
          sql.transaction(() => {
            if (version % 15 === 0) map.flush();
            else map.compact();
            let next = map.compactRange(compacted, cursor);
            for (let i = 0; i < 5 && next !== null; i++) next = map.compactRange(compacted, next);
            cursor = next;
          });
          isDone = true;
        } catch (error) {
          expect(error).toEqual(new Error("crash"));
          map = open();
          for (const [name, at, content] of sinceCheckpoint) {
            map.put(name, at, content);
          }
        }
      }
      if (version % 15 === 0) sinceCheckpoint = [];
      check();
    }
  });
});

test("The first key of a queue is found without those deleted before it", () => {
  const database = new MemoryDatabase();
  prepareTables(database);
  let queries = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    queries++;
    return database.exec(query, ...bindings);
  };
  const map = new LsmTree<true>({ exec, databaseSize: 0 }, 7, {
    encode: () => new Uint8Array(0),
    decode: () => true,
    owner: { isNeeded: () => false, onDropped: () => {} },
    limits: { ...limits, firstLevelBlocks: 1000 },
  });
  const nameOf = (i: number): string => `due/${String(i).padStart(5, "0")}`;
  const first = (range = prefixRange("due/")): string | undefined => {
    for (const [key] of map.range(range, "ascending")) return key;
    return undefined;
  };
  for (let i = 0; i < 1000; i++) map.put(nameOf(i), 0, true);
  map.flush();
  for (let i = 0; i < 900; i++) map.put(nameOf(i), 0, null);
  map.flush();
  expect(first()).toBe(nameOf(900));
  queries = 0;
  expect(first()).toBe(nameOf(900));
  expect(queries).toBeLessThan(10);
  expect(first({ from: "due/", to: nameOf(900) })).toBeUndefined();
  map.put(nameOf(7), 0, true);
  expect(first()).toBe(nameOf(7));
  for (let i = 0; i < 1000; i++) map.put(nameOf(i), 0, null);
  expect([first(), first()]).toEqual([undefined, undefined]);
  map.put(nameOf(3), 0, true);
  expect(first()).toBe(nameOf(3));
});

test("Deleted keys beside each other are passed once, and their earlier versions stay readable", () => {
  const database = new MemoryDatabase();
  prepareTables(database);
  let decoded = 0;
  const map = new LsmTree<true>(database, 7, {
    encode: () => new Uint8Array(0),
    decode: () => {
      decoded++;
      return true;
    },
    owner: { isNeeded: () => true, onDropped: () => {} },
    limits: { ...limits, blockBytes: 4000 },
  });
  const nameOf = (i: number): string => `job:${String(i).padStart(5, "0")}`;
  for (let i = 0; i < 2000; i++) map.put(nameOf(i), i + 1, true);
  map.flush();
  // Otherwise the deletions are beside the values, which are then not read.
  for (let i = 0; i < 100; i++) map.compact();
  for (let i = 0; i < 1000; i++) map.put(nameOf(i), 3000 + i, null);
  map.flush();
  const first = (range: KeyRange, version?: number): string | undefined =>
    map.range(range, "ascending", version).next().value?.[0];
  for (const range of [allKeys, prefixRange("job:")]) {
    expect(first(range)).toBe(nameOf(1000));
    decoded = 0;
    expect(first(range)).toBe(nameOf(1000));
    expect(decoded).toBeLessThan(10);
    expect(first(range, 3500)).toBe(nameOf(501));
  }
  map.put("a", 4000, true);
  for (const _ of [1, 2]) {
    decoded = 0;
    const search = map.range(allKeys, "ascending");
    expect([search.next().value?.[0], search.next().value?.[0]]).toEqual(["a", nameOf(1000)]);
  }
  expect(decoded).toBeLessThan(10);
  map.put("a", 4001, null);
  for (let i = 1000; i < 2000; i++) map.put(nameOf(i), 5000 + i, null);
  expect([first(allKeys), first(allKeys)]).toEqual([undefined, undefined]);
  map.putEarlier(nameOf(7), 8000, true);
  expect([first(allKeys), first(prefixRange("job:"))]).toEqual([nameOf(7), nameOf(7)]);
});

test("A key that is added during a search is not hidden from later ones", () => {
  const database = new MemoryDatabase();
  prepareTables(database);
  const map = new LsmTree<true>(database, 7, {
    encode: () => new Uint8Array(0),
    decode: () => true,
    owner: { isNeeded: () => false, onDropped: () => {} },
  });
  for (const key of ["a", "z"]) map.put(key, 1, true);
  for (let i = 100; i < 300; i++) map.put(`job ${i}`, 1, null);
  const search = map.range(allKeys, "ascending");
  search.next();
  map.put("job new", 2, true);
  expect(search.next().value?.[0]).toBe("z");
  expect([...map.range(allKeys, "ascending")].map(([key]) => key)).toEqual(["a", "job new", "z"]);
});

test("Nor is one that is added after the key at which the search continues", () => {
  const database = new MemoryDatabase();
  prepareTables(database);
  const map = new LsmTree<true>(database, 7, {
    encode: () => new Uint8Array(0),
    decode: () => true,
    owner: { isNeeded: () => false, onDropped: () => {} },
  });
  for (const key of ["a", "b", "z"]) map.put(key, 1, true);
  for (let i = 100; i < 300; i++) map.put(`job ${i}`, 1, null);
  const search = map.range(allKeys, "ascending");
  search.next();
  map.put("job new", 2, true);
  expect([search.next().value?.[0], search.next().value?.[0]]).toEqual(["b", "z"]);
  const found = [...map.range(allKeys, "ascending")].map(([key]) => key);
  expect(found).toEqual(["a", "b", "job new", "z"]);
});

test("A move to the next level writes few rows although the entries belong in many", () => {
  const database = new MemoryDatabase();
  prepareTables(database);
  let written = 0;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (!/^\s*SELECT/.test(query)) written++;
    return database.exec(query, ...bindings);
  };
  const map = new LsmTree<Uint8Array>({ exec, databaseSize: 0 }, 7, {
    encode: (value) => value,
    decode: (data) => data,
    owner: { isNeeded: () => false, onDropped: () => {} },
    limits: { ...limits, blockBytes: 2000 },
  });
  const nameOf = (i: number): string => String(i).padStart(5, "0");
  for (let i = 0; i < 2000; i++) map.put(nameOf(i), 1, new Uint8Array(50));
  map.flush();
  for (let i = 0; i < 200; i++) map.compact();
  compactFully(map);
  for (let i = 0; i < 2000; i += 50) map.put(nameOf(i), 2, new Uint8Array([1]));
  map.flush();
  let [most, all] = [0, 0];
  let cursor: ReturnType<typeof map.compactRange> = null;
  for (let i = 0; i < 50; i++) {
    written = 0;
    cursor = map.compactRange(allKeys, cursor);
    most = Math.max(most, written);
    all += written;
    const changed = [...map.range(allKeys, "ascending")].filter(([, value]) => value[0] === 1);
    expect(changed).toHaveLength(40);
  }
  // Of each level.
  expect(most).toBeLessThan(30);
  expect(all).toBeGreaterThan(30);
});

test("A list does not read all versions of a key", () => {
  const database = new MemoryDatabase();
  prepareTables(database);
  let decoded = 0;
  const map = new LsmTree<number>(database, 7, {
    encode: (value) => new Uint8Array([value % 256]),
    decode: (data) => {
      decoded++;
      return data[0]!;
    },
    owner: { isNeeded: () => true, onDropped: () => {} },
  });
  for (let version = 1; version <= 9000; version++) map.put("hot", version, version);
  map.put("other", 9001, 1);
  map.flush();
  for (const order of ["ascending", "descending"] as const) {
    const found = [...map.range(allKeys, order)].map(([key]) => key);
    expect(found.toSorted()).toEqual(["hot", "other"]);
    expect([...map.range(allKeys, order, 300)]).toEqual([["hot", 300 % 256]]);
  }
  expect(map.versionAfter("hot", 300)).toBe(301);
  expect(decoded).toBeLessThan(100);
});
