import { expect, test } from "vitest";
import { initialMachineState } from "../../../../src/kv/state-machine.ts";
import { DurableStorage } from "../../../../src/replica/storage/storage.ts";
import { MemoryDatabase } from "../../../support/storage/sqlite.ts";

test("A row has less than 2 MB although the results of many long transactions follow each other", () => {
  const sql = new MemoryDatabase();
  const storage = new DurableStorage({ sql, sync: async () => {} });
  const revision = 100_000_000_001;
  const outcomes = Array.from({ length: 128 }, () => revision);
  const result = { type: "transacted", succeeded: true, failed: [], revision, outcomes } as const;
  for (let sequence = 1; sequence <= 4000; sequence++) {
    const state = { ...initialMachineState, appliedIndex: sequence, revision, sequence };
    storage.state.machine.save(state, [{ requestId: `request ${sequence}`, sequence, result }], []);
  }
  storage.state.settle();
  const { longest } = sql
    .exec<{ longest: number }>("SELECT max(length(records)) AS longest FROM machine")
    .one();
  expect(longest).toBeLessThan(1_500_000);
  expect([...storage.state.machine.requestRecords()]).toHaveLength(4000);
});
