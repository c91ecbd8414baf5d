import { expect, test } from "vitest";
import type {
  IdempotencyRecord,
  IdempotencyRecordInfo,
} from "../../../../src/kv/dedup/idempotency.ts";
import type { ExecutionResult, VersionedValue } from "../../../../src/kv/result.ts";
import type { StateStorage } from "../../../../src/replica/ports.ts";
import { bare } from "../../../support/kv/row-defaults.ts";
import type { ContractDisk } from "./storage.ts";

/** Returns a record of this ordinal, as large as its result. */
export const outcome = (
  ordinal: number,
  more: Partial<IdempotencyRecord> = {},
): IdempotencyRecord => ({
  ordinal,
  name: `name ${ordinal}`,
  fingerprint: `print ${ordinal}`,
  bytesBefore: 10 * (ordinal - 1),
  bytes: 10,
  expiresMs: 100_000 + ordinal,
  result: { type: "put", created: true, revision: ordinal },
  ...more,
});

const found: VersionedValue = {
  ...bare,
  value: Uint8Array.of(0, 255),
  size: 2,
  contentType: null,
  createRevision: 1,
  modRevision: 2,
  version: 2,
};

/** A result of every type. */
const results: readonly ExecutionResult[] = [
  { type: "put", created: false, revision: Number.MAX_SAFE_INTEGER },
  { type: "deleted", deleted: true, revision: 2 },
  { type: "mismatch", current: null, revision: 2 },
  { type: "mismatch", current: 2, revision: 3 },
  { type: "rangeDeleted", deleted: 3, isMore: true, revision: 4 },
  {
    type: "transaction",
    succeeded: false,
    failed: [0, 2],
    revision: 5,
    results: [
      { type: "get", found },
      { type: "get", found: null },
      { type: "put", created: true },
      { type: "deleted", deleted: 7 },
      { type: "incremented", value: -1 },
    ],
  },
  { type: "lease", lease: "1", ttlMs: 1000, expiresMs: 2 ** 41 },
  { type: "revoked", deleted: 2, revision: 6 },
  { type: "refused", reason: "no_lease", at: null },
  { type: "refused", reason: "not_a_number", at: 3 },
];

/** Tests the idempotency records of the Storage port. */
export function describeOutcomes(newDisk: () => ContractDisk): void {
  test("are empty at first", async () => {
    await newDisk().run(({ state: { idempotencyRecords } }) => {
      expect([
        idempotencyRecords.find("a"),
        idempotencyRecords.newest(),
        idempotencyRecords.oldest(9),
      ]).toEqual([null, null, []]);
      idempotencyRecords.deleteUpTo(9);
    });
  });

  test("keep a result of every type", async () => {
    const disk = newDisk();
    const all = results.map((result, i) => outcome(i + 1, { result }));
    await disk.run(({ state: { idempotencyRecords } }) => {
      for (const each of all) idempotencyRecords.add(each);
      for (const each of all) expect(idempotencyRecords.find(each.name)).toEqual(each);
    });
    await disk.run(({ state: { idempotencyRecords } }) => {
      for (const each of all) expect(idempotencyRecords.find(each.name)).toEqual(each);
    });
  });

  test("with the same name: the newest is found", async () => {
    const disk = newDisk();
    await disk.run(({ state: { idempotencyRecords } }) => {
      for (const ordinal of [8, 9, 10, 11]) {
        idempotencyRecords.add(outcome(ordinal, { name: ordinal === 9 ? "b" : "a" }));
      }
      expect(idempotencyRecords.find("a")).toEqual(outcome(11, { name: "a" }));
    });
    await disk.run(({ state: { idempotencyRecords } }) => {
      expect(idempotencyRecords.find("a")?.ordinal).toBe(11);
      expect(idempotencyRecords.find("b")?.ordinal).toBe(9);
      const earlier = [11, 10, 8].map((before) => idempotencyRecords.find("a", before)?.ordinal);
      expect(earlier).toEqual([10, 8, undefined]);
    });
  });

  test("are distinguished by every character of their names", async () => {
    const disk = newDisk();
    const names = ["a", "A", "a ", "", "'", "%", "1", "01", "é", "e\u0301", "🙂", "n".repeat(255)];
    await disk.run(({ state: { idempotencyRecords } }) =>
      names.forEach((name, i) => idempotencyRecords.add(outcome(i + 1, { name }))),
    );
    await disk.run(({ state: { idempotencyRecords } }) => {
      expect(names.map((name) => idempotencyRecords.find(name)?.ordinal)).toEqual(
        names.map((_, i) => i + 1),
      );
      expect(idempotencyRecords.find("b")).toBeNull();
    });
  });

  test("are listed by ordinal, up to a limit", async () => {
    const disk = newDisk();
    const large = { bytesBefore: 2 ** 40, bytes: 2 ** 33, expiresMs: 2 ** 41 };
    await disk.run(({ state: { idempotencyRecords } }) => {
      for (const ordinal of [1, 2, 3, 10]) idempotencyRecords.add(outcome(ordinal));
      idempotencyRecords.add(outcome(2 ** 35, large));
    });
    await disk.run(({ state: { idempotencyRecords } }) => {
      expect(markOf(idempotencyRecords.newest()!)).toEqual({ ordinal: 2 ** 35, ...large });
      expect(idempotencyRecords.oldest(9).map(markOf)).toEqual(
        [outcome(1), outcome(2), outcome(3), outcome(10), outcome(2 ** 35, large)].map(markOf),
      );
      expect(ordinals({ idempotencyRecords }, 2)).toEqual([1, 2]);
    });
  });

  test("are deleted up to an ordinal, or all", async () => {
    const disk = newDisk();
    await disk.run(({ state: { idempotencyRecords } }) => {
      for (const ordinal of [1, 2, 3, 4]) idempotencyRecords.add(outcome(ordinal));
      idempotencyRecords.deleteUpTo(2);
      expect(ordinals({ idempotencyRecords })).toEqual([3, 4]);
      expect(idempotencyRecords.find("name 2")).toBeNull();
    });
    await disk.run(({ state: { idempotencyRecords } }) => {
      expect(ordinals({ idempotencyRecords })).toEqual([3, 4]);
      idempotencyRecords.deleteUpTo(4);
      expect(idempotencyRecords.newest()).toBeNull();
      idempotencyRecords.add(outcome(1, { name: "again" }));
    });
    await disk.run(({ state: { idempotencyRecords } }) =>
      expect(idempotencyRecords.find("again")?.ordinal).toBe(1),
    );
  });

  test("are not deleted during an export, but some time after it", async () => {
    const disk = newDisk();
    await disk.run((storage) => {
      const { idempotencyRecords } = storage.state;
      for (const ordinal of [1, 2, 3]) idempotencyRecords.add(outcome(ordinal));
      const views = [
        storage.state.openExport(storage.state.machine.state),
        storage.state.openExport(storage.state.machine.state),
      ];
      idempotencyRecords.deleteUpTo(2);
      views[0]!.close();
      idempotencyRecords.deleteUpTo(2);
      expect(ordinals({ idempotencyRecords })).toEqual([1, 2, 3]);
      views[1]!.close();
      idempotencyRecords.deleteUpTo(2);
      expect(ordinals({ idempotencyRecords })).toEqual([3]);
    });
  });
}

const markOf = ({
  ordinal,
  bytesBefore,
  bytes,
  expiresMs,
}: IdempotencyRecordInfo): IdempotencyRecordInfo => ({
  ordinal,
  bytesBefore,
  bytes,
  expiresMs,
});

export const ordinals = (
  { idempotencyRecords }: Pick<StateStorage, "idempotencyRecords">,
  limit = 99,
): number[] => idempotencyRecords.oldest(limit).map(({ ordinal }) => ordinal);
