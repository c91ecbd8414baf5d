/** The limits that commands carry for the records of idempotency keys, on the deployed storage code. */
import { expect, test } from "vitest";
import type { Command, RecordLimits } from "../../src/kv/command.ts";
import { idempotencyTtlMs } from "../../src/kv/dedup/idempotency.ts";
import { id, install, readAll } from "../replica/storage/contract/snapshot-transfer.ts";
import { StoredMachine } from "../support/storage/stored-machine.ts";

const wide: RecordLimits = { count: 1e6, bytes: 1e9, responseBytes: 1e9 };
let requests = 0;

/** A transaction that reads a key and counts its executions. Null stands for a leader that adds no limits. */
const count = (name: string, limits: Partial<RecordLimits> | null = {}, key = "none"): Command => ({
  type: "transaction",
  requestId: `request ${requests++}`,
  floor: 0,
  idempotency: { name, fingerprint: "f" },
  ...(limits && { recordLimits: { ...wide, ...limits } }),
  if: [],
  then: [
    { type: "get", key },
    { type: "increment", key: "count", by: 1 },
  ],
  else: [],
});

/** Returns a replica whose keys `kB` and `MB` have values of that size. */
function createReplica(): StoredMachine {
  const replica = new StoredMachine();
  const puts = Object.entries({ kB: 1000, MB: 1_000_000 }).map(([key, size]): Command => {
    const value = new Uint8Array(size);
    return { type: "put", requestId: key, floor: 0, key, value, contentType: null };
  });
  replica.apply([{ type: "tick", nowMs: 1 }, ...puts]);
  return replica;
}

/** Applies a command, and returns "executed", "replayed" or "discarded". */
function send(replica: StoredMachine, command: Command): string {
  const [result] = replica.apply([command]);
  if (result!.type !== "replayed") return result!.type === "transaction" ? "executed" : "failed";
  const first = result.result;
  return first.type === "transaction" && first.results.length === 2 ? "replayed" : first.type;
}

const isKnown = ({ applier }: StoredMachine, name: string): boolean =>
  applier.machine.findRecord(name) !== null;

const openExport = ({ storage, applier }: StoredMachine) =>
  storage.state.openExport(applier.machine.state);

function copyBySnapshot(source: StoredMachine): StoredMachine {
  const [snapshot, copy] = [openExport(source), new StoredMachine()];
  install(copy.storage, readAll(snapshot), id(1, snapshot.index));
  snapshot.close();
  copy.applier.restore();
  return copy;
}

test("Large responses are discarded oldest first, and their idempotency keys stay", () => {
  let replica = createReplica();
  const limits = { bytes: 5000, responseBytes: 3000 };
  send(replica, count("small", limits));
  for (let i = 0; i < 10; i++) send(replica, count(`large ${i}`, limits, "kB"));
  const retry = (...names: string[]) => names.map((name) => send(replica, count(name, limits)));
  const expected = ["replayed", "discarded", "discarded", "replayed", "replayed"];
  expect(retry("small", "large 0", "large 7", "large 8", "large 9")).toEqual(expected);
  replica = copyBySnapshot(replica);
  expect(retry("small", "large 0", "large 7", "large 8", "large 9")).toEqual(expected);
  send(replica, count("large 10", limits, "kB"));
  expect(retry("large 8", "large 9")).toEqual(["discarded", "replayed"]);
});

test("A retry by request id reads the values again if the response was discarded", () => {
  const replica = createReplica();
  const command = count("a", { responseBytes: 0 }, "kB");
  const first = replica.apply([command]);
  expect(replica.apply([command])).toEqual(first);
  expect(send(replica, count("a"))).toBe("discarded");
});

test.each([{ count: 3 }, { bytes: 1000 }])(
  "Higher limits than %j bring no record back",
  (limits) => {
    const replica = createReplica();
    // The export keeps the invalid records in the storage.
    openExport(replica);
    for (const name of "abcde") send(replica, count(name, limits));
    send(replica, count("f"));
    expect("abcdef".split("").filter((name) => isKnown(replica, name))).toEqual("cdef".split(""));
  },
);

test("The newest record stays although it exceeds the limits", () => {
  const replica = createReplica();
  send(replica, count("a", { bytes: 1 }));
  expect(send(replica, count("a"))).toBe("replayed");
});

test("The first limits keep the earlier records that are valid, and no others", () => {
  const replica = createReplica();
  openExport(replica);
  for (let i = 0; i < 70; i++) send(replica, count(`old ${i}`, null, "MB"));
  const known = (): boolean[] => [2, 3].map((i) => isKnown(replica, `old ${i}`));
  expect(known()).toEqual([false, true]);
  for (let i = 0; i < 3; i++) send(replica, count(`new ${i}`, {}, "MB"));
  expect(known()).toEqual([false, true]);
});

test("A command without limits keeps the horizon until its record has expired", () => {
  const replica = createReplica();
  const { idempotencyRecords } = replica.storage.state;
  openExport(replica);
  send(replica, count("a"));
  send(replica, count("b", null));
  expect(idempotencyRecords.newest()).toHaveProperty("horizon");
  replica.apply([{ type: "tick", nowMs: 1 + idempotencyTtlMs }]);
  send(replica, count("c", null));
  expect(idempotencyRecords.newest()).not.toHaveProperty("horizon");
});

test("The records behind a lowered limit leave the storage without further idempotency keys", () => {
  const replica = createReplica();
  replica.apply(Array.from({ length: 1000 }, (_, i) => count(`name ${i}`, {}, "kB")));
  send(replica, count("last", { count: 1 }));
  for (let i = 0; i < 20; i++) replica.apply([{ type: "tick", nowMs: 2 }]);
  const { idempotencyRecords } = replica.storage.state;
  expect([idempotencyRecords.oldest(9).length, idempotencyRecords.responseBytes()]).toEqual([1, 0]);
});

test.each([1, 2])("Replicas that delete at different times agree (seed %i)", (seed) => {
  let state = seed;
  const random = (below: number): number => (state = (state * 48_271) % 2_147_483_647) % below;
  const [prompt, late] = [createReplica(), createReplica()];
  let copy = createReplica();
  openExport(late);
  let nowMs = 1;
  const outcomes = new Set<string>();
  for (let step = 0; step < 600; step++) {
    nowMs += random(60) === 0 ? idempotencyTtlMs : random(idempotencyTtlMs / 50);
    const limits = { count: 5 + random(40), bytes: random(20_000), responseBytes: random(9000) };
    const key = random(2) === 0 ? "kB" : "none";
    const command = count(`name ${random(30)}`, random(3) === 0 ? null : limits, key);
    const replicas = [prompt, late, copy];
    for (const each of replicas) each.apply([{ type: "tick", nowMs }]);
    for (const each of replicas) outcomes.add(send(each, command));
    const hashes = replicas.map(({ applier }) => applier.machine.state.hash);
    expect(new Set(hashes).size, `step ${step}`).toBe(1);
    if (random(100) === 0) copy = copyBySnapshot(random(2) === 0 ? prompt : late);
  }
  expect([...outcomes].toSorted()).toEqual(["discarded", "executed", "replayed"]);
});
