/** A limit of the platform is no damage, and leaves nothing behind that looks like damage. */
import { execFileSync } from "node:child_process";
import { deserialize } from "node:v8";
import { afterEach, describe, expect, test, vi } from "vitest";
import { fromBytes, storedDecoder, toBytes } from "../../../src/protocol/codec.ts";
import { fromStored, fromStoredJson, isDamage } from "../../../src/replica/object/damage.ts";
import { writeMeta } from "../../../src/replica/object/meta.ts";
import type { SqlDatabase } from "../../../src/replica/ports.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { prepareTables } from "../../../src/replica/storage/tables/schema.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";

afterEach(() => void vi.restoreAllMocks());

function errorOf(work: () => unknown): unknown {
  try {
    work();
    return null;
  } catch (error) {
    return error;
  }
}

const full = new Error("database or disk is full: SQLITE_FULL");

/** Returns a database that refuses each write after the first ones, and undoes nothing. */
function fullAfter(database: MemoryDatabase, writes: number): SqlDatabase {
  let left = writes;
  const exec: MemoryDatabase["exec"] = (query, ...bindings) => {
    if (!query.startsWith("SELECT") && left-- <= 0) throw full;
    return database.exec(query, ...bindings);
  };
  return { exec, databaseSize: 0 };
}

const contentOf = (sql: MemoryDatabase): unknown[] =>
  ["name, sql FROM sqlite_master", "* FROM meta", "* FROM raft"].map((rows) =>
    sql.exec(`SELECT ${rows} ORDER BY 1`).toArray(),
  );

function created(): MemoryDatabase {
  const sql = new MemoryDatabase();
  prepareTables(sql);
  return sql;
}

describe("[V4] The creation of the tables", () => {
  function ofEarlierSchema(): MemoryDatabase {
    const sql = created();
    for (const table of ["blocks", "long_values"]) sql.exec(`DROP TABLE ${table}`);
    writeMeta(sql, "schema_version", 7);
    return sql;
  }

  test.each([
    ["a new object", () => new MemoryDatabase(), 11],
    ["an earlier schema", ofEarlierSchema, 4],
  ])("of %s is completed after a failure of any statement", (_, begin, statements) => {
    for (let writes = 0; writes < statements; writes++) {
      const sql = begin();
      expect(errorOf(() => prepareTables(fullAfter(sql, writes)))).toBe(full);
      prepareTables(sql);
      expect(contentOf(sql)).toEqual(contentOf(created()));
    }
    prepareTables(fullAfter(begin(), statements));
  });

  test.each([
    ["an identity", ["INSERT INTO meta VALUES ('group', '{}')"]],
    ["a term", ["UPDATE raft SET term = 1"]],
    ["no row for its term", ["DELETE FROM raft"]],
    ["a state without a log", ["DROP TABLE log"]],
  ])("is not repeated for an object with %s", (_, statements) => {
    const sql = created();
    for (const statement of [...statements, "DROP TABLE long_values"]) sql.exec(statement);
    const before = contentOf(sql);
    errorOf(() => new DurableStorage({ sql, sync: async () => {} }));
    expect(contentOf(sql)).toEqual(before);
  });
});

describe("[V4] A decoder", () => {
  const overflow = (): never => overflow();

  /** Node ends a worker thread that fails to allocate a buffer, so the main thread of another process tries it. */
  function allocateHugeBuffer(): never {
    const program = `try { new ArrayBuffer(Number.MAX_SAFE_INTEGER); }
      catch (error) { process.stdout.write(v8.serialize(error)); }`;
    throw deserialize(execFileSync(process.execPath, ["--eval", program]));
  }

  // The engine's own errors, since only their wording tells them from those of wrong data.
  test.each([
    ["buffer", allocateHugeBuffer],
    ["string", () => "x".repeat(2 ** 31)],
    ["stack frame", overflow],
  ])("that gets no memory for a %s has found no damage", (_, allocate) => {
    const limit = errorOf(allocate);
    expect(limit).toBeInstanceOf(RangeError);
    const fail = (): never => {
      throw limit;
    };
    const bytes = toBytes([1]);
    vi.spyOn(Object.getPrototypeOf(storedDecoder), "decode").mockImplementation(fail);
    vi.spyOn(JSON, "parse").mockImplementationOnce(fail);
    const reads = [() => fromStoredJson("1"), () => fromStored(bytes), () => fromBytes(bytes)];
    expect(reads.map(errorOf)).toEqual([limit, limit, limit]);
    expect(isDamage(limit)).toBe(false);
  });

  test("finds damage in data that is cut or too long", () => {
    const bytes = toBytes([{ key: "é".repeat(300) }, new Uint8Array(300), 2 ** 40, 0.5]);
    const wrong = [...bytes.keys()].map((length) => bytes.slice(0, length));
    for (const each of [...wrong, Uint8Array.of(...bytes, 0)])
      expect(errorOf(() => fromStored(each))).toSatisfy(isDamage);
    expect(errorOf(() => fromStoredJson("{"))).toSatisfy(isDamage);
  });
});
