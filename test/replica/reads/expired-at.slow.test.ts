import { expect, test } from "vitest";
import type { TableAtRevision } from "../../../src/kv/history.ts";
import { allKeys, nextKey } from "../../../src/kv/key-range.ts";
import { initialMachineState } from "../../../src/kv/state-machine.ts";
import type { ScannedRow } from "../../../src/kv/table.ts";
import type { StateRead } from "../../../src/protocol/client.ts";
import { maxCountedKeys } from "../../../src/protocol/limits.ts";
import { createEmptyTables } from "../../../src/replica/empty/empty-tables.ts";
import { evaluateRead } from "../../../src/replica/reads/query.ts";

const keyOf = (position: number): string => String(position).padStart(6, "0");

/** Reads `size` keys at the time 1000. The group's time is 900. */
function read(request: StateRead, size: number, rowAt: (position: number) => Partial<ScannedRow>) {
  const empty = createEmptyTables(() => {});
  const scan: TableAtRevision["scan"] = ({ from }, _order, limit) => {
    const first = Number(from.slice(0, 6)) + Number(from.length > 6);
    return Array.from({ length: Math.min(limit, size - first) }, (_, i) => [
      keyOf(first + i),
      { expiresMs: null, lease: null, ...rowAt(first + i) } as ScannedRow,
    ]);
  };
  const get = (id: string) => (id === "gone" ? null : { ttlMs: 1000, expiresMs: Number(id) });
  const tables = { ...empty, table: { ...empty.table, scan }, leases: { ...empty.leases, get } };
  const timed = { ...request, atMs: 1000 } as StateRead;
  return evaluateRead(timed, tables, { ...initialMachineState, nowMs: 900 });
}

const count = { type: "count", range: allKeys } as const;

test.each([
  [{ expiresMs: 1000 }, 0],
  [{ expiresMs: 1001 }, 1],
  [{ lease: "900" }, 0],
  [{ lease: "901" }, 1],
  [{ lease: "gone" }, 1],
])("A key with %j counts as %i at a time", (row, counted) => {
  expect(read(count, 1, () => row)).toMatchObject({ count: counted, rest: null });
});

test("A count at a time stops at its limit, including expired keys", () => {
  const everyOther = (position: number) => ({ expiresMs: 1000 + (position % 2) });
  const half = maxCountedKeys / 2;
  expect(read(count, maxCountedKeys, everyOther)).toMatchObject({ count: half, rest: null });
  const rest = { from: nextKey(keyOf(maxCountedKeys - 1)), to: null };
  expect(read(count, maxCountedKeys + 1, everyOther)).toMatchObject({ count: half, rest });
});

test("A list at a time skips a limited number of expired keys, and returns the rest of its range", () => {
  const list = {
    type: "list",
    range: allKeys,
    order: "ascending",
    fold: null,
    limit: 1,
    values: false,
  } as const;
  const rest = { from: `${keyOf(maxCountedKeys - 1)}\0`, to: null };
  expect(read(list, 2 * maxCountedKeys, () => ({ expiresMs: 1 }))).toMatchObject({
    items: [],
    rest,
  });
});
