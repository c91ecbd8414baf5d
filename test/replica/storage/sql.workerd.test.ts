import { reset, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, describe, expect, test } from "vitest";
import type { RevisionChanges } from "../../../src/kv/changes.ts";
import { type MachineState, initialMachineState } from "../../../src/kv/state-machine.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { maxBatchBytes, maxKeyBytes, maxValueBytes } from "../../../src/protocol/limits.ts";
import { type Entry, asIndex, asTerm } from "../../../src/raft/types.ts";
import type { PersistBatch } from "../../../src/raft/io.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { unpackChunk } from "../../../src/replica/storage/snapshots/chunk.ts";
import { LsmTree } from "../../../src/replica/storage/lsm/tree.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { nothing } from "../../support/raft/persist.ts";
import type { Row } from "../../../src/kv/table.ts";
import { bare } from "../../support/kv/row-defaults.ts";
import { initialConfiguration } from "../../../src/raft/membership.ts";

afterEach(() => reset());

let objects = 0;

/** Runs work on the storage of an object that belongs to no group. */
function onDisk(work: (storage: DurableStorage, sql: SqlStorage) => void): Promise<void> {
  const stub = env.REPLICA.get(env.REPLICA.idFromName(`sql-${objects++}/1`));
  return runInDurableObject(stub, (_, state) =>
    work(new DurableStorage(state.storage), state.storage.sql),
  );
}

/** The changes of the log entry at `index`, whose only command deletes a key. */
function deletion(revision: number, index: number, key: string): RevisionChanges {
  return { revision, index, place: 0, succeeded: true, keys: [{ type: "delete", key }] };
}

/** Returns entries from 1 on, with data of these sizes. */
const sized = (...sizes: number[]): Entry[] =>
  sizes.map((size, i) => ({
    index: asIndex(i + 1),
    term: asTerm(1),
    type: "command",
    data: new Uint8Array(size),
  }));

const appendOf = (entries: readonly Entry[]): PersistBatch => ({ ...nothing, entries });

const counters = { ...initialMachineState, revision: 1, sequence: 1, hash: "ab" };

/** Replaces a state by itself, as a snapshot of one chunk. */
function install(storage: DurableStorage, appliedIndex: number): void {
  const source = storage.state.openExport({ ...counters, appliedIndex });
  const chunk = { place: 0, data: source.read(0).data };
  source.close();
  const configuration = initialConfiguration([{ id: "1", region: "weur" }]);
  const snapshot = { term: asTerm(1), index: asIndex(appliedIndex), configuration };
  storage.persist({ ...nothing, chunk, install: snapshot });
}

/** Saves the counters, and writes the state as before a sleep. */
function save(
  storage: DurableStorage,
  appliedIndex: number,
  more: Partial<MachineState> = {},
): void {
  storage.state.machine.save({ ...counters, appliedIndex, ...more }, [], []);
  storage.state.settle();
}

/** True if a text is anywhere in the stored state. */
const isStored = (sql: SqlStorage, text: string): boolean =>
  ["blocks", "long_values", "parts"].some((table) =>
    [...sql.exec(`SELECT * FROM ${table}`).raw()]
      .flat()
      .some((value) => value instanceof ArrayBuffer && latin1.decode(value).includes(text)),
  );

const latin1 = new TextDecoder("latin1");

/** Returns the size of the segment that begins with an entry. */
const bytesOf = (sql: SqlStorage, first: number): unknown =>
  sql.exec("SELECT length(entries) AS n FROM log WHERE first_index = ?", first).one()["n"];

const segments = (sql: SqlStorage): SqlStorageValue[][] => [
  ...sql.exec("SELECT first_index, last_index FROM log ORDER BY first_index").raw(),
];

/** Returns the number of rows that the work writes, which are billed. */
const rowsWritten = (sql: SqlStorage, work: () => void): number =>
  cursorsOf(sql, work).reduce((sum, cursor) => sum + cursor.rowsWritten, 0);

/** Returns the number of rows that the work reads. */
const rowsRead = (sql: SqlStorage, work: () => void): number =>
  cursorsOf(sql, work).reduce((sum, cursor) => sum + cursor.rowsRead, 0);

function cursorsOf(
  sql: SqlStorage,
  work: () => void,
): readonly SqlStorageCursor<Record<string, SqlStorageValue>>[] {
  const exec = sql.exec.bind(sql);
  const cursors: SqlStorageCursor<Record<string, SqlStorageValue>>[] = [];
  sql.exec = (query: string, ...bindings: unknown[]) => {
    const cursor = exec(query, ...bindings);
    cursors.push(cursor);
    return cursor as never;
  };
  work();
  sql.exec = exec;
  return cursors;
}

describe("A log segment", () => {
  const third = Math.floor(maxBatchBytes / 3);

  test.each([
    ["has a whole batch", [1, 2, 3], [[1, 3]]],
    ["has a batch that just fits", [third, third, third], [[1, 3]]],
    [
      "is split from a batch that is a byte too large",
      [third, third, third, 2],
      [
        [1, 3],
        [4, 4],
      ],
    ],
    [
      "has one entry that exceeds the limit alone",
      [1, 2 * maxBatchBytes, 1, 1],
      [
        [1, 1],
        [2, 2],
        [3, 4],
      ],
    ],
    [
      "has one each of three largest entries",
      Array(3).fill(maxBatchBytes),
      [
        [1, 1],
        [2, 2],
        [3, 3],
      ],
    ],
    ["has entries without data", [0, 0, 0], [[1, 3]]],
  ])("%s", async (_, sizes, expected) => {
    await onDisk((storage, sql) => {
      storage.persist(appendOf(sized(...sizes)));
      expect(segments(sql)).toEqual(expected);
    });
  });

  test("stays under the 2 MB limit of a row with the largest entry that a client can cause", async () => {
    await onDisk((storage, sql) => {
      const largest = maxValueBytes + 3 * maxKeyBytes + 1000;
      storage.persist(appendOf(sized(1000, largest, 1000)));
      const [size] = sql.exec("SELECT max(length(entries)) AS size FROM log").toArray();
      expect(size!["size"]).toBeLessThan(2_000_000);
    });
  });

  test("keeps its first part when truncated in the middle", async () => {
    await onDisk((storage, sql) => {
      storage.persist(appendOf(sized(1, 2, 3, 4)));
      const rest = sized(0, 0, 0, 0, 5, 6).slice(4);
      storage.persist(appendOf(rest));
      storage.persist({ ...appendOf([]), truncateFrom: asIndex(3) });
      expect(segments(sql)).toEqual([[1, 2]]);
      storage.persist({ ...appendOf([]), truncateFrom: asIndex(1) });
      expect(segments(sql)).toEqual([]);
    });
  });
});

describe("Billed rows", () => {
  const row = {
    value: new Uint8Array(10),
    contentType: null,
    ...bare,
    createRevision: 1,
    modRevision: 1,
    version: 1,
  };

  /** Puts random keys, each with a row of the log, and returns the rows written for each. */
  function rowsPerPut(storage: DurableStorage, sql: SqlStorage, more: Partial<Row> = {}): number {
    const puts = 1000;
    const first = storage.log.last.index + 1;
    const written = rowsWritten(sql, () => {
      for (let index = first; index < first + puts; index++) {
        storage.persist(appendOf([{ ...sized(100)[0]!, index: asIndex(index) }]));
        const key = `key ${(index * 7919) % 100_003}`;
        storage.state.table.put(key, {
          ...row,
          ...more,
          createRevision: index,
          modRevision: index,
        });
        storage.state.machine.save(
          { ...counters, appliedIndex: index, revision: index, sequence: index },
          [
            {
              requestId: `${index}`,
              sequence: index,
              result: { type: "put", created: true, revision: index },
            },
          ],
          [],
        );
      }
    });
    return written / puts;
  }

  test.each<[string, Partial<Row>]>([
    ["a put", {}],
    ["a put with metadata", { metadata: "{}" }],
    ["a put with an expiry", { expiresMs: 1e12 }],
    ["a put with a lease", { lease: "1" }],
  ])("%s writes one, in `log`, and shares the others with many", async (_, more) => {
    await onDisk((storage, sql) => {
      expect(rowsPerPut(storage, sql, more)).toBeLessThan(1.2);
    });
  });

  test("an export adds none to later puts", async () => {
    await onDisk((storage, sql) => {
      rowsPerPut(storage, sql);
      const source = storage.state.openExport(storage.state.machine.state);
      expect(rowsPerPut(storage, sql)).toBeLessThan(1.2);
      expect(
        rowsWritten(sql, () => source.close()),
        "may come before a message",
      ).toBe(0);
    });
  });

  test("a chunk reads a bounded number, however many have been replaced since", async () => {
    await onDisk((storage, sql) => {
      const keys = Array.from({ length: 20_000 }, (_, i) => `key ${i}`);
      for (const key of keys) storage.state.table.put(key, row);
      const source = storage.state.openExport({ ...counters, appliedIndex: 1 });
      for (const key of keys) storage.state.table.put(key, { ...row, modRevision: 2 });
      const chunks: ReturnType<typeof source.read>[] = [];
      do {
        const read = rowsRead(sql, () => chunks.push(source.read(chunks.length)));
        expect(read).toBeLessThan(1000);
      } while (!chunks.at(-1)!.isLast);
      const rows = chunks.flatMap(({ data }) => unpackChunk(data).rows);
      expect(rows).toHaveLength(keys.length);
    });
  });

  test("apply batches kept for a long export are deleted gradually, and not read meanwhile", async () => {
    await onDisk((storage, sql) => {
      const saveBatch = (sequence: number): void => {
        storage.state.machine.save(
          { ...counters, appliedIndex: sequence, sequence },
          [
            {
              requestId: `${sequence}`,
              sequence,
              result: { type: "put", created: true, revision: 1 },
            },
          ],
          [],
        );
        storage.state.settle();
      };
      const source = storage.state.openExport(counters);
      const total = dedupWindowSize + 10_000;
      for (let i = 1; i <= total; i++) saveBatch(i);
      source.close();
      const records = [...storage.state.machine.requestRecords()];
      expect(records).toHaveLength(dedupWindowSize);
      for (let i = total + 1; i <= total + 200; i++) saveBatch(i);
      expect(sql.exec("SELECT count(*) AS n FROM machine").one()["n"]).toBeLessThan(
        dedupWindowSize + 300,
      );
    });
  });

  test("a compaction writes one; new segments overwrite the compacted ones", async () => {
    await onDisk((storage, sql) => {
      const append = (index: number): number =>
        rowsWritten(sql, () => {
          storage.persist(appendOf([{ ...sized(1)[0]!, index: asIndex(index) }]));
        });
      const cut = (index: number): number => {
        const compactTo = { term: asTerm(1), index: asIndex(index) };
        return rowsWritten(sql, () => storage.persist({ ...nothing, compactTo }));
      };
      expect([1, 2, 3, 4, 5].map(append)).toEqual([1, 1, 1, 1, 1]);
      expect(cut(3)).toBe(1);
      expect([6, 7, 8, 9].map(append)).toEqual([1, 1, 1, 1]);
      expect(segments(sql).map(([first]) => first)).toEqual([4, 5, 6, 7, 8, 9]);
      expect(cut(8)).toBe(1);
      expect(append(10)).toBe(1);
      // The next compaction deletes the rows that were not overwritten: 5 to 8.
      expect(cut(9)).toBe(1 + 4);
      expect(segments(sql).map(([first]) => first)).toEqual([9, 10]);
      expect(storage.log.bytes).toBe(bytesOf(sql, 10));
      const { log } = new DurableStorage({ sql } as DurableObjectStorage);
      expect([log.base.index, log.last.index, log.bytes]).toEqual([9, 10, storage.log.bytes]);
    });
  });

  test("apply batches that left the dedup window cost none: new ones overwrite them", async () => {
    await onDisk((storage, sql) => {
      const saveBatch = (appliedIndex: number): number =>
        rowsWritten(sql, () => {
          const sequence = (appliedIndex * dedupWindowSize) / 4;
          // Too large to share a row with the next one.
          const changes = [deletion(1, appliedIndex, "k".repeat(50_000))];
          storage.state.machine.save({ ...counters, appliedIndex, sequence }, [], changes);
          storage.state.settle();
        });
      // The first checkpoint also begins the count of garbage.
      for (let index = 1; index <= 12; index++) expect(saveBatch(index)).toBe(index === 1 ? 2 : 1);
      expect(sql.exec("SELECT applied_index FROM machine").toArray()).toHaveLength(4);
    });
  });

  test("small apply batches share rows, so that a start reads few", async () => {
    await onDisk((storage, sql) => {
      const ids = Array.from({ length: 5000 }, (_, i) => `request ${i + 1}`);
      for (const [i, requestId] of ids.entries()) {
        const [sequence, result] = [
          i + 1,
          { type: "put", created: true, revision: i + 1 },
        ] as const;
        const changes = [deletion(sequence, sequence, requestId)];
        const state = { ...counters, appliedIndex: sequence, sequence, revision: sequence };
        storage.state.machine.save(state, [{ requestId, sequence, result }], changes);
        if (sequence % 10 === 0) storage.state.settle();
      }
      const { machine } = new DurableStorage({ sql, sync: () => Promise.resolve() }).state;
      let stored: string[] = [];
      const read = rowsRead(
        sql,
        () => (stored = [...machine.requestRecords()].map(({ requestId }) => requestId)),
      );
      expect(stored).toEqual(ids);
      expect(read).toBeLessThan(10);
      expect(machine.changesAfter(4998)).toMatchObject({
        changes: [{ revision: 4999 }, { revision: 5000 }],
      });
    });
  });

  test("a received snapshot writes few, however many keys it has", async () => {
    const installed = async (keys: number): Promise<number> => {
      let written = 0;
      await onDisk((storage, sql) => {
        for (let i = 0; i < keys; i++) storage.state.table.put(`key ${i}`, row);
        save(storage, 1);
        written = rowsWritten(sql, () => install(storage, 9));
      });
      return written;
    };
    const few = await installed(0);
    expect(few).toBeLessThan(200);
    expect(await installed(500)).toBeLessThan(few + 10);
  });

  test("a batch of a hundred entries writes one, and so does an election", async () => {
    await onDisk((storage, sql) => {
      const entries = sized(...Array<number>(100).fill(100));
      expect(rowsWritten(sql, () => storage.persist(appendOf(entries)))).toBe(1);
      const hardState = { term: asTerm(2), vote: "1" };
      expect(rowsWritten(sql, () => storage.persist({ ...appendOf([]), hardState }))).toBe(1);
    });
  });
});

test("History that an export kept from deletion is deleted later", async () => {
  await onDisk((storage, sql) => {
    const old = { ...bare, value: new TextEncoder().encode("replaced"), contentType: null };
    const row = { ...old, createRevision: 1, modRevision: 1, version: 1 };
    storage.state.table.put("a", row);
    save(storage, 1, { retention: { keepMs: 1, since: 0, gone: 0 } });
    storage.state.history.add({ key: "a", row, untilRevision: 2, untilMs: 5 });
    storage.state.table.put("a", { ...row, value: new Uint8Array(1), modRevision: 2 });
    const { history } = storage.state;
    const source = storage.state.openExport({ ...counters, revision: 2 });
    history.deleteUpTo(2);
    save(storage, 2, { revision: 2 });
    expect(history.listAfter(0, 9)).toHaveLength(1);
    expect(isStored(sql, "replaced")).toBe(true);
    source.close();
    save(storage, 3, { revision: 2 });
    expect(history.listAfter(0, 9)).toEqual([]);
    storage.state.table.put("b", { ...row, value: new Uint8Array(1), modRevision: 3 });
    save(storage, 4, { revision: 3 });
    expect(isStored(sql, "replaced"), "after a write beside it").toBe(false);
  });
});

test("An entry of an unknown type, written by newer code, is an error", async () => {
  await onDisk((storage, sql) => {
    storage.persist(appendOf(sized(10)));
    const packed = [[1, 1, 9, new Uint8Array(10)]];
    sql.exec("UPDATE log SET entries = ?", toBytes(packed));
    expect(() => storage.log.slice(asIndex(1), asIndex(1), 99)).toThrow(
      "entry 1/1 has type 9; this code knows noop, command, configuration",
    );
  });
});

test("Parts that a view can read are deleted when it is closed, though another one is always open", async () => {
  await onDisk((storage, sql) => {
    const parts = (): unknown[] =>
      sql
        .exec("SELECT upload || '/' || part AS name FROM parts ORDER BY name")
        .toArray()
        .map((row) => row["name"]);
    save(storage, 1);
    for (const upload of ["a", "b", "c"])
      storage.state.uploads.putPart(upload, 0, Uint8Array.of(1));
    for (const upload of ["a", "b", "c"]) {
      storage.state.uploads.put(upload, { state: "retired", parts: 1, bytes: 1, dueMs: 0 });
    }
    const first = storage.state.openView(counters.revision);
    storage.state.uploads.delete("a");
    const second = storage.state.openView(counters.revision);
    storage.state.uploads.delete("b");
    save(storage, 2);
    expect(parts()).toEqual(["a/0", "b/0", "c/0"]);
    first.close();
    save(storage, 3);
    expect(parts()).toEqual(["b/0", "c/0"]);
    const third = storage.state.openView(counters.revision);
    // An upload of the same id has begun again.
    storage.state.uploads.putPart("b", 1, Uint8Array.of(1));
    storage.state.uploads.put("b", { state: "staging", parts: 1, bytes: 1, dueMs: 0 });
    second.close();
    save(storage, 4);
    expect(parts()).toEqual(["b/1", "c/0"]);
    third.close();
  });
});

test("A page of a view examines no large values far beyond it, which SQLite would read", async () => {
  await onDisk((storage, sql) => {
    const value = new Uint8Array(20_000);
    const row = {
      value,
      contentType: null,
      ...bare,
      createRevision: 1,
      modRevision: 1,
      version: 1,
    };
    for (let n = 0; n < 200; n++) storage.state.table.put(`k${1000 + n}`, row);
    save(storage, 1);
    const view = storage.state.openView(counters.revision);
    const read = rowsRead(sql, () => {
      expect(view.rows({ from: "", to: null }, 100_000).rows).toHaveLength(4);
    });
    expect(read).toBeLessThan(50);
    view.close();
  });
});

test("Keys that an export has kept after a deletion go with the log, since perhaps no write follows", async () => {
  await onDisk((storage, sql) => {
    const value = new TextEncoder().encode("secret");
    const revisions = { createRevision: 1, modRevision: 1, version: 1 };
    storage.state.table.put("a", { ...bare, ...revisions, value, contentType: null });
    storage.persist(appendOf(sized(10, 10)));
    save(storage, 1);
    const source = storage.state.openExport(counters);
    storage.state.deleteAll();
    save(storage, 2, { revision: 2, deletedAt: 2 });
    expect(isStored(sql, "secret")).toBe(true);
    source.close();
    storage.persist({ ...nothing, compactTo: { term: asTerm(1), index: asIndex(2) } });
    expect(isStored(sql, "secret")).toBe(false);
  });
});

describe("The schema", () => {
  const version = (sql: SqlStorage): unknown =>
    sql.exec("SELECT value FROM meta WHERE name = 'schema_version'").one()["value"];

  test.each(["9", "4"])(
    "of an unknown version, %s, is refused and left unchanged",
    async (other) => {
      await onDisk((_, sql) => {
        sql.exec("UPDATE meta SET value = ? WHERE name = 'schema_version'", other);
        expect(() => new DurableStorage({ sql } as DurableObjectStorage)).toThrow(
          `storage has schema version ${other}; this code knows 5, 6, 7, 8`,
        );
        expect(version(sql)).toBe(other);
      });
    },
  );

  test("has a version that releases 0.1 and 0.2 refuse, since they cannot read the keys", async () => {
    await onDisk((_, sql) => expect(Number(version(sql))).toBeGreaterThan(7));
  });

  test("is the same after each installed snapshot", async () => {
    await onDisk((storage, sql) => {
      const described = (): unknown[] =>
        sql
          .exec<{ name: string }>("SELECT name FROM sqlite_master ORDER BY name")
          .toArray()
          .map(({ name }) => [
            name,
            sql.exec("SELECT * FROM pragma_table_info(?)", name).toArray(),
          ]);
      const before = described();
      for (const appliedIndex of [1, 2, 3]) {
        install(storage, appliedIndex);
        expect(described()).toEqual(before);
      }
    });
  });

  test("[V9] keeps copies of the term and the vote without another written row", async () => {
    await onDisk((storage, sql) => {
      const hardState = { term: asTerm(2 ** 40), vote: "2" };
      expect(rowsWritten(sql, () => storage.persist({ ...nothing, hardState }))).toBe(1);
      expect(storage.hardState).toEqual(hardState);
      const copies = sql.exec("SELECT term_copy AS term, vote_copy AS vote FROM raft").one();
      expect(copies).toEqual(hardState);
    });
  });

  test("is created once: opening it again writes nothing", async () => {
    await onDisk((_storage, sql) => {
      const written = rowsWritten(
        sql,
        () => void new DurableStorage({ sql } as DurableObjectStorage),
      );
      expect(written).toBe(0);
    });
  });
});

test("Deleted rows no longer count as used space", async () => {
  await onDisk((storage) => {
    const emptyBytes = storage.usedBytes;
    const revisions = { createRevision: 1, modRevision: 1, version: 1 };
    const value = new Uint8Array(maxValueBytes);
    const row = { ...bare, ...revisions, value, contentType: null };
    for (const key of ["a", "b"]) storage.state.table.put(key, row);
    save(storage, 1);
    expect(storage.usedBytes).toBeGreaterThan(2 * maxValueBytes);
    for (const key of ["a", "b"]) storage.state.table.delete(key, 2);
    while (storage.state.needsCompaction) storage.state.compactSome();
    expect(storage.usedBytes).toBeLessThan(emptyBytes + 10_000);
  });
});

describe("A map with hundreds of blocks", () => {
  const limits = { blockBytes: 200, firstLevelBlocks: 3, growth: 4, cacheBytes: 1000 };
  const open = (sql: SqlStorage): LsmTree<Uint8Array> =>
    new LsmTree(sql, 7, {
      encode: (value) => value,
      decode: (data) => data,
      owner: { isNeeded: () => false, onDropped: () => {} },
      limits,
    });

  /** Each step has a new instance, like each write to a namespace that is seldom written. */
  function fill(sql: SqlStorage): void {
    for (let i = 0; i < 600; i++) {
      const map = open(sql);
      map.put(String((i * 7919) % 1000), 1, new Uint8Array(50));
      map.flush();
      for (let step = 0; step < 4; step++) open(sql).compact();
    }
  }

  test("serves the first read of an instance from a few rows", () =>
    onDisk((_, sql) => {
      fill(sql);
      expect(sql.exec("SELECT count(*) AS n FROM blocks").one()["n"]).toBeGreaterThan(200);
      expect(rowsRead(sql, () => expect(open(sql).get("0")).toHaveLength(50))).toBeLessThan(30);
    }));

  test("keeps its levels small although no instance lives for long", () =>
    onDisk((_, sql) => {
      fill(sql);
      const levels = sql.exec<{ level: number; n: number }>(
        "SELECT level, count(*) AS n FROM blocks GROUP BY level",
      );
      for (const { level, n } of levels) expect(n).toBeLessThan(3 * 4 ** (level - 1) + 10);
    }));
});

test("[V8] A table `parts` without a rowid is converted in the runtime's SQLite", () =>
  onDisk((_, sql) => {
    sql.exec("DROP TABLE parts");
    sql.exec(
      "CREATE TABLE parts (upload TEXT, part INTEGER, data BLOB, PRIMARY KEY (upload, part)) WITHOUT ROWID",
    );
    const start = () => new DurableStorage({ sql, sync: async () => {} }).state;
    const parts = Array.from({ length: 20 }, (__, part) => part);
    const old = start();
    for (const part of parts) old.uploads.putPart("u", part, new Uint8Array(500_000).fill(part));
    old.uploads.put("u", { state: "used", parts: parts.length, bytes: 1, dueMs: null });
    old.checkpoint();
    const before = sql.databaseSize;

    const state = start();
    state.uploads.part("u", 0);
    for (let i = 0; i < 100 && state.needsCompaction; i++) state.compactSome();
    const tables = sql.exec("SELECT sql FROM sqlite_master WHERE name GLOB 'parts*'").toArray();
    expect(tables).toEqual([{ sql: expect.not.stringContaining("WITHOUT ROWID") }]);
    expect(sql.databaseSize).toBeLessThan(1.05 * before);

    const converted = start();
    expect(parts.map((part) => converted.uploads.part("u", part)!.at(-1))).toEqual(parts);
    expect(converted.needsCompaction).toBe(false);
  }));
