/** Writes that must not create a namespace, at the leader of a deleted one. */
import { expect, test } from "vitest";
import type { ClientCommand } from "../../../src/kv/command.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import type { ReadRequest } from "../../../src/protocol/client.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asTerm } from "../../../src/raft/types.ts";
import {
  DriverHarness,
  append,
  entryId,
  promiseState,
  put,
} from "../../support/replica/driver-harness.ts";

const deletion: ClientCommand = { type: "deleteNamespace", requestId: "d", floor: 0 };

/** Lets replica 2 acknowledge all entries and rounds of reads, which must give the results. */
async function commit<T>(bench: DriverHarness, results: Promise<T>): Promise<T> {
  for (let round = 0; round < 9; round++) {
    await bench.settle();
    bench.accept("2", bench.driver.raft.log.last.index, round);
  }
  expect(bench.aborts).toEqual([]);
  return results;
}

test("A write is refused without an entry, unless it may create the namespace", async () => {
  const bench = new DriverHarness();
  await bench.lead();
  await commit(bench, bench.driver.writes.write([deletion]));
  const { sequence: floor } = bench.driver.machine.state;
  const { last } = bench.driver.raft.log;
  expect(await bench.driver.writes.write([{ ...put("a"), floor }], { mustExist: true })).toEqual([
    { type: "missing", isAfterDeletion: true },
  ]);
  expect(bench.driver.raft.log.last).toEqual(last);
  const created = await commit(bench, bench.driver.writes.write([{ ...put("a"), floor }]));
  expect(created).toMatchObject([{ type: "put", created: true }]);
});

test("A write that is in flight during the deletion expires", async () => {
  const bench = new DriverHarness();
  await bench.lead();
  const deleted = bench.driver.writes.write([deletion]);
  await bench.settle();
  const late = bench.driver.writes.write([put("a")], { mustExist: true });
  expect(await commit(bench, deleted)).toMatchObject([{ deleted: true }]);
  expect(await commit(bench, late)).toEqual([{ type: "expired" }]);
  expect(bench.storage.state.table.get("a")).toBeNull();
});

test("A new leader applies earlier deletions before it decides", async () => {
  const bench = new DriverHarness();
  const entries = [
    { ...entryId(1, 1), type: "noop" as const, data: new Uint8Array(0) },
    { ...entryId(1, 2), type: "command" as const, data: toBytes([deletion]) },
  ];
  // Replica 2 leads, and has not said yet that the deletion is committed.
  bench.driver.receiveRequest("2", [
    append({ term: 1, prev: entryId(0, 0), entries, leaderCommit: 1 }),
  ]);
  bench.driver.campaign();
  const vote = { from: "3", to: "1", term: asTerm(2), granted: true } as const;
  bench.driver.receiveResponse([{ type: "preVoteResponse", ...vote }]);
  bench.driver.receiveResponse([{ type: "requestVoteResponse", ...vote }]);
  await bench.settle();
  expect(bench.driver.raft.role).toBe("leader");
  const write = { ...put("a"), floor: 1 + dedupWindowSize };
  expect(await commit(bench, bench.driver.writes.write([write], { mustExist: true }))).toEqual([
    { type: "missing", isAfterDeletion: true },
  ]);
});

test("A new leader whose log has no deletion proposes a write at once", async () => {
  const bench = new DriverHarness();
  await bench.lead({ commit: false });
  const { log } = bench.driver.raft;
  expect(log.last.index).toBe(1);
  void bench.driver.writes.write([put("a")], { mustExist: true });
  await bench.settle();
  expect(log.last.index).toBe(2);
  // The search of a long log would take too long.
  const value = new Uint8Array(100_000);
  void bench.driver.writes.write([{ ...put("b"), value }]);
  const results = bench.driver.writes.write([put("c")], { mustExist: true });
  await bench.settle();
  expect(log.last.index).toBe(3);
  expect(await commit(bench, results)).toMatchObject([{ type: "put" }]);
});

test("A leader refuses no write before a majority confirms that it still leads", async () => {
  const bench = new DriverHarness();
  await bench.lead();
  const deleted = bench.driver.writes.write([deletion]);
  await bench.settle();
  bench.accept("2", bench.driver.raft.log.last.index);
  await deleted;
  const write = { ...put("a"), floor: bench.driver.machine.state.sequence };
  const results = bench.driver.writes.write([write], { mustExist: true });
  // Another leader may have created the namespace again.
  expect(await promiseState(results)).toBe("open");
  bench.depose();
  expect(await results).toMatchObject([{ type: "notLeader" }]);
});

test("A write with an Idempotency-Key that creates nothing is executed and remembered", async () => {
  const bench = new DriverHarness();
  await bench.lead();
  const named = { ...deletion, idempotency: { name: "n", fingerprint: "f" } };
  const first = await commit(bench, bench.driver.writes.write([named], { mustExist: true }));
  expect(first).toMatchObject([{ type: "namespaceDeleted", deleted: true }]);
  const { sequence: floor } = bench.driver.machine.state;
  const again = { ...named, requestId: "again", floor };
  expect(
    await commit(bench, bench.driver.writes.write([again], { mustExist: true })),
  ).toMatchObject([{ type: "replayed", result: { deleted: true } }]);
});

test("A list that a client reads page by page ends with the deletion", async () => {
  const bench = new DriverHarness();
  await bench.lead();
  await commit(bench, bench.driver.writes.write([put("a")]));
  const read = (request: ReadRequest) =>
    commit(bench, bench.driver.reads.readLinearizable([request]));
  const [opened] = await read({ type: "openView" });
  const { view } = opened as { readonly view: string };
  await commit(bench, bench.driver.writes.write([deletion]));
  expect(await read({ type: "page", view, range: allKeys, values: false })).toEqual([
    { type: "noView" },
  ]);
});

test("The log of the deleted data goes once the last follower has it", async () => {
  const bench = new DriverHarness();
  await bench.lead();
  const value = new Uint8Array(10_000);
  await commit(
    bench,
    bench.driver.writes.write([
      { ...put("a"), value },
      { ...put("b"), value },
    ]),
  );
  await commit(bench, bench.driver.writes.write([deletion]));
  const { log } = bench.driver.raft;
  expect(log.base.index).toBe(0);
  bench.accept("3", 1);
  expect(log.base.index).toBe(1);
  bench.accept("3", log.last.index);
  expect(log.base).toEqual(log.last);
  expect(bench.storage.log.bytes).toBe(0);
});
