import { expect, test } from "vitest";
import { createUsageCounts, MeteredStorage } from "../../../src/replica/object/metering.ts";
import type { ObjectStorage } from "../../../src/replica/ports.ts";
import { MemoryDatabase } from "../../support/storage/sqlite.ts";

test("MeteredStorage counts alarms and rows without changing the storage it wraps", async () => {
  const storage: ObjectStorage = Object.freeze({
    sql: Object.freeze(new MemoryDatabase()),
    getAlarm: () => Promise.resolve(7),
    setAlarm: () => Promise.resolve(),
    deleteAlarm: () => Promise.resolve(),
    sync: () => Promise.resolve(),
  });
  const counts = createUsageCounts();
  const metered = new MeteredStorage(storage, counts);
  metered.sql.exec("CREATE TABLE t (n INTEGER)");
  metered.sql.exec("INSERT INTO t VALUES (?), (?)", 1, 2);
  expect(counts).toMatchObject({ rowsWritten: 2, rowsRead: 0 });
  expect(metered.sql.exec("SELECT n FROM t").toArray()).toEqual([{ n: 1 }, { n: 2 }]);
  await metered.setAlarm(1);
  await metered.setAlarm(2);
  await metered.deleteAlarm();
  expect(await metered.getAlarm()).toBe(7);
  expect(counts).toEqual({
    ...createUsageCounts(),
    rowsWritten: 2,
    rowsRead: 2,
    alarmsSet: 2,
    alarmsTakenBack: 1,
  });
});
