/** The space and the age of the records of idempotency keys, on the deployed storage code. */
import { expect, test } from "vitest";
import type { Command, RecordLimits } from "../../../src/kv/command.ts";
import { knownMs } from "../../../src/kv/dedup/idempotency.ts";
import { StoredMachine } from "../../support/storage/stored-machine.ts";

const wide: RecordLimits = { count: 1e6, bytes: 1e9, responseBytes: 1e9 };
let requests = 0;

const identity = () => ({ requestId: `request ${requests++}`, floor: 0 });

function put(key: string, bytes: number): Command {
  return { type: "put", ...identity(), key, value: new Uint8Array(bytes), contentType: null };
}

/** A transaction with a record of about 800 bytes. It reads the key `report`. */
const keyed = (limits: Partial<RecordLimits> = {}): Command => ({
  type: "transaction",
  ...identity(),
  idempotency: { name: String(requests).padEnd(255, "-"), fingerprint: "f" },
  recordLimits: { ...wide, ...limits },
  if: [],
  then: [{ type: "get", key: "report" }],
  else: [],
});

function createReplica(records: number): StoredMachine {
  const replica = new StoredMachine();
  replica.apply([{ type: "tick", nowMs: 1 }, ...Array.from({ length: records }, () => keyed())]);
  replica.settle();
  return replica;
}

test("Garbage does not count as data while its compaction is pending", () => {
  const replica = createReplica(100);
  const { state } = replica.storage;
  replica.apply([put("data", 900_000), put("report", 1000)]);
  replica.apply(Array.from({ length: 400 }, () => keyed()));
  replica.settle();
  while (state.idempotencyRecords.responseBytes() > 0) replica.apply([keyed({ responseBytes: 0 })]);
  replica.settle();
  const dataBytes = (): number => replica.storage.usedBytes - state.garbageBytes;
  const before = dataBytes();
  expect(state.garbageBytes).toBeGreaterThan(20_000);
  expect(state.compactAll()).toBe("queued");
  do expect(dataBytes()).toBeLessThan(before + 10_000);
  while (state.isCompactingAll && state.compactSome());
  expect(state.garbageBytes).toBeLessThan(1000);
});

const storedRecords = ({ storage }: StoredMachine): number =>
  storage.state.idempotencyRecords.oldest(Infinity).length;

test("Forgotten records are deleted as fast as other data arrives", () => {
  const replica = createReplica(1500);
  replica.apply([keyed({ count: 1 })]);
  const before = storedRecords(replica);
  replica.apply([put("data", 512 * 1024)]);
  expect(800 * (before - storedRecords(replica))).toBeGreaterThan(512 * 1024);
});

test("Forgotten records leave the storage without further writes, once no export needs them", () => {
  const replica = createReplica(1500);
  const { state } = replica.storage;
  const snapshot = state.openExport(replica.applier.machine.state);
  replica.apply([keyed({ count: 1 })]);
  expect(state.needsCompaction).toBe(false);
  snapshot.close();
  while (state.needsCompaction) expect(state.compactSome()).toBe(true);
  expect(storedRecords(replica)).toBe(1);
  expect(replica.storage.usedBytes).toBeLessThan(500_000);
});

test("The window is at most the age of the oldest valid record once keys were forgotten", () => {
  const replica = createReplica(20);
  const { storage, applier } = replica;
  const knownSeconds = (): number =>
    knownMs(storage.state.idempotencyRecords, applier.machine.state.nowMs) / 1000;
  replica.apply([{ type: "tick", nowMs: 100_000 }, keyed()]);
  expect(knownSeconds()).toBe(86_400);
  // The export keeps the forgotten records in the storage.
  const snapshot = replica.storage.state.openExport(replica.applier.machine.state);
  replica.apply([{ type: "tick", nowMs: 160_000 }, keyed({ bytes: 2000 })]);
  expect(knownSeconds()).toBe(60);
  snapshot.close();
  replica.apply([{ type: "tick", nowMs: 170_000 }, ...Array.from({ length: 5 }, () => keyed())]);
  expect(knownSeconds()).toBe(70);
  replica.apply([{ type: "tick", nowMs: 180_000 }, keyed({ count: 6 })]);
  expect(knownSeconds()).toBe(10);
  replica.apply([{ type: "tick", nowMs: 170_000 + 86_400_000 }, keyed()]);
  expect(knownSeconds()).toBe(86_400);
});

test("The uses of keys stay for a short window, and for at most a third longer", () => {
  const replica = new StoredMachine(undefined, { idempotencyWindowMs: 60_000 });
  const { keyUses } = replica.storage.state;
  const counts: number[] = [];
  for (let second = 1; second <= 300; second += 5) {
    replica.apply([{ type: "tick", nowMs: 1000 * second }, keyed()]);
    counts.push(keyUses.bytes / 64);
  }
  expect(Math.max(...counts)).toBeLessThanOrEqual(80 / 5);
  expect(Math.min(...counts.slice(60 / 5))).toBeGreaterThanOrEqual(60 / 5);
});
