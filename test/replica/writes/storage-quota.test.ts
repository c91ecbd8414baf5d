/** A leader whose storage is full rejects writes that add data, and executes all others. */
import { describe, expect, test } from "vitest";
import type { ClientCommand } from "../../../src/kv/command.ts";
import { DriverHarness, put } from "../../support/replica/driver-harness.ts";

const full = { type: "storageFull" };
let requests = 0;

/** The only replica of a group, which has stored "old", a value of 100 bytes. */
async function replicaWith({ usedBytes = 0, keepMs = null as number | null } = {}) {
  const bench = new DriverHarness({ voters: ["1"], maxStorageBytes: 1000 });
  bench.driver.campaign();
  await bench.settle();
  const write = async (command: object) => {
    const head = { requestId: `r${requests++}`, floor: 0 };
    const [result] = await bench.driver.writes.write([{ ...head, ...command } as ClientCommand]);
    return result;
  };
  await write({ ...putOf("old", 100), requestId: "first" });
  await write({ type: "grant", ttlMs: 60_000, requestId: "lease" });
  if (keepMs !== null) await write({ type: "retain", keepMs });
  bench.storage.usedBytes = usedBytes;
  // The size is read at intervals.
  bench.nowMs += 2000;
  return { bench, write };
}

const putOf = (key: string, size: number, more: object = {}) => ({
  type: "put",
  key,
  value: new Uint8Array(size),
  contentType: null,
  ...more,
});
const transaction = (...then: object[]) => ({ type: "transaction", if: [], then, else: [] });

describe("A full storage", () => {
  test.each<[string, object]>([
    ["a put of a new key", putOf("new", 1)],
    ["a put of a longer value", putOf("old", 101)],
    [
      "a new lock",
      {
        type: "acquireLock",
        lock: "n",
        holder: null,
        key: "l",
        value: new Uint8Array(1),
        contentType: null,
        ttlMs: 1000,
      },
    ],
    ["a new lease", { type: "grant", ttlMs: 1000 }],
    ["a part of a large value", { type: "stage", upload: "u", part: 0, data: new Uint8Array(9) }],
    [
      "keys of a restore",
      {
        type: "stageKeys",
        session: "s",
        keys: [putOf("a", 1)],
        progress: { lines: 1, digest: "" },
      },
    ],
    ["a new counter", transaction({ type: "increment", key: "n", by: 1 })],
    [
      "a transaction that adds more than it deletes",
      transaction({ type: "delete", key: "old" }, putOf("b", 150)),
    ],
    [
      "a transaction that deletes a key twice",
      transaction({ type: "delete", key: "old" }, { type: "delete", key: "old" }, putOf("b", 150)),
    ],
  ])("rejects %s without a log entry", async (_, command) => {
    const { bench, write } = await replicaWith({ usedBytes: 1000 });
    const { index } = bench.driver.raft.log.last;
    expect(await write(command)).toEqual(full);
    expect(bench.driver.raft.log.last.index).toBe(index);
    bench.storage.usedBytes = 999;
    expect(await write(command)).not.toEqual(full);
  });

  test.each<[string, object, string]>([
    ["a delete", { type: "delete", key: "old" }, "deleted"],
    [
      "a delete by range",
      { type: "deleteRange", range: { from: "", to: null }, limit: 9 },
      "rangeDeleted",
    ],
    ["a put of a shorter value", putOf("old", 99), "put"],
    ["a put of the same size", putOf("old", 100), "put"],
    [
      "a put whose condition fails",
      putOf("old", 500, { condition: { type: "absent" } }),
      "mismatch",
    ],
    [
      "a lock on a key that exists",
      {
        type: "acquireLock",
        lock: "n",
        holder: null,
        key: "old",
        value: new Uint8Array(500),
        contentType: null,
        ttlMs: 1000,
      },
      "refused",
    ],
    [
      "a transaction that deletes as much as it adds",
      transaction({ type: "delete", key: "old" }, putOf("new", 100)),
      "transaction",
    ],
    ["a transaction that only reads", transaction({ type: "get", key: "old" }), "transaction"],
    [
      "a lease that is kept alive",
      { type: "keepAlive", lease: `2.${(1000).toString(36)}` },
      "lease",
    ],
    ["a lease that ends", { type: "revoke", lease: `2.${(1000).toString(36)}` }, "revoked"],
    ["a shorter history", { type: "retain", keepMs: null }, "retained"],
  ])("accepts %s", async (_, command, type) => {
    const { write } = await replicaWith({ usedBytes: 5000 });
    expect(await write(command)).toMatchObject({ type });
  });

  test("counts a replaced value if the history keeps it", async () => {
    const { write } = await replicaWith({ usedBytes: 1000, keepMs: 60_000 });
    expect(await write(putOf("old", 1))).toEqual({ ...full, historyBytes: 0 });
    expect(await write({ type: "delete", key: "old" })).toMatchObject({ deleted: true });
  });

  test("returns the recorded result of a repeated write", async () => {
    const { write } = await replicaWith({ usedBytes: 1000 });
    const first = { ...putOf("old", 500), requestId: "first" };
    expect(await write(first)).toMatchObject({ type: "put", created: true });
  });

  test("returns the result of a lost write that a second restore has brought back", async () => {
    const { write } = await replicaWith({ usedBytes: 1000 });
    // The edge sends a lost write again with this id.
    const again = { ...putOf("old", 500), requestId: "first+" };
    expect(await write(again)).toMatchObject({ type: "put", created: true });
  });

  test("executes the other commands of a batch", async () => {
    const { bench } = await replicaWith({ usedBytes: 1000 });
    const results = await bench.driver.writes.write([
      put("a", "a"),
      { type: "delete", key: "old", requestId: "d", floor: 0 },
      put("b", "b"),
    ]);
    expect(results).toMatchObject([full, { type: "deleted", deleted: true }, full]);
  });
});

test("A replica that does not lead refers writes to the leader, even if it is full", async () => {
  const bench = new DriverHarness({ maxStorageBytes: 1000 });
  bench.storage.usedBytes = 5000;
  expect(await bench.driver.writes.write([put("a")])).toEqual([
    { type: "notLeader", leader: null },
  ]);
});

test("The operator is warned once, at 80 % of the limit", async () => {
  const { bench, write } = await replicaWith({ usedBytes: 799 });
  const warnings = () => bench.takeTrace().filter((line) => line.startsWith("nearly full"));
  await write(putOf("a", 1));
  expect(warnings()).toEqual([]);
  bench.storage.usedBytes = 800;
  bench.nowMs += 2000;
  await write(putOf("b", 1));
  await write(putOf("c", 1));
  expect(warnings()).toEqual(["nearly full: 800"]);
});

test("A small storage that fills within a second refuses the next write", async () => {
  const { bench, write } = await replicaWith();
  expect(await write(putOf("a", 1))).not.toEqual(full);
  bench.storage.usedBytes = 1000;
  bench.nowMs += 1;
  expect(await write(putOf("b", 1))).toEqual(full);
});

test("A refused write lets a tick delete history that is too old, without the slack", async () => {
  const { bench, write } = await replicaWith({ keepMs: 60_000 });
  const { driver } = bench;
  await write(putOf("old", 1));
  bench.storage.usedBytes = 1000;
  bench.nowMs += 61_000;
  expect(await write(putOf("new", 1))).toEqual({ ...full, historyBytes: 100 });
  expect(driver.nextDeadlineMs).toBeLessThanOrEqual(bench.nowMs);
  expect(bench.takeTrace().at(-1)).toBe(`arm ${driver.nextDeadlineMs! - 1000}`);
  driver.checkDeadlines();
  await bench.settle();
  expect(driver.machine.nextCleanupMs).toBeNull();
});
