/**
 * The decisions of a leader by its applied state, although clients may have seen a newer one at a follower:
 * an announcement covers all earlier entries, whichever commands they contain.
 */
import { describe, expect, test } from "vitest";
import type { ClientCommand, Command } from "../../../src/kv/command.ts";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import { fromBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm } from "../../../src/raft/types.ts";
import { DriverHarness, put } from "../../support/replica/driver-harness.ts";

const awaited = { awaitedAt: ["3"] };

/** The last entry that follower 3 may have committed, and shown to clients, before the leader. */
const announced = ({ sent }: DriverHarness): number =>
  Math.max(
    0,
    ...sent.map((message) => ("commitWithReceiver" in message ? message.commitWithReceiver : 0)),
  );

/** Follower 2 acknowledges everything. */
async function commit<T>(bench: DriverHarness, results: Promise<T>): Promise<T> {
  for (let round = 0; round < 9; round++) {
    await bench.settle();
    bench.accept("2", bench.driver.raft.log.last.index, round);
  }
  return results;
}

async function lead(): Promise<DriverHarness> {
  const bench = new DriverHarness();
  await bench.lead();
  return bench;
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const deletion: ClientCommand = { type: "deleteNamespace", requestId: "d", floor: 0 };

/** The index of the entry with a command; infinite while the command is queued, as a deletion is behind other entries (O7). */
function indexOf({ driver }: DriverHarness, requestId: string): number {
  const { log } = driver.raft;
  const entries = log.slice(asIndex(2), log.last.index, Number.POSITIVE_INFINITY);
  const found = entries.find(({ data }) =>
    fromBytes<Command[]>(data).some((each) => "requestId" in each && each.requestId === requestId),
  );
  return found?.index ?? Number.POSITIVE_INFINITY;
}

describe.each<[string, (bench: DriverHarness, command: ClientCommand) => Promise<void>]>([
  [
    "before an awaited write",
    async ({ driver }, command) => {
      void driver.writes.write([command], awaited);
      await turn();
      void driver.writes.write([put("other")], awaited);
    },
  ],
  [
    "after an awaited write that becomes durable with it",
    async ({ driver }, command) => {
      void driver.writes.write([put("first")]);
      void driver.writes.write([put("other")], awaited);
      void driver.writes.write([command], awaited);
    },
  ],
])("A command in the entry %s", (_, writeBoth) => {
  test("that deletes the namespace: later writes do not create it again unasked", async () => {
    const bench = await lead();
    await writeBoth(bench, deletion);
    await bench.settle();
    const isShown = announced(bench) >= indexOf(bench, "d");
    // A client that has seen the deletion also knows the sequence number after it.
    const write = { ...put("late"), floor: 1 + dedupWindowSize };
    const [result] = await commit(bench, bench.driver.writes.write([write], { mustExist: true }));
    expect([isShown, result!.type]).not.toEqual([true, "put"]);
  });

  test("that has an idempotency key: a retry gets its result, and is not applied", async () => {
    const bench = await lead();
    const idempotency = { name: "n", fingerprint: "f" };
    await writeBoth(bench, { ...put("a"), idempotency });
    await bench.settle();
    const retry = bench.driver.writes.write([{ ...put("b"), idempotency }]);
    expect(await commit(bench, retry)).toMatchObject([{ type: "replayed" }]);
    expect(bench.storage.state.table.get("b")).toBeNull();
  });
});

test("[C9] A watch that begins now has no change that a client may have seen before", async () => {
  const bench = await lead();
  void bench.driver.writes.write([put("a")], awaited);
  await bench.settle();
  const isShown = announced(bench) === 2;
  const { feed, reads } = bench.driver;
  const beginning = reads.untilVisibleIsApplied().then(() => feed.revision);
  bench.accept("3", 2);
  const found = feed.eventsAfter(await beginning, allKeys);
  expect([isShown, found]).not.toMatchObject([true, { events: [{ key: "a" }] }]);
});

test("[C7] An entry is announced when it is ready, although clients already wait for the next one", async () => {
  const bench = new DriverHarness({ voters: ["1", "2", "3", "4", "5"] });
  bench.driver.campaign();
  for (const type of ["preVoteResponse", "requestVoteResponse"] as const)
    for (const from of ["2", "4"])
      bench.driver.receiveResponse([{ type, from, to: "1", term: asTerm(1), granted: true }]);
  await bench.settle();
  for (const voter of ["2", "4"]) bench.accept(voter, 1);
  expect(bench.driver.raft.log.commitIndex).toBe(1);
  void bench.driver.writes.write([put("a")], awaited);
  await bench.settle();
  void bench.driver.writes.write([put("b")], awaited);
  await bench.settle();
  bench.accept("2", 2);
  expect(announced(bench)).toBe(2);
});
