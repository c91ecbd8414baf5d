import { expect, test } from "vitest";
import { initialMachineState } from "../../../../src/kv/state-machine.ts";
import { DurableStorage } from "../../../../src/replica/storage/storage.ts";
import { bare } from "../../../support/kv/row-defaults.ts";
import { MemoryDatabase } from "../../../support/storage/sqlite.ts";

test("A long value is stored although the free rows were deleted with the state", () => {
  const sql = new MemoryDatabase();
  const open = (): DurableStorage => new DurableStorage({ sql, sync: async () => {} });
  const put = (storage: DurableStorage, revision: number): void => {
    const revisions = { createRevision: 1, modRevision: revision, version: revision };
    const value = new Uint8Array(5000).fill(revision);
    storage.state.table.put("a", { ...bare, ...revisions, value, contentType: null });
    storage.state.machine.save(
      { ...initialMachineState, appliedIndex: revision, revision },
      [],
      [],
    );
    storage.state.settle();
  };
  const former = open();
  for (const revision of [1, 2]) put(former, revision);
  former.clear();
  put(open(), 3);
  expect(open().state.table.get("a")?.value[0]).toBe(3);
});
