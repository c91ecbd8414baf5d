import { describe, expect, test } from "vitest";
import type { Lease, Row } from "../../../../src/kv/table.ts";
import { bare } from "../../../support/kv/row-defaults.ts";
import type { ContractDisk } from "./storage.ts";

/** Tests the expiry of keys and leases on the Storage port. */
export function describeExpiry(newDisk: () => ContractDisk): void {
  describe("of keys", () => describeValues(newDisk));
  describe("of leases", () => describeLeases(newDisk));
}

function describeValues(newDisk: () => ContractDisk): void {
  test("are empty for keys that do not expire", async () => {
    await newDisk().run(({ state: { table } }) => {
      table.put("a", row({}));
      table.put("b", row({ lease: "1" }));
      expect(table.listExpired(Number.MAX_SAFE_INTEGER, 9)).toEqual([]);
      expect(table.nextExpiryMs()).toBeNull();
    });
  });

  test("are listed by time and then by key, up to and including a time", async () => {
    const disk = newDisk();
    await disk.run(({ state: { table } }) => {
      for (const [key, expiresMs] of [
        ["z", 10],
        ["🙂", 20],
        ["\uFFFD", 20],
        ["a\0b", 20],
        ["a", 20],
        ["A", 2 ** 41],
        ["y", 21],
      ] as const) {
        table.put(key, row({ expiresMs }));
      }
      table.put("never", row({}));
    });
    await disk.run(({ state: { table } }) => {
      expect(table.nextExpiryMs()).toBe(10);
      expect(table.listExpired(9, 99)).toEqual([]);
      expect(table.listExpired(10, 99)).toEqual(["z"]);
      expect(table.listExpired(20, 99)).toEqual(["z", "a", "a\0b", "\uFFFD", "🙂"]);
      expect(table.listExpired(20, 3)).toEqual(["z", "a", "a\0b"]);
      expect(table.listExpired(2 ** 41, 99)).toHaveLength(7);
    });
  });

  test("follow puts and deletes, in the same transaction and later", async () => {
    const disk = newDisk();
    await disk.run(({ state: { table } }) => {
      for (const key of ["a", "b", "c", "d"]) table.put(key, row({ expiresMs: 5 }));
      table.put("a", row({ expiresMs: 7 }));
      table.put("b", row({}));
      table.put("c", row({ lease: "1" }));
      table.delete("d", 9);
      expect([table.listExpired(9, 9), table.nextExpiryMs()]).toEqual([["a"], 7]);
    });
    await disk.run(({ state: { table } }) => {
      expect([table.listExpired(9, 9), table.nextExpiryMs()]).toEqual([["a"], 7]);
      table.delete("a", 9);
      expect([table.listExpired(9, 9), table.nextExpiryMs()]).toEqual([[], null]);
    });
  });

  test("of a lease: its keys are listed in order, up to a limit", async () => {
    const disk = newDisk();
    await disk.run(({ state: { table } }) => {
      for (const key of ["🙂", "\uE000", "b", "a\0", "a"]) table.put(key, row({ lease: "1" }));
      table.put("c", row({ lease: "10" }));
      table.put("d", row({ expiresMs: 1 }));
      table.put("b", row({ lease: "2" }));
    });
    await disk.run(({ state: { table } }) => {
      expect(table.listKeysOfLease("1", 9)).toEqual(["a", "a\0", "\uE000", "🙂"]);
      expect(table.listKeysOfLease("1", 2)).toEqual(["a", "a\0"]);
      expect([
        table.listKeysOfLease("10", 9),
        table.listKeysOfLease("2", 9),
        table.listKeysOfLease("3", 9),
      ]).toEqual([["c"], ["b"], []]);
      table.delete("a", 9);
      table.put("c", row({}));
      expect([table.listKeysOfLease("1", 1), table.listKeysOfLease("10", 1)]).toEqual([
        ["a\0"],
        [],
      ]);
    });
  });

  test("are stored with the metadata, and null after a put without them", async () => {
    const disk = newDisk();
    const rows = {
      bare: row({}),
      metadata: row({ metadata: '{"a":"\\u00e9"}' }),
      "empty metadata": row({ metadata: "" }),
      "goes soon": row({ expiresMs: 0 }),
      "goes late": row({ expiresMs: Number.MAX_SAFE_INTEGER }),
      leased: row({ lease: "12", metadata: "[]" }),
    };
    await disk.run(({ state: { table } }) => {
      for (const [key, each] of Object.entries(rows)) table.put(key, each);
      for (const [key, each] of Object.entries(rows)) expect(table.get(key)).toEqual(each);
    });
    await disk.run(({ state: { table } }) => {
      for (const [key, each] of Object.entries(rows)) expect(table.get(key)).toEqual(each);
      for (const key of Object.keys(rows)) table.put(key, row({}));
    });
    await disk.run(({ state: { table } }) => {
      for (const key of Object.keys(rows)) expect(table.get(key)).toEqual(row({}));
    });
  });
}

function describeLeases(newDisk: () => ContractDisk): void {
  const terms = (expiresMs: number, ttlMs = 1000): Lease => ({ ttlMs, expiresMs });

  test("are empty at first", async () => {
    await newDisk().run(({ state: { leases } }) => {
      expect([
        leases.get("1"),
        leases.count(),
        leases.nextExpiryMs(),
        leases.listExpired(9, 9),
      ]).toEqual([null, 0, null, []]);
      leases.delete("1");
      expect(leases.count()).toBe(0);
    });
  });

  test("are prolonged together, but neither shortened nor brought back", async () => {
    const disk = newDisk();
    await disk.run(({ state: { leases } }) => {
      leases.put("ended", terms(100));
      leases.put("about to end", terms(101));
      leases.put("short", terms(150, 60));
      leases.put("long", terms(900));
      leases.prolongAll(100, 200, 300);
    });
    await disk.run(({ state: { leases } }) => {
      const ends = ["ended", "about to end", "short", "long"].map(
        (id) => leases.get(id)?.expiresMs,
      );
      expect(ends).toEqual([100, 500, 260, 900]);
      leases.deleteAll();
      expect(leases.count()).toBe(0);
    });
  });

  test("are stored, replaced and deleted one by one", async () => {
    const disk = newDisk();
    const long = terms(Number.MAX_SAFE_INTEGER, 10 * 366 * 24 * 60 * 60 * 1000);
    await disk.run(({ state: { leases } }) => {
      leases.put("1", terms(10));
      leases.put("2", terms(20));
      leases.put("12", long);
      leases.put("1", terms(30, 7));
      expect(leases.get("1")).toEqual(terms(30, 7));
    });
    await disk.run(({ state: { leases } }) => {
      expect(["1", "2", "12", "3"].map((id) => leases.get(id))).toEqual([
        terms(30, 7),
        terms(20),
        long,
        null,
      ]);
      expect(leases.count()).toBe(3);
      leases.delete("2");
      expect([leases.count(), leases.get("2")]).toEqual([2, null]);
    });
    await disk.run(({ state: { leases } }) =>
      expect([leases.count(), leases.get("2")]).toEqual([2, null]),
    );
  });

  test("are listed by the beginning of their ids", async () => {
    const disk = newDisk();
    await disk.run(({ state: { leases } }) => {
      for (const id of ["a.b", "a.a", "a", "a/", "a-", "b.a", "1"]) {
        leases.put(id, { ttlMs: 1000, expiresMs: 20 });
      }
    });
    await disk.run(({ state: { leases } }) => {
      expect(leases.listByPrefix("a.")).toEqual(["a.a", "a.b"]);
      expect(leases.listByPrefix("c.")).toEqual([]);
    });
  });

  test("are listed by time and then by id, up to and including a time", async () => {
    const disk = newDisk();
    await disk.run(({ state: { leases } }) => {
      for (const id of ["9", "10", "100", "8"]) leases.put(id, terms(20));
      leases.put("7", terms(21));
      leases.put("99", terms(10));
    });
    await disk.run(({ state: { leases } }) => {
      expect(leases.nextExpiryMs()).toBe(10);
      expect(leases.listExpired(9, 9)).toEqual([]);
      // Ids are compared as text.
      expect(leases.listExpired(20, 9)).toEqual(["99", "10", "100", "8", "9"]);
      expect(leases.listExpired(99, 2)).toEqual(["99", "10"]);
      leases.put("99", terms(30));
      leases.delete("10");
      expect([leases.nextExpiryMs(), leases.listExpired(20, 2)]).toEqual([20, ["100", "8"]]);
    });
  });
}

const row = (more: Partial<Row>): Row => ({
  ...bare,
  value: Uint8Array.of(1),
  contentType: null,
  createRevision: 1,
  modRevision: 1,
  version: 1,
  ...more,
});
