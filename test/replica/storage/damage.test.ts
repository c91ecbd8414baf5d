/** The storage notices each kind of damage when it reads the data, and takes nothing else for damage. */
import { DatabaseSync } from "node:sqlite";
import { describe, expect, test } from "vitest";
import type { Command } from "../../../src/kv/command.ts";
import { allKeys, nextKey } from "../../../src/kv/key-range.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm } from "../../../src/raft/types.ts";
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { expectIntactStorage } from "../../support/storage/intact-storage.ts";
import { foundedBy } from "../../support/raft/members.ts";
import { nothing } from "../../support/raft/persist.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { utf8 } from "../../support/kv/state-machine-harness.ts";
import { StoredMachine } from "../../support/storage/stored-machine.ts";

const damage = expect.objectContaining({ name: "DamagedStorage" });

function apply(replica: StoredMachine, draft: object): void {
  const { sequence } = replica.applier.machine.state;
  replica.apply([{ ...draft, requestId: `request ${sequence}`, floor: 0 } as Command]);
}

const put = (key: string, text: string) => ({
  type: "put",
  key,
  value: utf8(text),
  contentType: null,
});

const stageKey = (key: string) => ({
  type: "stageKeys",
  session: "s",
  keys: [put(key, "staged")],
  progress: { lines: 1, digest: "" },
});

/** Returns a replica that has stored each kind of data, and has its whole log. */
function filled(): StoredMachine {
  const replica = new StoredMachine();
  for (const draft of [
    { type: "retain", keepMs: 60_000 },
    put("a", "earlier".repeat(1000)),
    put("a", "short"),
    put("b", "long".repeat(1000)),
    { type: "stage", upload: "u", part: 0, data: utf8("large") },
  ])
    apply(replica, draft);
  replica.storage.state.checkpoint();
  apply(replica, { ...put("c", ""), large: { upload: "u", size: 5 } });
  apply(replica, { type: "beginPiece", restore: "r", piece: 1, session: "s" });
  apply(replica, stageKey("a"));
  replica.storage.state.checkpoint();
  return replica;
}

const open = (sql: MemoryDatabase): DurableStorage =>
  new DurableStorage({ sql, sync: async () => {} });

/** Returns the replica that has received a snapshot. */
function copy(
  { state }: DurableStorage,
  snapshot = state.openExport(state.machine.state),
): StoredMachine {
  const receiver = new StoredMachine();
  const metadata = { term: asTerm(1), index: snapshot.index, configuration: foundedBy(["1"]) };
  for (let place = 0; ; place++) {
    const { data, isLast } = snapshot.read(place);
    receiver.storage.persist({
      ...nothing,
      chunk: { place, data },
      install: isLast ? metadata : null,
    });
    if (isLast) return receiver;
  }
}

/** Returns a statement that changes the first letter of a text in a column. */
const change = (table: string, column: string, text: string): string =>
  `UPDATE ${table} SET ${column} = unhex(replace(hex(${column}), hex('${text}'), hex('X${text.slice(1)}')))`;

type Read = (storage: DurableStorage) => unknown;

const get =
  (key: string): Read =>
  ({ state }) =>
    state.table.get(key);
const readPart: Read = ({ state }) => state.uploads.part("u", 0);
const readLog: Read = ({ log }) => log.slice(asIndex(1), log.last.index, Infinity);
const readChanges: Read = ({ state }) => state.machine.changesAfter(0);
const checkTables: Read = (storage) => storage.checkTables(true);
const exportKeys: Read = ({ state }) =>
  state.openView(state.machine.state.revision).rows(allKeys, Infinity);

test.each<[string, string, Read]>([
  ["a changed block", change("blocks", "part_0", "short"), get("a")],
  ["a block in another level", "UPDATE blocks SET level = 2", get("a")],
  ["a block without its part", "UPDATE blocks SET part_0 = NULL", get("a")],
  ["a changed long value", change("long_values", "data", "long"), get("b")],
  ["a missing long value", "DELETE FROM long_values", get("b")],
  [
    "a changed earlier value",
    change("long_values", "data", "earlier"),
    ({ state }) => state.history.atRevision(1).get("a"),
  ],
  ["a changed part", change("parts", "data", "large"), readPart],
  ["a missing part", "DELETE FROM parts", readPart],
  ["a changed counter", "UPDATE machine SET revision = revision - 1", () => {}],
  [
    "a changed request record",
    change("machine", "records", "request"),
    ({ state }) => [...state.machine.requestRecords()],
  ],
  ["a changed event", change("machine", "changes", "put"), readChanges],
])("[V1] [V5] A read, a snapshot and a scan notice %s", (_, statement, read) => {
  for (const { sql } of [filled(), copy(filled().storage)]) {
    const reads = [read, copy, expectIntactStorage];
    for (const each of reads) each(open(sql));
    sql.exec(statement);
    for (const each of reads) expect(() => each(open(sql))).toThrow(damage);
  }
});

test.each([
  ["a changed entry", change("log", "entries", "short")],
  ["a changed term", "UPDATE log SET last_term = 2"],
  ["an undecodable row", "UPDATE log SET entries = substr(entries, 2)"],
  ["a gap", "DELETE FROM log WHERE first_index = 3"],
])("[V1] A read of the log and a scan notice %s", (_, statement) => {
  const { sql } = filled();
  sql.exec(statement);
  for (const read of [readLog, expectIntactStorage]) expect(() => read(open(sql))).toThrow(damage);
});

test("[V1] No rewrite gives a damaged checkpoint a valid checksum", () => {
  const replica = filled();
  replica.sql.exec(change("machine", "changes", "put"));
  expect(() => replica.storage.state.machine.eraseValues(0, 99)).toThrow(damage);
  apply(replica, put("d", ""));
  expect(() => replica.storage.state.checkpoint()).toThrow(damage);
});

test.each<[string, string, string, Read]>([
  ["blocks", "part_0", "map = 2", get("a")],
  ["log", "entries", "first_index = 3", readLog],
])("[V1] A change of any byte of %s.%s is noticed", (table, column, where, read) => {
  const { sql } = filled();
  const { data } = sql
    .exec<{ data: ArrayBuffer }>(`SELECT ${column} AS data FROM ${table} WHERE ${where}`)
    .one();
  const bytes = new Uint8Array(data);
  for (const [i, byte] of bytes.entries()) {
    sql.exec(
      `UPDATE ${table} SET ${column} = ? WHERE ${where}`,
      bytes.with(i, byte ^ (1 << (i % 8))),
    );
    expect(() => read(open(sql)), `byte ${i}`).toThrow(damage);
  }
});

test("[V3] The checksum and the key sum stay as they are, or stored data would count as damaged", () => {
  const { generations } = filled().storage.state;
  expect([generations.present.rows.get("b")?.checksum, generations.storedSums[0]]).toEqual([
    2067271831, 3791760475,
  ]);
});

test.each<[string, Read]>([
  ["DELETE FROM raft", checkTables],
  ["DELETE FROM meta WHERE name = 'schema_version'", checkTables],
  ["UPDATE meta SET value = '{' WHERE name = 'places'", checkTables],
  ["DELETE FROM machine", checkTables],
  ["DELETE FROM log", checkTables],
  ["DELETE FROM blocks", checkTables],
  ["DELETE FROM membership", ({ log }) => log.configurations],
  ["DELETE FROM meta WHERE name = 'group'", (storage) => storage.checkTables(false)],
])("[V4] A start notices %s", (statement, start) => {
  const { sql } = filled();
  sql.exec(statement);
  expect(() => start(open(sql))).toThrow(damage);
});

test.each([
  ["term", Buffer.from([0x12, 0x34, 0x56])],
  ["vote", Buffer.from("987654")],
])("[V9] A changed bit of the %s in the file is noticed", (_, stored) => {
  const database = new DatabaseSync(":memory:");
  const hardState = { term: asTerm(0x123456), vote: "987654" };
  open(new MemoryDatabase(database)).persist({ ...nothing, hardState });
  expect(open(new MemoryDatabase(database)).hardState).toEqual(hardState);
  const file = Buffer.from(database.serialize());
  file[file.indexOf(stored)]! ^= 2;
  database.deserialize(file);
  expect(() => open(new MemoryDatabase(database)).hardState).toThrow(damage);
});

test("[V4] A long string or a large map is no damage", () => {
  const { records } = filled().storage.state.generations;
  for (const value of ["x".repeat(70_000), Object.fromEntries(new Uint8Array(2000).entries())]) {
    records.put("large", value);
    expect(records.get("large")).toEqual(value);
  }
});

/** Removes the key "a" as a faulty merge would, which leaves valid checksums. */
function loseKey(sql: MemoryDatabase, generation: "present" | "staged" = "present"): void {
  const { rows } = open(sql).state.generations[generation]!;
  rows.put("a", rows.get("a")!.modRevision, null);
  rows.flush();
}

const wrongKeys = "the stored keys differ from the written ones";

describe("[V2] The key sum", () => {
  test("shows a lost key to an export, a snapshot and a scan", () => {
    for (const { sql } of [filled(), copy(filled().storage)]) {
      loseKey(sql);
      for (const read of [exportKeys, copy, expectIntactStorage])
        expect(() => read(open(sql))).toThrow(wrongKeys);
    }
  });

  test("shows a lost key of a restore", () => {
    const replica = filled();
    apply(replica, stageKey("b"));
    replica.settle();
    loseKey(replica.sql, "staged");
    for (const read of [copy, expectIntactStorage])
      expect(() => read(open(replica.sql))).toThrow(wrongKeys);
  });

  test.each([false, true])(
    "counts each key of overlapping pages once (damaged: %s)",
    (isDamaged) => {
      const { sql } = filled();
      if (isDamaged) loseKey(sql);
      const replica = new StoredMachine(sql);
      const view = replica.storage.state.openView(replica.applier.machine.state.revision);
      apply(replica, { type: "delete", key: "c" });
      for (const from of ["", "", nextKey("a"), ""]) view.rows({ from, to: null }, 1);
      const readRest = (): unknown => view.rows({ from: "b", to: null }, Infinity);
      for (let attempt = 0; attempt < 2; attempt++)
        if (isDamaged) expect(readRest).toThrow(wrongKeys);
        else readRest();
    },
  );

  test("is not compared with a part of the keys, or with an earlier revision", () => {
    const { state } = filled().storage;
    const { revision } = state.machine.state;
    expect(state.openView(revision).rows({ from: "b", to: null }, Infinity).rows).toHaveLength(2);
    expect(state.openView(revision).rows({ from: "", to: "b" }, Infinity).rows).toHaveLength(1);
    expect(state.openView(1).rows(allKeys, Infinity).rows).toHaveLength(1);
  });

  test("is not compared with keys that are staged during a snapshot", () => {
    const replica = filled();
    const snapshot = replica.storage.state.openExport(replica.applier.machine.state);
    apply(replica, stageKey("b"));
    expectIntactStorage(copy(replica.storage, snapshot).storage);
  });

  test("is right for unusual keys", () => {
    const replica = filled();
    for (const key of ["", "\0", "a\0", "\ufeff", "\uffff", "😀", "\ud800", "\ufffd"])
      apply(replica, put(key, ""));
    replica.settle();
    expectIntactStorage(open(replica.sql));
  });
});

describe("[V3] After release 0.7", () => {
  test("has written a checkpoint, the first scan sets the key sum", () => {
    const { sql } = filled();
    sql.exec("UPDATE machine SET retention = json(retention)");
    const replica = new StoredMachine(sql);
    // The stored sum must not include this key, which is only in memory.
    apply(replica, put("d", ""));
    expectIntactStorage(replica.storage);
    exportKeys(open(sql));
    loseKey(sql);
    expect(() => exportKeys(open(sql))).toThrow(wrongKeys);
  });

  test("has sent a later part of a staging upload, its checksum does not apply", () => {
    const replica = filled();
    apply(replica, { type: "stage", upload: "v", part: 0, data: utf8("first") });
    replica.settle();
    replica.sql.exec(change("parts", "data", "first"));
    expectIntactStorage(copy(open(replica.sql)).storage);
  });

  test("has erased the changes of a sealed row, their checksum does not apply", () => {
    const { sql } = filled();
    const { changes } = sql.exec<{ changes: ArrayBuffer }>("SELECT changes FROM machine").one();
    sql.exec("UPDATE machine SET changes = ?", toBytes(fromBytes(changes)));
    expectIntactStorage(open(sql));
  });
});
