/** Each test breaks an invariant as a bug would, and checks that the damage does not reach the storage. */
import { expect, test, vi } from "vitest";
import { InvariantViolation } from "../../src/assert.ts";
import { allKeys } from "../../src/kv/key-range.ts";
import { toBytes } from "../../src/protocol/codec.ts";
import { asIndex } from "../../src/raft/types.ts";
import { Applier } from "../../src/replica/applier.ts";
import { DurableStorage } from "../../src/replica/storage/storage.ts";
import { DriverHarness, append, entryId, put } from "../support/replica/driver-harness.ts";
import { nothing } from "../support/raft/persist.ts";
import { MemoryDatabase } from "../support/storage/sqlite.ts";
import { readAll, row, state } from "./storage/contract/snapshot-transfer.ts";

const entry = (index: number) => ({
  ...entryId(1, index),
  type: "command" as const,
  data: toBytes([put(`key ${index}`)]),
});

const open = (sql = new MemoryDatabase(), limits = {}) =>
  new DurableStorage({ sql, sync: async () => {} }, limits);

/** A storage with two entries, of which the first is applied but in no checkpoint. */
function withEntries() {
  const sql = new MemoryDatabase();
  const storage = open(sql);
  const applier = new Applier(storage, { dedupWindow: 8, entriesPerConsistencyCheck: 8 }, () => {});
  storage.persist({ ...nothing, entries: [entry(1), entry(2)] });
  applier.apply([entry(1)]);
  return { sql, storage, applier };
}

test.each(["revision", "sequence"])(
  "A replica whose %s in memory is outdated aborts before it writes, and its next instance continues",
  async (counter) => {
    const bench = new DriverHarness();
    const first = append({ entries: [entry(1)], leaderCommit: 1 });
    const second = append({ prev: entryId(1, 1), entries: [entry(2)], leaderCommit: 2 });
    bench.driver.receiveRequest("2", [first]);
    await bench.settle();
    const { machine } = bench.driver;
    machine.restore({ ...machine.state, [counter]: 0 });
    expect(bench.driver.receiveRequest("2", [second])).toEqual([]);
    expect(bench.aborts).toMatchObject([{ error: expect.any(InvariantViolation) }]);
    expect(bench.takeTrace()).not.toContain("put key 2");

    const next = new DriverHarness({ disk: bench.disk });
    next.driver.receiveRequest("2", [second]);
    expect(next.aborts).toEqual([]);
    expect(next.driver.machine.state).toMatchObject({ appliedIndex: 2, revision: 2, sequence: 2 });
  },
);

test("An entry is neither skipped nor applied twice", () => {
  const { storage, applier } = withEntries();
  for (const index of [1, 3])
    expect(() => applier.apply([entry(index)])).toThrow(InvariantViolation);
  expect(storage.state.table.count(allKeys, 10)).toBe(1);
});

test("The stored log accepts no gap and no overlap", () => {
  const { sql, storage } = withEntries();
  for (const index of [2, 4]) {
    const batch = { ...nothing, entries: [entry(index)] };
    expect(() => storage.persist(batch)).toThrow(InvariantViolation);
  }
  expect(open(sql).log.last.index).toBe(2);
});

test("The log keeps an entry that is not applied", () => {
  const { applier } = withEntries();
  expect(() => applier.saveAppliedIndex(asIndex(2))).toThrow(InvariantViolation);
});

test("The log keeps an entry whose checkpoint was not written", () => {
  const { sql, storage } = withEntries();
  vi.spyOn(storage.state, "checkpoint").mockImplementation(() => {});
  const batch = { ...nothing, compactTo: entryId(1, 1) };
  expect(() => storage.persist(batch)).toThrow(InvariantViolation);
  expect(open(sql).log.base.index).toBe(0);
});

test("A checkpoint is not written if its keys went into a cached block that is not stored", () => {
  const { sql, storage, applier } = withEntries();
  storage.state.checkpoint();
  storage.state.generations.present.at(1).get("key 1");
  applier.apply([entry(2)]);
  sql.exec("DELETE FROM blocks");
  expect(() => storage.state.checkpoint()).toThrow(InvariantViolation);
  expect(sql.exec("SELECT applied_index FROM machine").toArray()).toEqual([{ applied_index: 1 }]);
  expect(() => open(sql)).toThrow("all keys are missing");
});

test("The present keys are not deleted as leftovers", () => {
  const { sql, storage } = withEntries();
  storage.state.checkpoint();
  const { generations } = storage.state;
  const incoming = generations.createIncoming(false);
  generations.dropIncoming();
  incoming.present.put("restored", row(1));
  generations.replaceBy(incoming);
  expect(() => storage.state.settle()).toThrow(InvariantViolation);
  expect(open(sql).state.table.get("restored")).not.toBeNull();
});

test("A snapshot with a missing chunk is not written", () => {
  const source = open(undefined, { chunkBytes: 1 });
  for (const key of ["a", "b", "c"]) source.state.table.put(key, row(1));
  const chunks = readAll(source.state.openExport(state(5)));
  const target = open();
  const write = (place: number) =>
    target.persist({ ...nothing, chunk: { place, data: chunks[place]! } });
  write(0);
  expect(() => write(2)).toThrow(InvariantViolation);
});
