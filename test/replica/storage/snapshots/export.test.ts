import { expect, test } from "vitest";
import { DurableStorage } from "../../../../src/replica/storage/storage.ts";
import { MemoryDatabase } from "../../../support/storage/sqlite.ts";
import { id, install, readAll, row, state } from "../contract/snapshot-transfer.ts";

const openStorage = (): DurableStorage =>
  new DurableStorage({ sql: new MemoryDatabase(), sync: () => Promise.resolve() });

test("A chunk that is sent again after deletions loses no key behind it", () => {
  const [from, to] = [openStorage(), openStorage()];
  const keys = Array.from({ length: 2500 }, (_, i) => `key ${String(i).padStart(4, "0")}`);
  for (const key of keys) from.state.table.put(key, row(1));
  const source = from.state.openExport(state(5));
  const { data: received } = source.read(0);
  for (const key of keys.slice(0, 100)) from.state.table.delete(key, 2);
  // The follower has stored the chunk, but its response was lost.
  expect(source.read(0).data).toBe(received);
  install(to, [received, ...readAll(source, 1)], id(1, 5));
  expect(keys.filter((key) => to.state.table.get(key) === null)).toEqual([]);
});
