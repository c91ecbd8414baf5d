/** The simulated disk. A mistake here would hide a lost write, or invent one. */
import { expect, test } from "vitest";
import { Random } from "../../src/raft/random.ts";
import { Scheduler } from "../simulation/scheduler.ts";
import { Disk } from "./disk.ts";

function createDisk() {
  const agenda = new Scheduler();
  const failures: number[] = [];
  const disk = new Disk(agenda, new Random(1), () => failures.push(agenda.nowMs));
  disk.exec("CREATE TABLE numbers (n INTEGER)");
  return {
    disk,
    failures,
    wait: (ms = 20) => agenda.runUntil(agenda.nowMs + ms),
    insert: (n: number) => disk.exec("INSERT INTO numbers VALUES (?)", n),
    stored: () =>
      disk
        .exec<{ n: number }>("SELECT n FROM numbers WHERE n > 0")
        .toArray()
        .map(({ n }) => n),
  };
}

test.each([0, 5000])("Each crash loses just the unflushed writes, after %i others", async (n) => {
  const { disk, wait, insert, stored } = createDisk();
  for (let i = 0; i < n; i++) insert(0);
  await wait();
  for (const kept of [1, 2, 3]) {
    insert(kept);
    disk.setAlarm(kept);
    await wait();
    insert(9);
    disk.setAlarm(9);
    expect(stored()).toContain(9);
    disk.crash();
    expect(disk.alarmMs).toBe(kept);
  }
  expect(stored()).toEqual([1, 2, 3]);
  expect(disk.exec("SELECT count(*) AS n FROM numbers").one()).toEqual({ n: n + 3 });
});

test("A crash restores a blob as it was written, although its buffer was reused", async () => {
  const { disk, wait, insert } = createDisk();
  const bytes = Uint8Array.of(1);
  disk.exec("INSERT INTO numbers VALUES (?)", bytes.buffer);
  bytes[0] = 2;
  await wait();
  insert(9);
  disk.crash();
  expect(disk.exec("SELECT hex(n) AS n FROM numbers").one()).toEqual({ n: "01" });
});

test("A crash after a wipe brings nothing back", async () => {
  const { disk, wait, insert } = createDisk();
  for (let i = 0; i < 5000; i++) insert(0);
  await wait();
  insert(1);
  disk.setAlarm(1);
  await wait();
  disk.wipe();
  disk.exec("CREATE TABLE other (n INTEGER)");
  disk.crash();
  expect([disk.exec("SELECT name FROM sqlite_master").toArray(), disk.alarmMs]).toEqual([[], null]);
});

test("A slow disk flushes late, and a failing one never", async () => {
  const { disk, failures, wait, insert, stored } = createDisk();
  await wait();
  disk.slowMs = 100;
  insert(1);
  await wait(200);
  insert(2);
  await wait(50);
  disk.crash();
  disk.isFailing = true;
  insert(3);
  await wait(1000);
  disk.crash();
  expect([stored(), failures.length]).toEqual([[1], 1]);
});
