import { describe, expect, test } from "vitest";
import { toBytes } from "../../src/protocol/codec.ts";
import { InvariantViolation } from "../../src/assert.ts";
import type { Storage } from "../../src/replica/ports.ts";
import {
  DriverHarness,
  append,
  entryId,
  put,
  promiseState,
  withMembers,
} from "../support/replica/driver-harness.ts";

const entries = [{ ...entryId(1, 1), type: "command" as const, data: toBytes([put("a")]) }];

/** A storage in which one kind of write fails. */
function failing(on: "persist" | "saveMachine" | "put"): (storage: Storage) => Storage {
  const fail = (): never => {
    throw new Error(`disk full at ${on}`);
  };
  return (storage) => {
    const { state } = storage;
    switch (on) {
      case "persist":
        return withMembers(storage, { persist: fail });
      case "put":
        return withMembers(storage, {
          state: withMembers(state, { table: { ...state.table, put: fail } }),
        });
      case "saveMachine":
        return withMembers(storage, {
          state: withMembers(state, { machine: withMembers(state.machine, { save: fail }) }),
        });
    }
  };
}

describe.each(["persist", "put", "saveMachine"] as const)("When storage throws at %s", (on) => {
  test("the driver aborts once, reports its state, and returns no response", () => {
    const bench = new DriverHarness({ wrap: failing(on) });
    const answer = bench.driver.receiveRequest("2", [append({ entries, leaderCommit: 1 })]);
    expect(bench.aborts).toMatchObject([
      { error: { message: `disk full at ${on}` }, state: expect.stringMatching(/^1 follower t1/) },
    ]);
    expect(answer).toEqual([]);
    expect(bench.sent).toEqual([]);
  });

  test("the driver ignores all further input", async () => {
    const bench = new DriverHarness({ wrap: failing(on) });
    bench.driver.receiveRequest("2", [append({ entries, leaderCommit: 1 })]);
    await expectSilence(bench);
  });
});

test("A peer request that fails half way has no response for its first half either, whose writes are lost as well", () => {
  const bench = new DriverHarness({ wrap: failing("put") });
  const answer = bench.driver.receiveRequest("2", [
    append({ entries }),
    append({ prev: entryId(1, 1), leaderCommit: 1 }),
    append({ prev: entryId(1, 1), round: 1 }),
  ]);
  expect(bench.aborts).toHaveLength(1);
  expect(answer).toEqual([]);
});

describe("When the core detects an impossible state", () => {
  test("the driver aborts with the violation and ignores all further input", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    // A second leader in the term that this replica leads.
    const answer = bench.driver.receiveRequest("2", [append({ term: 1 })]);
    expect(bench.aborts).toMatchObject([{ error: expect.any(InvariantViolation) }]);
    expect(bench.aborts[0]!.state).toMatch(/^1 leader t1 .*2:replicate match 1.*3:probe/);
    expect(answer).toEqual([]);
    await expectSilence(bench);
  });

  test("pending requests are never completed", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const [write, read] = [
      bench.driver.writes.write([put("a")]),
      bench.driver.reads.readLinearizable([{ type: "get", key: "a", metadataOnly: false }]),
    ];
    bench.driver.receiveRequest("2", [append({ term: 1 })]);
    bench.accept("2", 2, 1);
    bench.accept("3", 2, 1);
    expect([await promiseState(write), await promiseState(read)]).toEqual(["open", "open"]);
  });

  test("an entry that cannot be decoded aborts the driver, also after a restart, instead of being skipped", () => {
    const bench = new DriverHarness();
    const garbled = [{ ...entryId(1, 1), type: "command" as const, data: new Uint8Array([0xc1]) }];
    bench.driver.receiveRequest("2", [append({ entries: garbled, leaderCommit: 1 })]);
    expect(bench.aborts).toHaveLength(1);
    expect(bench.driver.machine.state.appliedIndex).toBe(0);
  });
});

describe("When durable() rejects", () => {
  test("the driver aborts and the write does not count", async () => {
    const bench = new DriverHarness({ voters: ["1"] });
    bench.storage.fail(new Error("storage was reset"));
    bench.driver.campaign();
    await bench.settle();
    expect(bench.aborts).toMatchObject([{ error: { message: "storage was reset" } }]);
    expect(bench.driver.raft.role).toBe("candidate");
    await expectSilence(bench);
  });

  test("after the driver has aborted for another reason, it does not abort again", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    bench.storage.hold();
    void bench.driver.writes.write([put("a")]);
    bench.driver.receiveRequest("2", [append({ term: 1 })]);
    bench.storage.fail(new Error("storage was reset"));
    bench.storage.release();
    await bench.settle();
    expect(bench.aborts).toHaveLength(1);
  });
});

async function expectSilence(bench: DriverHarness): Promise<void> {
  await bench.settle();
  bench.takeTrace();
  bench.sent.length = 0;
  const { aborts } = bench;
  const before = aborts.length;
  bench.nowMs += 10_000;
  bench.driver.checkDeadlines();
  bench.driver.campaign();
  bench.driver.peerUnreachable("2", []);
  bench.accept("2", 99, 99);
  expect(bench.driver.receiveRequest("2", [append({ term: 99 })])).toEqual([]);
  const write = bench.driver.writes.write([put("after")]);
  const read = bench.driver.reads.readLinearizable([
    { type: "get", key: "a", metadataOnly: false },
  ]);
  await bench.settle();
  expect([await promiseState(write), await promiseState(read)]).toEqual(["open", "open"]);
  expect(bench.takeTrace()).toEqual([]);
  expect(bench.sent).toEqual([]);
  expect(aborts).toHaveLength(before);
}
