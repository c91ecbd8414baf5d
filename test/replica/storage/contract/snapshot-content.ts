import { expect, test } from "vitest";
import { allKeys } from "../../../../src/kv/key-range.ts";
import type { MachineState } from "../../../../src/kv/state-machine.ts";
import type { Storage } from "../../../../src/replica/ports.ts";
import { nothing } from "../../../support/raft/persist.ts";
import { allAfter, changed, save } from "./changes.ts";
import { ordinals, outcome } from "./idempotency-records.ts";
import { id, install, readAll, record, row, state } from "./snapshot-transfer.ts";
import type { ContractDisk } from "./storage.ts";

/** Tests the content of snapshots besides rows and request records. */
export function describeSnapshotContent(newDisk: () => ContractDisk): void {
  const timed = (appliedIndex: number): MachineState => ({
    ...state(appliedIndex),
    nowMs: 1000 + appliedIndex,
  });
  const chunksOf = (n: number): Promise<Uint8Array[]> =>
    newDisk().run((storage) => {
      fill(storage, n);
      storage.state.machine.save(timed(n), [record(n)], []);
      return readAll(storage.state.openExport(timed(n)));
    });

  test("leases, idempotency records, all properties of rows, and the time", async () => {
    const disk = newDisk();
    const chunks = await chunksOf(7);
    await disk.run((storage) => install(storage, chunks, id(4, 7)));
    await disk.run((storage) => {
      expect(storage.state.machine.state).toEqual(timed(7));
      expectFilled(storage, 7);
    });
  });

  test("them as they were when the export began", async () => {
    const [from, to] = [newDisk(), newDisk()];
    const chunks = await from.run(async (storage) => {
      const { table, leases, idempotencyRecords } = storage.state;
      fill(storage, 7);
      await storage.durable();
      const source = storage.state.openExport(timed(7));
      // One item of each kind is replaced, one deleted and one new.
      table.put("brief 7", { ...row(2), metadata: "[]", expiresMs: 1 });
      table.put("leased 7", { ...row(2), lease: "8" });
      table.delete("plain", 2);
      table.put("new", { ...row(2), expiresMs: 2 });
      leases.put("7", { ttlMs: 1, expiresMs: 1 });
      leases.delete("both");
      leases.put("new", { ttlMs: 2, expiresMs: 2 });
      idempotencyRecords.add(outcome(9, { name: "both" }));
      idempotencyRecords.deleteUpTo(8);
      storage.state.machine.save({ ...timed(8), revision: 2, nowMs: 9999 }, [record(8)], []);
      await storage.durable();
      const read = readAll(source);
      source.close();
      idempotencyRecords.deleteUpTo(8);
      return read;
    });
    await to.run((storage) => install(storage, chunks, id(1, 7)));
    await to.run((storage) => {
      expect(storage.state.machine.state).toEqual(timed(7));
      expect(storage.state.table.get("plain")).toEqual(row(1));
      expectFilled(storage, 7);
    });
    await from.run((storage) => {
      expect(storage.state.table.listExpired(999, 9)).toEqual(["brief 7", "new"]);
      expect(storage.state.leases.listExpired(999, 9)).toEqual(["7", "new"]);
      expect(ordinals(storage.state)).toEqual([9]);
    });
  });

  test("them again after each of several snapshots", async () => {
    const disk = newDisk();
    await disk.run((storage) => fill(storage, 1));
    for (const n of [2, 3, 4, 5]) {
      const chunks = await chunksOf(n);
      await disk.run((storage) => {
        install(storage, chunks, id(4, n));
        expectFilled(storage, n);
      });
      await disk.run((storage) => {
        expectFilled(storage, n);
        // Writes continue from there.
        storage.state.table.put("due", { ...row(9), expiresMs: 3 });
        storage.state.leases.put("due", { ttlMs: 1, expiresMs: 4 });
        storage.state.idempotencyRecords.add(outcome(n + 2, { name: "both" }));
        expect([storage.state.table.nextExpiryMs(), storage.state.leases.nextExpiryMs()]).toEqual([
          3, 4,
        ]);
        expect(storage.state.idempotencyRecords.find("both")?.ordinal).toBe(n + 2);
      });
    }
  });

  test("them after an earlier snapshot was received in part", async () => {
    const disk = newDisk();
    const [half, whole] = [await chunksOf(6), await chunksOf(7)];
    await disk.run((storage) => fill(storage, 1));
    await disk.run((storage) => {
      for (const [place, data] of half.slice(0, -1).entries()) {
        storage.persist({ ...nothing, chunk: { place, data } });
      }
      expectFilled(storage, 1);
      install(storage, whole, id(4, 7));
      expectFilled(storage, 7);
    });
    await disk.run((storage) => {
      for (const [place, data] of half.slice(0, -1).entries()) {
        storage.persist({ ...nothing, chunk: { place, data } });
      }
    });
    await disk.run((storage) => {
      expectFilled(storage, 7);
      install(storage, half, id(4, 6));
      expectFilled(storage, 6);
    });
  });

  test("large idempotency records, in chunks of about 1 MiB", async () => {
    const [from, to] = [newDisk(), newDisk()];
    const large = (ordinal: number) => {
      const value = new Uint8Array(400_000).fill(ordinal);
      const found = { ...row(1), value, size: value.byteLength };
      const results = [{ type: "get" as const, found }];
      const succeeded = { succeeded: true, failed: [], revision: 1 };
      return outcome(ordinal, {
        bytes: value.byteLength,
        result: { type: "transaction", ...succeeded, results },
      });
    };
    const all = Array.from({ length: 9 }, (_, i) => large(i + 1));
    const chunks = await from.run((storage) => {
      for (const each of all) storage.state.idempotencyRecords.add(each);
      return readAll(storage.state.openExport(state(5)));
    });
    expect(chunks.length).toBeGreaterThan(4);
    for (const { byteLength } of chunks) expect(byteLength).toBeLessThan(1024 * 1024 + 4096);
    await to.run((storage) => install(storage, chunks, id(1, 5)));
    await to.run(({ state: { idempotencyRecords } }) => {
      expect(all.map(({ name }) => idempotencyRecords.find(name))).toEqual(all);
    });
  });

  test("the stored changes", async () => {
    const [from, to] = [newDisk(), newDisk()];
    const all = [1, 2, 3].map((revision) => changed(revision));
    const chunks = await from.run((storage) => {
      save(storage, all.slice(0, 2), 2);
      save(storage, all.slice(2), 3);
      const source = storage.state.openExport({ ...storage.state.machine.state, appliedIndex: 9 });
      const later = { ...storage.state.machine.state, appliedIndex: 10, revision: 4 };
      storage.state.machine.save(later, [], [changed(4)]);
      return readAll(source);
    });
    await to.run((storage) => {
      save(storage, [changed(1, "other")], 1);
      install(storage, chunks, id(1, 9));
    });
    await to.run((storage) => {
      expect(allAfter(storage, 0)).toEqual(all);
      save(storage, [changed(4)], 4);
      expect(allAfter(storage, 2)).toEqual([changed(3), changed(4)]);
    });
  });
}

/** Writes one item of each kind besides rows and request records, derived from a number. */
function fill({ state: { table, leases, idempotencyRecords } }: Storage, n: number): void {
  table.put("plain", row(1));
  table.put(`brief ${n}`, { ...row(1), metadata: `{"n":${n}}`, expiresMs: 100 + n });
  table.put(`leased ${n}`, { ...row(1), lease: String(n) });
  leases.put(String(n), { ttlMs: n, expiresMs: 200 + n });
  leases.put("both", { ttlMs: 10 * n, expiresMs: 300 + n });
  idempotencyRecords.add(outcome(n, { name: "both" }));
  idempotencyRecords.add(outcome(n + 1));
}

/** Expects exactly these items in a state. */
function expectFilled({ state: { table, leases, idempotencyRecords } }: Storage, n: number): void {
  expect(table.get(`brief ${n}`)).toEqual({
    ...row(1),
    metadata: `{"n":${n}}`,
    expiresMs: 100 + n,
  });
  expect(table.get(`leased ${n}`)).toEqual({ ...row(1), lease: String(n) });
  expect(table.count(allKeys, 9)).toBe(3);
  expect([table.listExpired(999, 9), table.nextExpiryMs()]).toEqual([[`brief ${n}`], 100 + n]);
  expect(table.listKeysOfLease(String(n), 9)).toEqual([`leased ${n}`]);
  expect([leases.get(String(n)), leases.get("both")]).toEqual([
    { ttlMs: n, expiresMs: 200 + n },
    { ttlMs: 10 * n, expiresMs: 300 + n },
  ]);
  expect([leases.count(), leases.nextExpiryMs(), leases.listExpired(999, 9)]).toEqual([
    2,
    200 + n,
    [String(n), "both"],
  ]);
  expect(idempotencyRecords.find("both")).toEqual(outcome(n, { name: "both" }));
  expect(idempotencyRecords.find(`name ${n + 1}`)).toEqual(outcome(n + 1));
  expect(ordinals({ idempotencyRecords })).toEqual([n, n + 1]);
}
