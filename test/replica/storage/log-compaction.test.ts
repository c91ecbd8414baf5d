import { describe, expect, test } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asTerm } from "../../../src/raft/types.ts";
import type { LogLimits } from "../../../src/replica/storage/log-compaction.ts";
import {
  DriverHarness,
  append,
  entryId,
  put,
  promiseState,
} from "../../support/replica/driver-harness.ts";
import { MemoryDisk } from "../../support/replica/memory-storage.ts";
import { foundedBy } from "../../support/raft/members.ts";

const short: LogLimits = { maxBytes: 100, keepBytes: 0, hardLimitBytes: 10_000 };

/** Returns a leader of three that has compacted its log while replica 2 was away. */
async function leaderAhead(limits: LogLimits = short): Promise<DriverHarness> {
  const bench = new DriverHarness({ log: limits, config: { peerTimeoutMs: 300 } });
  await bench.lead();
  bench.accept("3", 1);
  bench.nowMs += 300;
  for (let i = 2; i < 6; i++) {
    const answer = bench.driver.writes.write([put(`r${i}`)]);
    bench.accept("3", i);
    await bench.settle();
    expect(await promiseState(answer)).toMatchObject([{ type: "put" }]);
  }
  return bench;
}

describe("A log that is too long", () => {
  test("is compacted when entries have been applied, in the same transaction", async () => {
    const bench = new DriverHarness({ log: short });
    await bench.lead();
    bench.accept("3", 1);
    const answer = bench.driver.writes.write([put("a"), put("b")]);
    bench.takeTrace();
    for (const from of ["2", "3"]) bench.accept(from, 2);
    expect(bench.takeTrace()).toEqual([
      "arm 50",
      "put a",
      "put b",
      "save machine at 2 with a,b",
      "persist #4 compact to 1/2",
      "arm 50",
    ]);
    expect(await promiseState(answer)).toHaveLength(2);
  });

  test("keeps entries whose effects are not stored", async () => {
    const bench = new DriverHarness({ log: { ...short, maxBytes: 1 } });
    await bench.lead();
    bench.takeTrace();
    // A noop has no effects, so its applied index is stored only for the compaction.
    const entries = [{ ...entryId(2, 2), type: "noop" as const, data: new Uint8Array(0) }];
    bench.driver.receiveRequest("2", [
      append({ term: 2, prev: entryId(1, 1), entries, leaderCommit: 2 }),
    ]);
    const trace = bench.takeTrace();
    const saved = trace.findIndex((line) => line.startsWith("save machine"));
    expect(saved).toBeGreaterThan(-1);
    expect(trace[saved + 1]).toMatch(/^persist #\d compact/);
  });
});

test("A log is compacted although each step applies its entries in several rounds", async () => {
  const limits = { maxBytes: 3000, keepBytes: 1500, hardLimitBytes: 1_000_000 };
  const bench = new DriverHarness({ log: limits, config: { maxApplyBytes: 1 } });
  await bench.lead();
  bench.accept("3", 1);
  for (let last = 3; last < 200; last += 2) {
    void bench.driver.writes.write([put(`a${last}`)]);
    void bench.driver.writes.write([put(`b${last}`)]);
    for (const from of ["2", "3"]) bench.accept(from, last);
    await bench.settle();
  }
  expect(bench.driver.raft.appliedIndex).toBe(199);
  expect(bench.driver.storage.log.bytes).toBeLessThan(4000);
});

describe("A snapshot", () => {
  test("is sent by one driver and served by another", async () => {
    const sender = await leaderAhead();
    expect(sender.driver.raft.log.base.index).toBeGreaterThan(1);
    const receiver = new DriverHarness();
    receiver.driver.receiveRequest("1", []);
    sender.sent.length = 0;
    sender.accept("2", 0);
    const answers: typeof sender.sent = [];
    for (let message = sender.sent[0]; message !== undefined; message = sender.sent.shift()) {
      if (message.to !== "2") continue;
      // The receiver is replica 1 as well, so messages to 2 are readdressed.
      const turned = { ...message, from: "2", to: "1" };
      sender.sent.length = 0;
      for (const answer of receiver.driver.receiveRequest("2", [turned])) {
        answers.push(answer);
        sender.driver.receiveResponse([{ ...answer, from: "2", to: "1" }]);
      }
    }
    expect(answers.map(({ type }) => type)).toContain("installSnapshotResponse");
    expect(receiver.driver.raft.appliedIndex).toBe(sender.driver.raft.appliedIndex);
    expect(receiver.driver.machine.state).toEqual(sender.driver.machine.state);
    for (const key of ["r2", "r3", "r4", "r5"]) {
      expect(receiver.storage.state.table.get(key)).toEqual(sender.storage.state.table.get(key));
    }
    // The receiver recognises a repeated request that it never applied itself.
    const repeated = toBytes([put("r3")]);
    const at = receiver.driver.raft.appliedIndex;
    receiver.driver.receiveRequest("2", [
      append({
        prev: entryId(1, at),
        entries: [{ ...entryId(1, at + 1), type: "command", data: repeated }],
        leaderCommit: at + 1,
      }),
    ]);
    expect(receiver.driver.machine.state.revision).toBe(sender.driver.machine.state.revision);
    expect(receiver.aborts).toEqual([]);
  });

  test("of an unknown format stops the instance and changes nothing", async () => {
    const disk = new MemoryDisk();
    const bench = new DriverHarness({ disk });
    const answer = bench.driver.receiveRequest("2", [
      {
        type: "installSnapshotRequest",
        from: "2",
        to: "1",
        term: asTerm(1),
        snapshot: entryId(1, 9),
        configuration: foundedBy(["1", "2", "3"]),
        shipment: 1,
        chunk: 0,
        data: toBytes({ format: 9 }),
        isLast: true,
      },
    ]);
    expect(answer).toEqual([]);
    expect(bench.aborts).toMatchObject([
      { error: { message: "unknown snapshot version 9; this code knows 8" } },
    ]);
    expect(disk.durable.appliedIndex).toBe(0);
  });
});
