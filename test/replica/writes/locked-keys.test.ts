/** The leader's decisions about locks, while earlier commands are not applied yet. */
import { expect, test } from "vitest";
import { toLockName } from "../../../src/protocol/lock-names.ts";
import type { ClientCommand } from "../../../src/kv/command.ts";
import { maxLeases } from "../../../src/kv/leases.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm } from "../../../src/raft/types.ts";
import { append, DriverHarness, put } from "../../support/replica/driver-harness.ts";

let requests = 0;
const command = (fields: object): ClientCommand =>
  ({ requestId: `r${requests++}`, floor: 0, ...fields }) as ClientCommand;

const noValue = { value: new Uint8Array(), contentType: null };
const acquire = (key = "job"): ClientCommand =>
  command({ type: "acquireLock", key, lock: key, holder: "h", ttlMs: 60_000, ...noValue });
const release = (): ClientCommand =>
  command({ type: "releaseLock", key: "job", lock: "job", token: 1, keepsOtherKeys: false });
const session = "s";
const open = (): ClientCommand => command({ type: "openPiece", restore: "r", piece: 1, session });
const stage = (keys: object[]): ClientCommand =>
  command({ type: "stageKeys", session, keys, progress: { lines: 0, digest: "" } });
const end = (): ClientCommand =>
  command({ type: "endPiece", session, counts: { imported: 0, leased: 0, expired: 0 }, total: 0 });
const write = (): ClientCommand => put(`r${requests++}`, "job");

/** Sends all batches before a follower acknowledges any. Returns the types of the results. */
async function run(bench: DriverHarness, ...batches: ClientCommand[][]): Promise<string[]> {
  const types: string[] = [];
  void Promise.all(batches.map((each) => bench.driver.writes.write(each))).then((all) =>
    types.push(...all.flat().map(({ type }) => type)),
  );
  await bench.settle();
  while (types.length === 0) {
    bench.accept("2", bench.driver.raft.log.last.index);
    await bench.settle();
  }
  return types;
}

async function leaderAfter(...commands: ClientCommand[]): Promise<DriverHarness> {
  const bench = new DriverHarness();
  await bench.lead();
  for (const each of commands) await run(bench, [each]);
  return bench;
}

const layouts = {
  "the same batch": (...commands: ClientCommand[]) => [commands],
  "an earlier entry": (...commands: ClientCommand[]) => commands.map((each) => [each]),
};

for (const [where, batchesOf] of Object.entries(layouts)) {
  test(`[U2] A put is refused after an acquisition in ${where}`, async () => {
    const results = await run(await leaderAfter(), ...batchesOf(acquire(), write()));
    expect(results).toEqual(["locked", "refused"]);
  });

  test(`[U2] A put passes after a failing acquisition in ${where}`, async () => {
    const results = await run(await leaderAfter(write()), ...batchesOf(acquire(), write()));
    expect(results).toEqual(["refused", "put"]);
  });

  test.each([
    ["put", release()],
    ["put", command({ type: "delete", key: "job" })],
    ["put", command({ type: "revoke", lease: "job.h.1" })],
    ["refused", command({ ...release(), token: 7 })],
    ["refused", command({ type: "revoke", lease: "other.h.2" })],
  ])(`[U2] A put gets %s after %o in ${where}`, async (expected, pending) => {
    const bench = await leaderAfter(acquire(), acquire("other"));
    expect((await run(bench, ...batchesOf(pending, write())))[1]).toBe(expected);
  });

  test(`[U4] A release keeps the value of a put in ${where}`, async () => {
    const swap = command({ ...write(), condition: { type: "revision", revision: 1 } });
    const bench = await leaderAfter(acquire());
    expect(await run(bench, ...batchesOf(swap, release()))).toEqual(["put", "mismatch"]);
    expect(await run(bench, [acquire()])).toEqual(["refused"]);
  });

  test(`[U3] A restore keeps the locks after an acquisition and a release in ${where}`, async () => {
    const bench = await leaderAfter(acquire(), open());
    await run(bench, ...batchesOf(acquire("other"), release(), end()));
    expect(await run(bench, [acquire(), acquire("other")])).toEqual(["locked", "mismatch"]);
  });

  test(`[U2] A put is refused after a restore of its lock in ${where}`, async () => {
    const lease = { id: `${toLockName("job")}.h.1`, ttlMs: 60_000 };
    const bench = await leaderAfter(open(), stage([{ key: "job", lease, ...noValue }]));
    expect(await run(bench, ...batchesOf(end(), write()))).toEqual(["keysReplaced", "refused"]);
  });
}

test("[U2] A new leader refuses a put after an acquisition of an earlier term", async () => {
  const bench = new DriverHarness();
  const data = toBytes([{ type: "tick", nowMs: bench.nowMs }, acquire()]);
  const entries = [{ type: "command", term: asTerm(1), index: asIndex(1), data }] as const;
  bench.driver.receiveRequest("2", [append({ entries })]);
  await bench.settle();
  await bench.lead({ commit: false });
  expect(await run(bench, [write()])).toEqual(["refused"]);
});

test("[U2] A put passes once the lock has expired", async () => {
  const bench = await leaderAfter(command({ ...acquire(), ttlMs: 100 }));
  bench.nowMs += 101;
  expect(await run(bench, [write()])).toEqual(["put"]);
});

test("Writes take one entry unless a pending command may change their own lock", async () => {
  const bench = await leaderAfter(acquire());
  const { log } = bench.driver.raft;
  const before = log.last.index;
  await run(bench, [acquire("other"), acquire(), put("plain", "a"), write(), write()]);
  expect(log.last.index).toBe(before + 1);
});

test("[U3] A restore keeps a lock whose lease has many keys before its own", async () => {
  const expiry = { type: "lease", lease: "job.h.1" };
  const attached = Array.from({ length: 300 }, (_, i) =>
    command({ type: "put", key: `item/${i}`, expiry, ...noValue }),
  );
  const bench = await leaderAfter(acquire());
  expect(new Set(await run(bench, attached))).toEqual(new Set(["put"]));
  await run(bench, [open()]);
  await run(bench, [end()]);
  expect(await run(bench, [acquire()])).toEqual(["mismatch"]);
});

test("[U3] A restore keeps no released lock whose lease lives on for other keys", async () => {
  const attached = command({
    ...put("", "a"),
    requestId: "a",
    expiry: { type: "lease", lease: "job.h.1" },
  });
  const released = command({ ...release(), keepsOtherKeys: true });
  const staged = stage([{ key: "b", ...noValue }]);
  const bench = await leaderAfter(acquire(), attached, released, open(), staged, end());
  expect(await run(bench, [acquire()])).toEqual(["locked"]);
});

test("[U3] A restore keeps as many locks as the limit of leases allows", async () => {
  const keys = Array.from({ length: maxLeases - 1 }, (_, i) => ({
    key: "a",
    lease: { id: `${i}`, ttlMs: 60_000 },
    ...noValue,
  }));
  const bench = await leaderAfter(acquire(), acquire("other"), open(), stage(keys), end());
  expect(await run(bench, [acquire()])).toEqual(["mismatch"]);
});

test("[U3] A key of the restore keeps its lease when a lock borrows it", async () => {
  const staged = stage([{ key: "a", lease: { id: "own", ttlMs: 60_000 }, ...noValue }]);
  const deleted = command({ type: "delete", key: "job" });
  const bench = await leaderAfter(acquire(), deleted, open(), staged, end());
  const created = () => command({ ...write(), key: "a", condition: { type: "absent" } });
  expect(await run(bench, [acquire()])).toEqual(["mismatch"]);
  await run(bench, [release()]);
  expect(await run(bench, [acquire(), created()])).toEqual(["locked", "mismatch"]);
  await run(bench, [command({ type: "revoke", lease: "own" })]);
  expect(await run(bench, [created()])).toEqual(["put"]);
});
