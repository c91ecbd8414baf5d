import { describe, expect, test } from "vitest";
import { type RequestRecord, dedupWindowSize } from "../../../../src/kv/dedup/dedup-window.ts";
import { type MachineState, initialMachineState } from "../../../../src/kv/state-machine.ts";
import type { Row } from "../../../../src/kv/table.ts";
import { emptyAudit } from "../../../../src/raft/checks/audit.ts";
import type { PersistBatch } from "../../../../src/raft/io.ts";
import {
  type Entry,
  type EntryId,
  asIndex,
  asTerm,
  zeroEntryId,
} from "../../../../src/raft/types.ts";
import type { Storage } from "../../../../src/replica/ports.ts";
import { nothing } from "../../../support/raft/persist.ts";
import { areEqualBytes } from "../../../support/equal-bytes.ts";
import { bare } from "../../../support/kv/row-defaults.ts";
import { describeChanges } from "./changes.ts";
import { describeConfigurations } from "./configurations.ts";
import { describeHistory } from "./history.ts";
import { describeExpiry } from "./expiry.ts";
import { describeOutcomes } from "./idempotency-records.ts";
import { describeRanges } from "./ranges.ts";
import { describeUploads } from "./uploads.ts";
import { describeViews } from "./views.ts";
import { describeRestores } from "./restores.ts";
import { describeDeletion } from "./deletion.ts";
import { describeSnapshots } from "./snapshots.ts";

expect.addEqualityTesters([areEqualBytes]);

/** The disk of one replica. */
export interface ContractDisk {
  /**
   * Starts an instance on the durable state and runs work on it. Its writes are durable at the end.
   */
  run<T>(work: (storage: Storage) => T | Promise<T>): Promise<T>;
  /** The same, but the instance crashes before the last transaction of the work is durable. */
  crash(work: (storage: Storage) => void | Promise<void>): Promise<void>;
}

/**
 * Tests that every implementation of the Storage port must pass.
 *
 * @param newDisk returns an unused disk.
 */
export function describeStorage(name: string, newDisk: () => ContractDisk): void {
  describe(`The Storage port on ${name}`, () => {
    describe("hard state", () => describeHardState(newDisk));
    describe("the audit record", () => describeAudit(newDisk));
    describe("the log", () => describeLog(newDisk));
    describe("the key table", () => describeTable(newDisk));
    describe("ranges of keys", () => describeRanges(newDisk));
    describe("expiry", () => describeExpiry(newDisk));
    describe("idempotency records", () => describeOutcomes(newDisk));
    describe("uploads", () => describeUploads(newDisk));
    describe("history", () => describeHistory(newDisk));
    describe("changes", () => describeChanges(newDisk));
    describe("restores", () => describeRestores(newDisk));
    describe("deletion of the state", () => describeDeletion(newDisk));
    describe("views", () => describeViews(newDisk));
    describe("the state machine's counters and request records", () => describeMachine(newDisk));
    describe("transactions", () => describeTransactions(newDisk));
    describeSnapshots(newDisk);
    describe("configurations", () => describeConfigurations(newDisk));
  });
}

function describeHardState(newDisk: () => ContractDisk): void {
  test("is term 0 without a vote at first", async () => {
    const disk = newDisk();
    expect(await disk.run((storage) => storage.hardState)).toEqual({ term: 0, vote: null });
  });

  test("is stored: a vote, a new term without a vote, a term alone", async () => {
    const disk = newDisk();
    for (const hardState of [vote(1, "2"), vote(2, null), vote(2, "1"), vote(3, null)]) {
      await disk.run((storage) => {
        storage.persist({ ...nothing, hardState });
        expect(storage.hardState).toEqual(hardState);
      });
      expect(await disk.run((storage) => storage.hardState)).toEqual(hardState);
    }
  });

  test("is unchanged by a batch without it", async () => {
    const disk = newDisk();
    await disk.run((storage) => storage.persist({ ...nothing, hardState: vote(4, "3") }));
    await disk.run((storage) => storage.persist({ ...nothing, entries: run(4, 1, 1) }));
    expect(await disk.run((storage) => storage.hardState)).toEqual(vote(4, "3"));
  });
}

function describeAudit(newDisk: () => ContractDisk): void {
  test("is empty at first", async () => {
    expect(await newDisk().run((storage) => storage.audit)).toEqual(emptyAudit);
  });

  test("is stored, and unchanged by a batch without it", async () => {
    const disk = newDisk();
    const digest = { index: asIndex(256), formula: 2, hash: "2.ab" };
    for (const divergedIndex of [null, asIndex(256), null]) {
      const audit = { digests: [digest], verifiedIndex: asIndex(7), divergedIndex, changes: 3 };
      await disk.run((storage) => {
        storage.persist({ ...nothing, audit });
        expect(storage.audit).toEqual(audit);
      });
      await disk.run((storage) => storage.persist({ ...nothing, hardState: vote(4, "3") }));
      expect(await disk.run((storage) => storage.audit)).toEqual(audit);
    }
  });
}

function describeLog(newDisk: () => ContractDisk): void {
  const diskWith = (entries: readonly Entry[], batches: readonly number[]): Promise<ContractDisk> =>
    withLog(newDisk(), entries, batches);

  test("has the commit index of its last write, or the index of a snapshot", async () => {
    const disk = newDisk();
    const indexOf = (): Promise<number> => disk.run(({ log }) => log.commitIndex);
    expect(await indexOf()).toBe(0);
    const write = (first: number, commitIndex: number): Promise<void> =>
      disk.run((storage) =>
        storage.persist({
          ...nothing,
          entries: run(1, first, first),
          commitIndex: asIndex(commitIndex),
        }),
      );
    await write(1, 0);
    await write(2, 1);
    expect(await indexOf()).toBe(1);
    await disk.run((storage) =>
      storage.persist({ ...nothing, compactTo: { term: asTerm(1), index: asIndex(2) } }),
    );
    expect(await indexOf()).toBe(2);
  });

  test("is empty at first, at 0/0", async () => {
    await newDisk().run(({ log }) => {
      expect([log.base, log.last]).toEqual([zeroEntryId, zeroEntryId]);
      expect(log.termAt(asIndex(0))).toBe(0);
    });
  });

  test("returns appended entries, of one batch or several, of one term or many", async () => {
    const disk = newDisk();
    const all = [...run(1, 1, 2), ...run(2, 3, 5), ...run(2, 6, 6), ...run(5, 7, 9)];
    await disk.run((storage) => {
      storage.persist({ ...nothing, entries: all.slice(0, 4) });
      storage.persist({ ...nothing, entries: all.slice(4, 5) });
    });
    await disk.run((storage) => storage.persist({ ...nothing, entries: all.slice(5) }));
    await expectLog(disk, all);
  });

  test("distinguishes a noop from a command without data", async () => {
    const disk = newDisk();
    const entries: Entry[] = [
      { term: asTerm(1), index: asIndex(1), type: "noop", data: new Uint8Array(0) },
      { term: asTerm(1), index: asIndex(2), type: "command", data: new Uint8Array(0) },
    ];
    await disk.run((storage) => storage.persist({ ...nothing, entries }));
    await expectLog(disk, entries);
  });

  test("stores only the data of a view into a larger buffer", async () => {
    const disk = newDisk();
    const data = new Uint8Array([9, 9, 1, 2, 3, 9]).subarray(2, 5);
    await disk.run((storage) => {
      storage.persist({ ...nothing, entries: [{ ...run(1, 1, 1)[0]!, data }] });
    });
    const [entry] = await disk.run((storage) => sliceAll(storage));
    expect([...entry!.data]).toEqual([1, 2, 3]);
  });

  test("keeps every byte value", async () => {
    const disk = newDisk();
    const data = Uint8Array.from({ length: 256 }, (_, i) => i);
    const entries = [{ ...run(1, 1, 1)[0]!, data }];
    await disk.run((storage) => storage.persist({ ...nothing, entries }));
    await expectLog(disk, entries);
  });

  test("returns slices up to a size, with at least one entry", async () => {
    const disk = newDisk();
    const sizes = [10, 20, 0, 30, 5];
    await disk.run((storage) => {
      storage.persist({ ...nothing, entries: sized(sizes.slice(0, 2)) });
      storage.persist({ ...nothing, entries: sized(sizes).slice(2) });
    });
    await disk.run(({ log }) => {
      const slice = (from: number, to: number, maxBytes: number): number[] =>
        log.slice(asIndex(from), asIndex(to), maxBytes).map(({ index }) => index);
      expect(slice(1, 5, 1000)).toEqual([1, 2, 3, 4, 5]);
      expect(slice(1, 5, 65)).toEqual([1, 2, 3, 4, 5]);
      expect(slice(1, 5, 64)).toEqual([1, 2, 3, 4]);
      expect(slice(1, 5, 30)).toEqual([1, 2, 3]);
      expect(slice(1, 5, 29)).toEqual([1]);
      expect(slice(1, 5, 0)).toEqual([1]);
      expect(slice(2, 5, 20)).toEqual([2, 3]);
      expect(slice(2, 5, 19)).toEqual([2]);
      expect(slice(4, 5, 1)).toEqual([4]);
      expect(slice(2, 4, 1000)).toEqual([2, 3, 4]);
      expect(slice(3, 3, 1000)).toEqual([3]);
      expect(slice(5, 5, 1000)).toEqual([5]);
    });
  });

  test("throws for the term of an entry beyond the end", async () => {
    const disk = newDisk();
    await disk.run((storage) => storage.persist({ ...nothing, entries: run(1, 1, 3) }));
    await disk.run(({ log }) => expect(() => log.termAt(asIndex(4))).toThrow(/no entry 4/));
  });

  describe.each([
    ["one batch", [6]],
    ["batches of two", [2, 2, 2]],
    ["batches of 1, 4 and 1", [1, 4, 1]],
  ])("of six entries in %s, truncated", (_, batches) => {
    const six = [...run(1, 1, 1), ...run(2, 2, 3), ...run(3, 4, 6)];

    test.each([6, 5, 4, 3, 2, 1])("from %i on", async (from) => {
      const disk = await diskWith(six, batches);
      await disk.run((storage) => {
        storage.persist({ ...nothing, truncateFrom: asIndex(from) });
        expect(storage.log.last).toEqual(idOf(six[from - 2]));
      });
      await expectLog(disk, six.slice(0, from - 1));
    });

    test.each([6, 5, 4, 3, 2, 1])(
      "from %i on, followed by entries of a newer term",
      async (from) => {
        const disk = await diskWith(six, batches);
        const entries = run(7, from, from + 2);
        await disk.run((storage) =>
          storage.persist({ ...nothing, truncateFrom: asIndex(from), entries }),
        );
        await expectLog(disk, [...six.slice(0, from - 1), ...entries]);
      },
    );

    test("again, each time after appends", async () => {
      const disk = await diskWith(six, batches);
      for (const [term, from] of [
        [7, 5],
        [8, 6],
        [9, 3],
      ] as const) {
        await disk.run((storage) =>
          storage.persist({
            ...nothing,
            truncateFrom: asIndex(from),
            entries: run(term, from, from + 3),
          }),
        );
      }
      await expectLog(disk, [...six.slice(0, 2), ...run(9, 3, 6)]);
    });
  });

  test("ends where the group fell asleep, until an entry follows or the replica finds no leader", async () => {
    const disk = await diskWith(run(1, 1, 2), [2]);
    const hasAsleepRow = (): Promise<boolean> => disk.run((storage) => storage.hasAsleepRow);
    expect(await hasAsleepRow()).toBe(false);
    await disk.run((storage) => storage.saveAsleepRow());
    expect(await hasAsleepRow()).toBe(true);
    await disk.run((storage) => storage.persist({ ...nothing, entries: run(2, 3, 3) }));
    expect(await hasAsleepRow()).toBe(false);
    await disk.run((storage) => storage.saveAsleepRow());
    await disk.run((storage) => storage.deleteAsleepRow());
    expect(await hasAsleepRow()).toBe(false);
  });

  test("is unchanged by a truncation beyond its end", async () => {
    const disk = await diskWith(run(1, 1, 3), [3]);
    await disk.run((storage) => storage.persist({ ...nothing, truncateFrom: asIndex(4) }));
    await expectLog(disk, run(1, 1, 3));
  });

  test("stores one entry of over 1 MiB, and a batch of several", async () => {
    const disk = newDisk();
    const mebibyte = 1024 * 1024;
    const entries = sized([10, mebibyte + 10_000, 0, mebibyte, 600_000, 500_000, 1, 2]);
    await disk.run((storage) => storage.persist({ ...nothing, entries }));
    await expectLog(disk, entries);
    await disk.run((storage) => storage.persist({ ...nothing, truncateFrom: asIndex(6) }));
    await expectLog(disk, entries.slice(0, 5));
  });

  test("stores a thousand entries at once and finds each", async () => {
    const disk = newDisk();
    const entries = Array.from({ length: 1000 }, (_, i) =>
      run(1 + Math.floor(i / 7), i + 1, i + 1),
    ).flat();
    await disk.run((storage) => storage.persist({ ...nothing, entries }));
    await expectLog(disk, entries);
  });
}

function describeTable(newDisk: () => ContractDisk): void {
  const row: Row = {
    value: new Uint8Array([1, 2]),
    contentType: "text/plain",
    ...bare,
    createRevision: 1,
    modRevision: 2,
    version: 3,
  };

  test("has no row for an absent key", async () => {
    expect(await newDisk().run(({ state: { table } }) => table.get("a"))).toBeNull();
  });

  test("returns a row in the same transaction and later", async () => {
    const disk = newDisk();
    await disk.run(({ state: { table } }) => {
      table.put("a", row);
      expect(table.get("a")).toEqual(row);
    });
    expect(await disk.run(({ state: { table } }) => table.get("a"))).toEqual(row);
  });

  test("replaces every field", async () => {
    const disk = newDisk();
    const other: Row = { ...row, value: new Uint8Array([3]), contentType: null, modRevision: 9 };
    await disk.run(({ state: { table } }) => {
      table.put("a", row);
      table.put("a", other);
    });
    expect(await disk.run(({ state: { table } }) => table.get("a"))).toEqual(other);
  });

  test("stores many rows at once, plain ones and others", async () => {
    const disk = newDisk();
    const rows = Array.from({ length: 40 }, (_, i): [string, Row] => [
      `k${i}`,
      { ...row, version: i + 1, ...(i % 7 === 0 ? { metadata: "{}", lease: "1" } : {}) },
    ]);
    await disk.run(({ state: { table } }) => {
      table.put("k1", { ...row, contentType: "before" });
      for (const [key, each] of rows) table.put(key, each);
    });
    const stored = await disk.run(({ state: { table } }) => rows.map(([key]) => table.get(key)));
    expect(stored).toEqual(rows.map(([, each]) => each));
  });

  test("deletes one key and no other; deleting an absent one has no effect", async () => {
    const disk = newDisk();
    await disk.run(({ state: { table } }) => {
      table.put("a", row);
      table.put("b", row);
      table.delete("a", 3);
      table.delete("c", 3);
    });
    expect(await disk.run(({ state: { table } }) => [table.get("a"), table.get("b")])).toEqual([
      null,
      row,
    ]);
  });

  test("keeps an empty value", async () => {
    const disk = newDisk();
    await disk.run(({ state: { table } }) => {
      table.put("a", { ...row, value: new Uint8Array(0) });
      table.put("b", { ...row, value: new Uint8Array([1, 2]).subarray(1, 1) });
    });
    const [a, b] = await disk.run(({ state: { table } }) => [
      table.get("a")!.value,
      table.get("b")!.value,
    ]);
    expect([a, b]).toEqual([new Uint8Array(0), new Uint8Array(0)]);
    expect([a, b].every((value) => value instanceof Uint8Array)).toBe(true);
  });

  test("distinguishes an empty content type from null", async () => {
    const disk = newDisk();
    const contentTypes = [null, "", 'text/plain; charset="utf-8"'];
    await disk.run(({ state: { table } }) =>
      contentTypes.forEach((contentType, i) => table.put(`${i}`, { ...row, contentType })),
    );
    expect(
      await disk.run(({ state: { table } }) =>
        contentTypes.map((_, i) => table.get(`${i}`)!.contentType),
      ),
    ).toEqual(contentTypes);
  });

  test("stores a value of 1 MiB, and one that is a view into a larger buffer", async () => {
    const disk = newDisk();
    const large = Uint8Array.from({ length: 1024 * 1024 + 2 }, (_, i) => i * 7);
    const value = large.subarray(1, 1024 * 1024 + 1);
    await disk.run(({ state: { table } }) => table.put("a", { ...row, value }));
    const found = await disk.run(({ state: { table } }) => table.get("a")!.value);
    expect(found.byteLength).toBe(1024 * 1024);
    expect(found.every((byte, i) => byte === value[i])).toBe(true);
  });

  test("distinguishes keys by every character, case, accents and zero bytes included", async () => {
    const disk = newDisk();
    const keys = [
      "a",
      "A",
      "a ",
      "a\0",
      "a\0b",
      "a\0c",
      "\0",
      "é",
      "e\u0301",
      "🙂",
      "🙃",
      "'",
      "''",
      '"; DROP TABLE kv; --',
      "%",
      "_",
      "?1",
      "1",
      "1.0",
      "01",
      "null",
      "\uFEFFa",
      "\uFFFD",
      "k".repeat(2048),
      "k".repeat(2047),
      "é".repeat(1024),
      "🙂".repeat(512),
    ];
    await disk.run(({ state: { table } }) =>
      keys.forEach((key, i) => table.put(key, { ...row, modRevision: i })),
    );
    expect(
      await disk.run(({ state: { table } }) => keys.map((key) => table.get(key)?.modRevision)),
    ).toEqual(keys.map((_, i) => i));
    await disk.run(({ state: { table } }) => {
      table.delete("a\0b", 99);
      expect(table.get("a\0b")).toBeNull();
      expect(["a", "a\0", "a\0c"].map((key) => table.get(key) !== null)).toEqual([
        true,
        true,
        true,
      ]);
    });
  });

  test("keeps revisions up to the largest safe integer exact", async () => {
    const disk = newDisk();
    const createRevision = Number.MAX_SAFE_INTEGER;
    const large: Row = { ...row, createRevision, modRevision: 2 ** 40 + 1, version: 2 ** 33 };
    await disk.run(({ state: { table } }) => table.put("a", large));
    expect(await disk.run(({ state: { table } }) => table.get("a"))).toEqual(large);
  });
}

function describeMachine(newDisk: () => ContractDisk): void {
  const results: readonly RequestRecord["result"][] = [
    { type: "put", created: true, revision: 1 },
    { type: "put", created: false, revision: 2 },
    { type: "deleted", deleted: true, revision: 3 },
    { type: "deleted", deleted: false, revision: 3 },
  ];
  const records: RequestRecord[] = results.map((result, i) => ({
    requestId: `request "${i}" 🙂`,
    sequence: i + 1,
    result,
  }));
  const state: MachineState = {
    ...initialMachineState,
    appliedIndex: 9,
    revision: 3,
    sequence: 4,
    hash: "00ff",
    nowMs: 7,
  };

  test("are initial at first", async () => {
    await newDisk().run((storage) => {
      expect(storage.state.machine.state).toEqual(initialMachineState);
      expect([...storage.state.machine.requestRecords()]).toEqual([]);
    });
  });

  test("are the same after a reopen, with records of each type in order", async () => {
    const disk = newDisk();
    await disk.run((storage) => {
      storage.state.machine.save(
        { ...state, appliedIndex: 5, sequence: 1 },
        records.slice(0, 1),
        [],
      );
      storage.state.machine.save(state, records.slice(1), []);
      expect(storage.state.machine.state).toEqual(state);
    });
    await disk.run((storage) => {
      expect(storage.state.machine.state).toEqual(state);
      expect([...storage.state.machine.requestRecords()]).toEqual(records);
    });
  });

  test("are those of the highest applied index, compared as numbers", async () => {
    const disk = newDisk();
    await disk.run((storage) => {
      for (const appliedIndex of [9, 10, 100])
        storage.state.machine.save({ ...state, appliedIndex }, [], []);
    });
    expect((await disk.run((storage) => storage.state.machine.state)).appliedIndex).toBe(100);
  });

  test.each([1, 7, 1000])(
    "records are kept for the dedup window and not much longer, with %i per apply batch",
    async (perBatch) => {
      const disk = newDisk();
      const total = dedupWindowSize + (perBatch === 1 ? 300 : 5000);
      await disk.run((storage) => saveRecords(storage, total, perBatch));
      await disk.run((storage) => {
        const kept = [...storage.state.machine.requestRecords()].map(({ sequence }) => sequence);
        expect(kept).toEqual(kept.toSorted((a, b) => a - b));
        expect(kept.at(-1)).toBe(total);
        expect(kept[0]).toBeLessThanOrEqual(total - dedupWindowSize + 1);
        // Those of a checkpoint go together.
        expect(kept[0]).toBeGreaterThan(total - dedupWindowSize - 4096);
        expect(new Set(kept).size).toBe(total - kept[0]! + 1);
        expect(storage.state.machine.state.sequence).toBe(total);
      });
    },
  );

  test("a backlog of small rows is deleted after a change to large ones", async () => {
    const disk = newDisk();
    await disk.run(async (storage) => {
      await saveRecords(storage, dedupWindowSize, 16);
      await saveRecords(storage, 6 * dedupWindowSize, 1024, dedupWindowSize);
    });
    await disk.run((storage) => {
      const first = [...storage.state.machine.requestRecords()][0]!.sequence;
      expect(first).toBeLessThanOrEqual(5 * dedupWindowSize + 1);
    });
  });
}

function describeTransactions(newDisk: () => ContractDisk): void {
  const persist: PersistBatch = { ...nothing, hardState: vote(3, "2"), entries: run(3, 1, 2) };
  const state: MachineState = { ...initialMachineState, appliedIndex: 2, revision: 1, sequence: 1 };
  const row: Row = {
    value: new Uint8Array([1]),
    contentType: null,
    ...bare,
    createRevision: 1,
    modRevision: 1,
    version: 1,
  };
  const writeAll = (storage: Storage): void => {
    storage.persist(persist);
    storage.state.table.put("a", row);
    storage.state.machine.save(state, [], []);
    storage.state.settle();
  };
  const seen = (disk: ContractDisk): Promise<object> =>
    disk.run(({ hardState, log, state: { table, machine } }) => ({
      term: hardState.term,
      last: log.last.index,
      row: table.get("a") !== null,
      applied: machine.state.appliedIndex,
    }));
  const none = { term: 0, last: 0, row: false, applied: 0 };
  const all = { term: 3, last: 2, row: true, applied: 2 };

  test("a crash in the same transaction loses all writes", async () => {
    const disk = newDisk();
    await disk.run(() => {});
    await disk.crash(writeAll);
    expect(await seen(disk)).toEqual(none);
  });

  test("a crash after durable() loses no writes", async () => {
    const disk = newDisk();
    await disk.crash(async (storage) => {
      writeAll(storage);
      await storage.durable();
    });
    expect(await seen(disk)).toEqual(all);
  });

  test("a crash between two transactions keeps all of the first and nothing of the second", async () => {
    const disk = newDisk();
    await disk.crash(async (storage) => {
      writeAll(storage);
      await storage.durable();
      storage.persist({ ...nothing, hardState: vote(4, null), truncateFrom: asIndex(1) });
      storage.state.table.delete("a", 9);
      storage.state.machine.save({ ...state, appliedIndex: 3 }, [], []);
    });
    expect(await seen(disk)).toEqual(all);
  });

  test("a crash restores the end of the log", async () => {
    const disk = await withLog(newDisk(), run(1, 1, 4), [2, 2]);
    await disk.crash((storage) => {
      storage.persist({ ...nothing, truncateFrom: asIndex(2), entries: run(2, 2, 9) });
      expect(storage.log.last.index).toBe(9);
    });
    await expectLog(disk, run(1, 1, 4));
  });

  test("durable() resolves without any writes", async () => {
    await newDisk().run((storage) => storage.durable());
  });

  test("durable() also resolves when called before a write of the same transaction", async () => {
    const disk = newDisk();
    await disk.run(async (storage) => {
      const before = storage.durable();
      writeAll(storage);
      await before;
      await storage.durable();
    });
    expect(await seen(disk)).toEqual(all);
  });
}

const vote = (term: number, node: string | null) => ({ term: asTerm(term), vote: node });

/** Returns entries of one term, each with different data. */
function run(term: number, from: number, to: number): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => ({
    term: asTerm(term),
    index: asIndex(from + i),
    type: "command",
    data: new TextEncoder().encode(`${term}/${from + i}`),
  }));
}

/** Returns entries 1, 2, … of term 1 with data of these sizes. */
function sized(sizes: readonly number[]): Entry[] {
  return sizes.map((size, i) => ({
    ...run(1, i + 1, i + 1)[0]!,
    data: new Uint8Array(size).fill(i + 1),
  }));
}

const idOf = (entry: Entry | undefined): EntryId =>
  entry === undefined ? zeroEntryId : { term: entry.term, index: entry.index };

/** Appends entries in batches of these sizes. */
async function withLog(
  disk: ContractDisk,
  entries: readonly Entry[],
  batches: readonly number[],
): Promise<ContractDisk> {
  let from = 0;
  for (const size of batches) {
    const batch = entries.slice(from, from + size);
    await disk.run((storage) => storage.persist({ ...nothing, entries: batch }));
    from += size;
  }
  return disk;
}

const sliceAll = ({ log }: Storage): Entry[] =>
  log.last.index === 0 ? [] : log.slice(asIndex(1), log.last.index, Number.MAX_SAFE_INTEGER);

/** Checks every method of the log on a new instance. */
async function expectLog(disk: ContractDisk, entries: readonly Entry[]): Promise<void> {
  await disk.run((storage) => {
    const { log } = storage;
    expect(log.base).toEqual(zeroEntryId);
    expect(log.last).toEqual(idOf(entries.at(-1)));
    expect(sliceAll(storage)).toEqual(entries);
    expect([zeroEntryId, ...entries].map((_, i) => log.termAt(asIndex(i)))).toEqual([
      0,
      ...entries.map(({ term }) => term),
    ]);
    for (const { index } of entries.slice(0, 20)) {
      expect(log.slice(index, log.last.index, 0)[0]).toEqual(entries[index - 1]);
    }
  });
}

/** Saves records `after` + 1 to `total`, this many per apply batch. */
async function saveRecords(
  storage: Storage,
  total: number,
  perBatch: number,
  after = 0,
): Promise<void> {
  for (let sequence = after; sequence < total;) {
    const records = Array.from({ length: Math.min(perBatch, total - sequence) }, (_, i) => ({
      requestId: `${sequence + i + 1}`,
      sequence: sequence + i + 1,
      result: { type: "put", created: true, revision: sequence + i + 1 } as const,
    }));
    sequence += records.length;
    storage.state.machine.save(
      { ...initialMachineState, appliedIndex: sequence, revision: sequence, sequence },
      records,
      [],
    );
    // Separate transactions, so that apply batches stay distinct.
    if (perBatch > 1) await Promise.resolve();
  }
}
