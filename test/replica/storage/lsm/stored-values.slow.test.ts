/** Each stored value is in one entry, or its owner has been told that it is not any more. */
import { expect, test } from "vitest";
import { allKeys, compareKeys, isInRange } from "../../../../src/kv/key-range.ts";
import { Random } from "../../../../src/raft/random.ts";
import { type LegacyLevel, LsmTree, newest } from "../../../../src/replica/storage/lsm/tree.ts";
import { prepareTables } from "../../../../src/replica/storage/tables/schema.ts";
import { MemoryDatabase } from "../../../support/storage/sqlite.ts";
import { compactFully } from "./compact-fully.ts";

interface Version {
  readonly key: string;
  readonly version: number;
  readonly value: string | null;
}

const keys = ["", "\0", "a", "a\0", "\ufeff", "😀", "long".repeat(80)].flatMap((key) =>
  Array.from({ length: 4 }, (_, i) => `${key}${i}`),
);

/** A map with views, a history that begins and ends, and rows of another format that are converted. */
class Walk {
  readonly #random: Random;
  readonly #sql = new MemoryDatabase();
  readonly #map: LsmTree<string>;
  /** In the order of their versions. */
  readonly #versions: Version[] = [];
  #unconverted: readonly Version[];
  readonly #views: number[] = [];
  #historyAfter = 0;
  readonly #stored = new Set<string>();
  #ids = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
    prepareTables(this.#sql);
    for (let version = 1; version < 60; version++) this.#versions.push(this.#draw(version));
    const all = this.#versions.toSorted(
      (a, b) => compareKeys(a.key, b.key) || a.version - b.version,
    );
    this.#unconverted = all;
    const legacyLevel: LegacyLevel<string> = {
      versions: (range, order) => {
        const found = all.filter(({ key }) => isInRange(key, range));
        return order === "ascending" ? found : found.toReversed();
      },
    };
    this.#map = new LsmTree<string>(this.#sql, 7, {
      encode: (text) => {
        const id = String(this.#ids++);
        this.#stored.add(id);
        return new TextEncoder().encode(`<${id}>${text}`);
      },
      decode: (data) => new TextDecoder().decode(data).split(">")[1]!,
      legacyLevel,
      owner: {
        isNeeded: (version, until) =>
          until > this.#historyAfter || this.#views.some((view) => version <= view && view < until),
        onDropped: (data) => expect(this.#stored.delete(idsIn(data)[0]!)).toBe(true),
      },
      limits: {
        blockBytes: this.#pick([100, 400]),
        firstLevelBlocks: this.#random.between(1, 3),
        growth: this.#random.between(1, 3),
        cacheBytes: 1000,
      },
    });
  }

  run(steps: number): void {
    for (let step = 0; step < steps; step++) {
      const added = this.#draw(60 + step);
      this.#put(added);
      this.#act(added.version);
      if (this.#unconverted.length === 0)
        expect(this.#storedIds()).toEqual([...this.#stored].sort());
      if (step % 5 === 0) this.#check(added.version);
    }
  }

  #put({ key, version, value }: Version): void {
    const before = this.#versions.findLast((each) => each.key === key);
    this.#versions.push({ key, version, value });
    this.#map.put(key, version, value);
    // As a history adds the row that was replaced.
    if (!before?.value || this.#historyAfter === newest) return;
    this.#map.putEarlier(key, before.version, before.value);
    this.#map.putEarlier(key, version, null);
  }

  #act(version: number): void {
    const kind = this.#random.between(0, 20);
    if (kind < 5) this.#map.flush();
    else if (kind < 10) this.#map.compact();
    else if (kind === 10)
      compactFully(this.#map, this.#pick([allKeys, { from: "a1", to: "\ufeff2" }]));
    else if (kind < 13) this.#views.push(version);
    else if (kind < 16) this.#views.shift();
    else if (kind === 16) this.#historyAfter = this.#historyAfter === newest ? version : newest;
    else if (this.#unconverted.length > 0) {
      this.#map.addConverted(this.#unconverted.slice(-9).toReversed());
      this.#unconverted = this.#unconverted.slice(0, -9);
      if (this.#unconverted.length === 0) this.#map.dropLegacyLevel();
    }
  }

  #check(version: number): void {
    const oldest = Math.min(this.#historyAfter, version);
    for (const at of [newest, this.#pick([version, ...this.#views]), oldest]) {
      const last = new Map(
        this.#versions.filter((each) => each.version <= at).map((each) => [each.key, each.value]),
      );
      const expected = [...last]
        .filter(([, value]) => value !== null)
        .toSorted(([a], [b]) => compareKeys(a, b));
      expect([...this.#map.range(allKeys, "ascending", at)]).toEqual(expected);
      expect([...this.#map.range(allKeys, "descending", at)]).toEqual(expected.toReversed());
      const key = this.#pick(keys);
      expect(this.#map.get(key, at)).toBe(last.get(key) ?? null);
    }
  }

  #storedIds(): string[] {
    return this.#sql
      .exec("SELECT * FROM blocks WHERE map = 7")
      .toArray()
      .flatMap((row) => Object.values(row))
      .flatMap((value) => (value instanceof ArrayBuffer ? idsIn(new Uint8Array(value)) : []))
      .sort();
  }

  #draw(version: number): Version {
    const key = this.#random.between(0, 2) === 0 ? keys[5]! : this.#pick(keys);
    return { key, version, value: this.#random.between(0, 2) === 0 ? null : `v${version}` };
  }

  #pick<T>(all: readonly T[]): T {
    return all[this.#random.between(0, all.length - 1)]!;
  }
}

const idsIn = (data: Uint8Array): string[] =>
  [...new TextDecoder().decode(data).matchAll(/<(\d+)>/g)].map(([, id]) => id!);

test.each([1, 2, 3, 4])(
  "Versions that can be read stay, and others release their values (seed %i)",
  (seed) => {
    new Walk(seed).run(200);
  },
);

test("Versions of a key that fill many blocks are released once nobody can read them", () => {
  const sql = new MemoryDatabase();
  prepareTables(sql);
  const stored = new Set<number>();
  let hasHistory = true;
  const map = new LsmTree<number>(sql, 7, {
    encode: (value) => {
      stored.add(value);
      return new Uint8Array(50).fill(value);
    },
    decode: (data) => data[0]!,
    owner: {
      isNeeded: () => hasHistory,
      onDropped: (data) => expect(stored.delete(data[0]!)).toBe(true),
    },
    limits: { blockBytes: 400, firstLevelBlocks: 4, growth: 4, cacheBytes: 1000 },
  });
  const settle = (): void => {
    map.flush();
    for (let i = 0; i < 200; i++) map.compact();
    compactFully(map);
  };
  map.put("a", 1, 201);
  for (let version = 1; version <= 200; version++) map.put("hot", version, version);
  map.put("z", 1, 202);
  settle();
  expect(stored.size).toBe(202);
  hasHistory = false;
  settle();
  expect(stored).toEqual(new Set([200, 201, 202]));
  for (const key of ["a", "hot", "z"]) map.put(key, 300, null);
  settle();
  expect(stored).toEqual(new Set());
  expect(sql.exec("SELECT id FROM blocks").toArray()).toEqual([]);
});
