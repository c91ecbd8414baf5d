import { expect, test } from "vitest";
import type {
  ReplacedRow,
  Retention,
  RowAtRevision,
  TableAtRevision,
} from "../../../../src/kv/history.ts";
import { type KeyRange, allKeys } from "../../../../src/kv/key-range.ts";
import type { SortOrder, Row } from "../../../../src/kv/table.ts";
import type { Storage } from "../../../../src/replica/ports.ts";
import { replacedInfoOf } from "../../../support/kv/memory-tables.ts";
import { bare } from "../../../support/kv/row-defaults.ts";
import { restore } from "./restores.ts";
import { id, install, readAll, state } from "./snapshot-transfer.ts";
import type { ContractDisk } from "./storage.ts";

/** Tests the replaced rows that the Storage port keeps. */
export function describeHistory(newDisk: () => ContractDisk): void {
  test("is empty at first: the present rows are those of every revision", async () => {
    await newDisk().run(({ state: { table, history } }) => {
      expect([history.listAfter(0, 9), history.atRevision(5).get("a")]).toEqual([[], null]);
      expect(seen(history.atRevision(5))).toEqual([]);
      table.put("a", row(3));
      expect([history.atRevision(3).get("a"), history.atRevision(2).get("a")]).toEqual([
        row(3),
        null,
      ]);
      history.deleteUpTo(9);
    });
  });

  test("is listed by the replacing revision and then by key, up to a limit", async () => {
    const disk = newDisk();
    const all = [old("b", 1, 3), old("🙂", 2, 4), old("\uFFFD", 2, 4), old("a", 1, 10)];
    const inOrder = [all[0]!, all[2]!, all[1]!, all[3]!];
    await disk.run(({ state: { history } }) => {
      for (const each of [all[3], all[1], all[2], all[0]]) history.add(each!);
    });
    await disk.run(({ state: { history } }) => {
      expect(history.listAfter(0, 9)).toEqual(inOrder.map(replacedInfoOf));
      expect(history.listAfter(2, 2)).toEqual(inOrder.slice(0, 2).map(replacedInfoOf));
      expect(history.listAfter(3, 9)).toEqual(inOrder.slice(1).map(replacedInfoOf));
      expect(history.listAfter(4, 9)).toEqual(inOrder.slice(3).map(replacedInfoOf));
      expect(history.listAfter(10, 9)).toEqual([]);
    });
  });

  test("keeps every property of a row", async () => {
    const disk = newDisk();
    const rows = [
      row(1, { metadata: "{}", expiresMs: 2 ** 41, contentType: "" }),
      row(2, { lease: "7", version: 2 ** 40 }),
      row(3, { value: new Uint8Array(0), large: { upload: "u", size: 2 ** 33 } }),
    ];
    const all = rows.map((each, i): ReplacedRow => {
      return { key: "k", row: each, untilRevision: i + 2, untilMs: untilMsOf(i + 2) };
    });
    await disk.run(({ state: { history } }) => all.forEach((each) => history.add(each)));
    await disk.run(({ state: { history } }) => {
      expect(history.listAfter(0, 9)).toEqual(all.map(replacedInfoOf));
      for (const { row: each, untilRevision, untilMs } of all) {
        const found = history.atRevision(untilRevision - 1).get("k");
        expect(found).toEqual({ ...each, replacedMs: untilMs });
      }
    });
  });

  test("shows every revision, in any range and both orders", async () => {
    const disk = newDisk();
    const keys = ["a", "a\0", "b", "\uFFFF", "🙂"];
    // Each revision puts a key, and sometimes deletes one.
    const states: Map<string, Row>[] = [new Map()];
    await disk.run((storage) => {
      for (let revision = 1; revision <= 15; revision++) {
        const key = keys[(revision * 7) % keys.length]!;
        const isDelete = revision % 4 === 0 && storage.state.table.get(key) !== null;
        replace(storage, key, isDelete ? null : row(revision), revision);
        const next = new Map(states.at(-1));
        if (isDelete) next.delete(key);
        else next.set(key, row(revision));
        states.push(next);
      }
    });
    const expected = (key: string, revision: number): RowAtRevision | null => {
      const found = states[revision]!.get(key) ?? null;
      const until = states.findIndex((then, i) => i > revision && then.get(key) !== found);
      return found === null || until === -1 ? found : { ...found, replacedMs: untilMsOf(until) };
    };
    await disk.run(({ state: { history } }) => {
      for (const [revision, then] of states.entries()) {
        const at = history.atRevision(revision);
        for (const key of keys) expect(at.get(key)).toEqual(expected(key, revision));
        for (const key of keys) {
          const isChange = (now: Map<string, Row>, i: number): boolean =>
            i <= revision && now.get(key) !== states[i - 1]?.get(key);
          expect(history.changedAt(key, revision)).toBe(
            Math.max(0, states.findLastIndex(isChange)),
          );
        }
        for (const [i, from] of keys.entries()) {
          for (const to of [...keys.slice(i), null]) {
            const end = to === null ? keys.length : keys.indexOf(to);
            const within = keys.slice(i, end).filter((key) => then.has(key));
            const range = { from, to };
            expect(seen(at, range)).toEqual(within);
            expect(seen(at, range, "descending", 2)).toEqual(within.toReversed().slice(0, 2));
            expect([at.count(range, 99), at.count(range, 1)]).toEqual([
              within.length,
              Math.min(within.length, 1),
            ]);
            expect([at.keyAt(range, 0), at.keyAt(range, 1)]).toEqual([
              within[0] ?? null,
              within[1] ?? null,
            ]);
          }
        }
      }
      const [, heading] = history.atRevision(15).scan(allKeys, "ascending", 1)[0]!;
      const { value, ...rest } = states.at(-1)!.get("a") ?? row(0);
      expect(heading).toEqual({ ...rest, size: value.byteLength });
    });
  });

  test("is deleted up to a revision", async () => {
    const disk = newDisk();
    await disk.run((storage) => {
      for (let revision = 1; revision <= 5; revision++)
        replace(storage, "a", row(revision), revision);
      storage.state.history.deleteUpTo(3);
      expect(
        storage.state.history.listAfter(0, 9).map(({ untilRevision }) => untilRevision),
      ).toEqual([4, 5]);
    });
    await disk.run(({ state: { history } }) => {
      expect([3, 4, 5].map((revision) => history.atRevision(revision).get("a"))).toEqual([
        { ...row(3), replacedMs: untilMsOf(4) },
        { ...row(4), replacedMs: untilMsOf(5) },
        row(5),
      ]);
      history.deleteUpTo(9);
      expect(history.listAfter(0, 9)).toEqual([]);
      expect(history.atRevision(5).get("a")).toEqual(row(5));
    });
  });

  const retention = { keepMs: 1000, since: 0, gone: 0 };
  test.each<[string, Retention | null, (storage: Storage) => void]>([
    ["more rows are replaced", retention, () => {}],
    [
      "it becomes too old",
      { ...retention, gone: 4 },
      ({ state: { history } }) => history.deleteUpTo(4),
    ],
    ["it ends", null, ({ state: { history } }) => history.deleteAll()],
    ["the state is deleted", null, (storage) => storage.state.deleteAll()],
    [
      "a restore replaces the state",
      { ...retention, since: 7, gone: 7 },
      ({ state: { restores, history } }) => {
        restores.begin({ ...restore, base: 6 });
        restores.stageKeys([["a", row(7)]]);
        history.deleteAll();
        restores.install();
      },
    ],
  ])("is in a snapshot as it was when the export began, though %s", async (_, after, change) => {
    const [from, to] = [newDisk(), newDisk()];
    const chunks = await from.run(async (storage) => {
      for (let revision = 1; revision <= 4; revision++) {
        replace(storage, revision % 2 === 0 ? "a" : "b", row(revision), revision);
      }
      storage.state.machine.save({ ...state(9), revision: 4, retention }, [], []);
      await storage.durable();
      const source = storage.state.openExport({ ...state(9), revision: 4, retention });
      replace(storage, "a", row(5), 5);
      replace(storage, "b", null, 6);
      change(storage);
      storage.state.machine.save({ ...state(10), revision: 6, retention: after }, [], []);
      storage.state.settle();
      await storage.durable();
      const read = readAll(source);
      source.close();
      return read;
    });
    await to.run((storage) => {
      replace(storage, "other", row(1), 1);
      replace(storage, "other", null, 2);
      install(storage, chunks, id(1, 9));
    });
    await to.run(({ state: { table, history } }) => {
      expect([table.get("a"), table.get("b")]).toEqual([row(4), row(3)]);
      expect(history.listAfter(0, 9)).toEqual([old("b", 1, 3), old("a", 2, 4)].map(replacedInfoOf));
      expect([1, 2, 3, 4].map((revision) => seen(history.atRevision(revision)))).toEqual([
        ["b"],
        ["a", "b"],
        ["a", "b"],
        ["a", "b"],
      ]);
    });
  });

  test("larger than a chunk is sent in several", async () => {
    const [from, to] = [newDisk(), newDisk()];
    const all = Array.from({ length: 9 }, (_, i): ReplacedRow => {
      const value = new Uint8Array(400_000).fill(i);
      return { ...old(i % 2 === 0 ? "a" : "b", 0, i + 2), row: row(i + 1, { value }) };
    });
    const chunks = await from.run((storage) => {
      for (const each of all) storage.state.history.add(each);
      return readAll(storage.state.openExport({ ...state(5), revision: 99 }));
    });
    expect(chunks.length).toBeGreaterThan(4);
    for (const { byteLength } of chunks) expect(byteLength).toBeLessThan(1024 * 1024 + 4096);
    await to.run((storage) => install(storage, chunks, id(1, 5)));
    await to.run(({ state: { history } }) =>
      expect(history.listAfter(0, 99)).toEqual(all.map(replacedInfoOf)),
    );
  });
}

const untilMsOf = (revision: number): number => 1000 + revision;

/** Puts or deletes a key at a revision, as the state machine does in a namespace with retention. */
function replace(
  { state: { table, history } }: Storage,
  key: string,
  after: Row | null,
  at: number,
): void {
  const before = table.get(key);
  if (before !== null) {
    history.add({ key, row: before, untilRevision: at, untilMs: untilMsOf(at) });
  }
  if (after === null) table.delete(key, at);
  else table.put(key, after);
}

const seen = (
  table: TableAtRevision,
  range: KeyRange = allKeys,
  order: SortOrder = "ascending",
  limit = 99,
): string[] => table.scan(range, order, limit).map(([key]) => key);

const old = (key: string, modRevision: number, untilRevision: number): ReplacedRow => ({
  key,
  row: row(modRevision),
  untilRevision,
  untilMs: untilMsOf(untilRevision),
});

const row = (modRevision: number, more: Partial<Row> = {}): Row => ({
  ...bare,
  value: new TextEncoder().encode(`at ${modRevision}`),
  contentType: null,
  createRevision: 1,
  modRevision,
  version: 1,
  ...more,
});
