/** How a leader makes the records of idempotency keys give way to other data. */
import { expect, test } from "vitest";
import type { ClientCommand } from "../../../src/kv/command.ts";
import { DriverHarness } from "../../support/replica/driver-harness.ts";

let requests = 0;

/** The only replica of a group with a limit of 100 kB. Each of its records has a response of the given size. */
async function replicaWith(records: number, responseBytes: number) {
  const bench = new DriverHarness({ voters: ["1"], maxStorageBytes: 100_000 });
  const { driver } = bench;
  driver.campaign();
  await bench.settle();
  const write = (command: object) =>
    driver.writes.write([{ requestId: `r${requests++}`, floor: 0, ...command } as ClientCommand]);
  const put = (key: string, bytes = 1) =>
    write({ type: "put", key, value: new Uint8Array(bytes), contentType: null });
  const read = async (name: string): Promise<string> => {
    const branches = { if: [], then: [{ type: "get", key: "report" }], else: [] };
    const idempotency = { name, fingerprint: "f" };
    return (await write({ type: "transaction", ...branches, idempotency }))[0]!.type;
  };
  if (responseBytes > 0) await put("report", responseBytes);
  for (let i = 0; i < records; i++) await read(`${i}`);
  /** Sends simultaneous puts to a storage of that size, and returns the number of new log entries. */
  const putAt = async (usedBytes: number, count = 1): Promise<number> => {
    bench.storage.usedBytes = usedBytes;
    // The size is read at intervals.
    bench.nowMs += 2000;
    const before = driver.raft.log.last.index;
    await Promise.all(Array.from({ length: count }, () => put(`key ${requests}`)));
    await bench.settle();
    return driver.raft.log.last.index - before;
  };
  return { bench, read, putAt };
}

test("Other data displaces idempotency keys only if the storage is nearly full", async () => {
  const { read, putAt } = await replicaWith(100, 0);
  await putAt(89_000);
  expect(await read("0")).toBe("replayed");
  await putAt(95_000);
  expect(await read("0")).toBe("transaction");
});

test("Large responses cause no log entry while an export keeps them", async () => {
  const { bench, putAt } = await replicaWith(4, 5000);
  const { state } = bench.storage;
  const snapshot = state.openExport(state.machine.state);
  expect(await putAt(100_000)).toBe(0);
  snapshot.close();
  expect(await putAt(100_000)).toBe(1);
});

test("Only one entry to free space is in flight", async () => {
  const { putAt } = await replicaWith(100, 0);
  expect(await putAt(100_000, 5)).toBe(1);
  expect(await putAt(110_000, 5)).toBe(1);
});
