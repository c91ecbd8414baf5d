import { expect, test } from "vitest";
import { type KeyRange, allKeys, nextKey } from "../../../../src/kv/key-range.ts";
import { type MachineState, initialMachineState } from "../../../../src/kv/state-machine.ts";
import type { Row } from "../../../../src/kv/table.ts";
import type { RowsView } from "../../../../src/replica/ports.ts";
import { bare } from "../../../support/kv/row-defaults.ts";
import type { ContractDisk } from "./storage.ts";

/** Tests views on the Storage port. */
export function describeViews(newDisk: () => ContractDisk): void {
  test("are unaffected by later writes, in any range", async () => {
    await newDisk().run((storage) => {
      const { table } = storage.state;
      const all = ["a", "a\0", "b", "c", "\uFFFD", "🙂"];
      for (const key of all) table.put(key, row(1, { metadata: key }));
      const view = storage.state.openView(1);
      table.put("a", row(2));
      table.put("aa", row(3));
      table.delete("b", 3);
      table.put("🙂", row(4, { expiresMs: 1 }));
      table.put("🙂", row(5));
      for (let i = 0; i <= all.length; i++) {
        for (let j = i; j <= all.length; j++) {
          const range = { from: all[i] ?? "\u{10FFFF}", to: all[j] ?? null };
          expect(rowsIn(view, range)).toEqual(
            all.slice(i, j).map((key) => [key, row(1, { metadata: key })]),
          );
        }
      }
      expect(rowsIn(view, { from: "a\0\0", to: "aa" })).toEqual([]);
      view.close();
      const later = storage.state.openView(5);
      expect(rowsIn(later, allKeys).map(([key]) => key)).toEqual([
        "a",
        "a\0",
        "aa",
        "c",
        "\uFFFD",
        "🙂",
      ]);
      later.close();
    });
  });

  test.each(["by time", "by time during an export", "as a whole"])(
    "show earlier revisions, also after the history was deleted %s",
    async (how) => {
      await newDisk().run((storage) => {
        const { table, history } = storage.state;
        for (const key of ["a", "b", "c", "d"]) table.put(key, row(1));
        const replace = (key: string, at: number): void => {
          history.add({ key, row: table.get(key)!, untilRevision: at, untilMs: at });
          table.put(key, row(at));
        };
        replace("a", 2);
        replace("a", 3);
        replace("b", 4);
        const views = [1, 2, 3].map((revision) => storage.state.openView(revision));
        replace("c", 5);
        const source = how.endsWith("export") ? storage.state.openExport(at(5)) : null;
        if (how === "as a whole") history.deleteAll();
        else history.deleteUpTo(5);
        source?.close();
        history.deleteUpTo(5);
        table.delete("d", 6);
        storage.state.machine.save({ ...at(6), appliedIndex: 6 }, [], []);
        const unchanged = ["b", "c", "d"].map((key) => [key, row(1)]);
        for (const [i, view] of views.entries()) {
          expect(rowsIn(view, allKeys)).toEqual([["a", row(i + 1)], ...unchanged]);
        }
        for (const view of views) view.close();
      });
    },
  );

  test("keep the parts of the large values that they show", async () => {
    await newDisk().run((storage) => {
      const { table, uploads } = storage.state;
      const large = { upload: "u", size: 1 };
      uploads.putPart("u", 0, Uint8Array.of(7));
      uploads.put("u", { state: "used", parts: 1, bytes: 1, dueMs: null });
      table.put("a", row(1, { large }));
      const view = storage.state.openView(1);
      table.delete("a", 2);
      uploads.delete("u");
      storage.state.machine.save({ ...at(2), appliedIndex: 2 }, [], []);
      expect(rowsIn(view, allKeys)).toMatchObject([["a", { large }]]);
      expect(uploads.part("u", 0)).toEqual(Uint8Array.of(7));
      view.close();
    });
  });

  test("return as many rows as fit, at least one, and the last key", async () => {
    await newDisk().run((storage) => {
      const keys = Array.from({ length: 20 }, (_, i) => `key ${String(i).padStart(2, "0")}`);
      for (const key of keys) storage.state.table.put(key, row(1, { value: new Uint8Array(1000) }));
      const view = storage.state.openView(1);
      for (const [maxBytes, count] of [
        [1, 1],
        [3500, 3],
      ] as const) {
        const { rows, end } = view.rows({ from: "key 05", to: "key 15" }, maxBytes);
        expect(rows.map(([key]) => key)).toEqual(keys.slice(5, 5 + count));
        expect(end).toBe(keys[4 + count]);
      }
      const { rows, end } = view.rows({ from: "key 05", to: "key 15" }, 1e6);
      expect([rows.length, end]).toEqual([10, null]);
      view.close();
    });
  });

  test.each(["are replaced or new", "were replaced or new before"])(
    "of thousands of rows show each once, though most %s",
    async (when) => {
      await newDisk().run((storage) => {
        const { table, history } = storage.state;
        const keys = Array.from({ length: 3000 }, (_, i) => `key ${String(i).padStart(4, "0")}`);
        const addToHistory = (key: string, untilRevision: number): void => {
          const before = table.get(key);
          if (before !== null) history.add({ key, row: before, untilRevision, untilMs: 1 });
        };
        keys.forEach((key, i) => i % 3 > 0 && table.put(key, row(1)));
        const opened = when.startsWith("are") ? storage.state.openView(1) : null;
        keys.forEach((key, i) => {
          if (i % 2 > 0) return;
          addToHistory(key, 2);
          table.put(key, row(2));
        });
        keys.forEach((key, i) => {
          if (i % 5 > 0) return;
          addToHistory(key, 3);
          table.delete(key, 3);
        });
        const view = opened ?? storage.state.openView(1);
        expect(rowsIn(view, allKeys)).toEqual(
          keys.filter((_, i) => i % 3 > 0).map((key) => [key, row(1)]),
        );
        view.close();
      });
    },
  );
}

/** Reads all rows of a range, page by page. */
function rowsIn(view: RowsView, range: KeyRange): (readonly [string, Row])[] {
  const { rows, end } = view.rows(range, 10_000);
  if (end === null) return [...rows];
  return [...rows, ...rowsIn(view, { from: nextKey(end), to: range.to })];
}

const at = (revision: number): MachineState => ({ ...initialMachineState, revision });

const row = (modRevision: number, more: Partial<Row> = {}): Row => ({
  ...bare,
  value: new TextEncoder().encode(`at ${modRevision}`),
  contentType: null,
  createRevision: 1,
  modRevision,
  version: modRevision,
  ...more,
});
