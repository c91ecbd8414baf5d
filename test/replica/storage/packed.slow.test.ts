/** The storage of a replica, on SQLite in Node. */
import { DurableStorage } from "../../../src/replica/storage/storage.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { describeStorage } from "./contract/storage.ts";

describeStorage("SQLite in memory", () => {
  const sql = new MemoryDatabase();
  const open = (sync: () => Promise<void>): DurableStorage => new DurableStorage({ sql, sync });
  return {
    run: async (work) => {
      const storage = open(async () => {});
      const result = await work(storage);
      storage.state.settle();
      return result;
    },
    crash: async (work) => {
      sql.begin();
      const done = work(
        open(async () => {
          sql.commit();
          sql.begin();
        }),
      );
      if (done !== undefined) await done;
      sql.rollback();
    },
  };
});
