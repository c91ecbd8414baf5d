import { expect, test } from "vitest";
import { initialMachineState } from "../../../../src/kv/state-machine.ts";
import { StoredState } from "../../../../src/replica/storage/state.ts";
import { prepareTables } from "../../../../src/replica/storage/tables/schema.ts";
import { MemoryDatabase } from "../../../support/storage/sqlite.ts";

test("A page of leases continues in the order of their ids", () => {
  const sql = new MemoryDatabase();
  prepareTables(sql);
  const state = new StoredState(sql);
  const ids = ["a", "\uFEFF", "😀"];
  for (const id of ids) state.leases.put(id, { ttlMs: 1, expiresMs: 1 });
  const view = state.views.openStateView(initialMachineState);
  const found: string[] = [];
  for (let last = ""; ;) {
    const [lease] = view.leases(last, 1);
    if (lease === undefined) break;
    [last] = lease;
    found.push(last);
  }
  expect(found).toEqual(ids);
});
