import { expect, test } from "vitest";
import { allKeys } from "../../../../src/kv/key-range.ts";
import type { MachineState } from "../../../../src/kv/state-machine.ts";
import type { Storage } from "../../../../src/replica/ports.ts";
import { id, install, readAll, record, row, state } from "./snapshot-transfer.ts";
import type { ContractDisk } from "./storage.ts";

/** Tests the deletion of the whole state of the Storage port. */
export function describeDeletion(newDisk: () => ContractDisk): void {
  test("removes all rows, and the storage can be filled again", async () => {
    const disk = newDisk();
    await disk.run((storage) => {
      for (let n = 0; n < 3; n++) {
        fill(storage);
        storage.state.deleteAll();
        expect(contentOf(storage)).toEqual(nothing);
      }
      storage.state.machine.save(deletedState(8), [], []);
    });
    await disk.run((storage) => {
      expect(contentOf(storage)).toEqual(nothing);
      expect(storage.state.machine.state).toEqual(deletedState(8));
      storage.state.machine.save({ ...state(9), revision: 6, deletedAt: 5 }, [], []);
      expect(storage.state.machine.state.deletedAt).toBe(5);
    });
  });

  test("does not change open views and exports, nor appears in them", async () => {
    const [from, to] = [newDisk(), newDisk()];
    const chunks = await from.run((storage) => {
      fill(storage);
      const view = storage.state.openView(2);
      const source = storage.state.openExport({ ...state(7), revision: 2 });
      storage.state.deleteAll();
      storage.state.machine.save(deletedState(8), [], []);
      storage.state.table.put("a", row(6));
      const later = storage.state.openView(6);
      const keysIn = (each: typeof view): unknown =>
        each.rows(allKeys, 10_000).rows.map(([key, { modRevision }]) => [key, modRevision]);
      const before = [
        ["a", 1],
        ["b", 2],
      ];
      expect([keysIn(view), keysIn(later)]).toEqual([before, [["a", 6]]]);
      expect(storage.state.uploads.part("u", 0)).toEqual(Uint8Array.of(7));
      const read = readAll(source);
      for (const each of [view, later, source]) each.close();
      return read;
    });
    await to.run((storage) => {
      install(storage, chunks, id(1, 7));
      expect(contentOf(storage)).toEqual({ keys: 2, leases: 1, upload: true, outcome: true });
      expect(storage.state.machine.state.deletedAt).toBeUndefined();
    });
  });

  test("is part of later snapshots", async () => {
    const [from, to, other] = [newDisk(), newDisk(), newDisk()];
    const chunksOf = (machine: MachineState): Promise<Uint8Array[]> =>
      from.run((storage) => {
        storage.state.machine.save(machine, [], []);
        return readAll(storage.state.openExport(machine));
      });
    const chunks = await chunksOf(deletedState(8));
    await to.run((storage) => {
      fill(storage);
      install(storage, chunks, id(1, 8));
    });
    await to.run((storage) => {
      expect(contentOf(storage)).toEqual(nothing);
      expect(storage.state.machine.state).toEqual(deletedState(8));
    });
    const plain = await other.run((storage) => readAll(storage.state.openExport(state(9))));
    await to.run((storage) => {
      install(storage, plain, id(1, 9));
      expect(storage.state.machine.state).toEqual(state(9));
    });
  });
}

const deletedState = (appliedIndex: number): MachineState => ({
  ...state(appliedIndex),
  revision: 5,
  deletedAt: 5,
});

const nothing = { keys: 0, leases: 0, upload: false, outcome: false };

const contentOf = ({ state: { table, leases, uploads, idempotencyRecords } }: Storage) => ({
  keys: table.count(allKeys, 9),
  leases: leases.count(),
  upload: uploads.get("u") !== null,
  outcome: idempotencyRecords.find("n") !== null,
});

function fill(storage: Storage): void {
  const { table, leases, uploads, history, idempotencyRecords } = storage.state;
  table.put("a", row(1));
  table.put("b", row(2));
  leases.put("7", { ttlMs: 1, expiresMs: 2 });
  uploads.putPart("u", 0, Uint8Array.of(7));
  uploads.put("u", { state: "used", parts: 1, bytes: 1, dueMs: null });
  history.add({ key: "a", row: row(0), untilRevision: 1, untilMs: 1 });
  idempotencyRecords.add({
    name: "n",
    fingerprint: "f",
    ordinal: 1,
    bytesBefore: 0,
    bytes: 1,
    expiresMs: 9,
    result: { type: "staged" },
  });
  storage.state.machine.save({ ...state(7), revision: 2 }, [record(1)], []);
}
