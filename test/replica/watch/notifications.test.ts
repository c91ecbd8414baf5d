/** The calls by which the watches of a replica learn of changes, and of their end. */
import { describe, expect, test } from "vitest";
import { allKeys } from "../../../src/kv/key-range.ts";
import { asTerm } from "../../../src/raft/types.ts";
import {
  DriverHarness,
  append,
  entryId,
  put,
  promiseState,
} from "../../support/replica/driver-harness.ts";
import { foundedBy } from "../../support/raft/members.ts";

/** Returns a leader whose state has revision 1. */
async function leading(): Promise<DriverHarness> {
  const bench = new DriverHarness();
  await bench.lead();
  void bench.driver.writes.write([put("a")]);
  await bench.settle();
  bench.accept("2", 2);
  expect(bench.driver.feed.revision).toBe(1);
  return bench;
}

describe("Watches are notified", () => {
  test("when a change is applied, and not before", async () => {
    const bench = await leading();
    const { driver } = bench;
    void driver.writes.write([put("b")]);
    await bench.settle();
    // Proposed, but not committed.
    expect(bench.notifications).toBe(1);
    bench.accept("2", 3);
    expect(bench.notifications).toBe(2);
    expect(driver.feed.eventsAfter(1, allKeys)).toMatchObject({
      events: [{ key: "b", revision: 2 }],
    });
  });

  test("of no write that changes nothing", async () => {
    const bench = await leading();
    const refused = { ...put("b", "a"), condition: { type: "absent" } as const };
    const answer = bench.driver.writes.write([refused]);
    await bench.settle();
    bench.accept("2", 3);
    expect(await promiseState(answer)).toMatchObject([{ type: "mismatch" }]);
    expect(bench.notifications).toBe(1);
  });

  test("when a snapshot has replaced the state", async () => {
    const source = await leading();
    const bench = new DriverHarness();
    const whole = source.storage.state.openExport(source.driver.machine.state);
    for (let chunk = 0, isLast = false; !isLast; chunk++) {
      expect(bench.notifications).toBe(0);
      const read = whole.read(chunk);
      ({ isLast } = read);
      bench.driver.receiveRequest("2", [
        {
          type: "installSnapshotRequest",
          from: "2",
          to: "1",
          term: asTerm(1),
          snapshot: entryId(1, 2),
          configuration: foundedBy(["1", "2", "3"]),
          shipment: 1,
          chunk,
          ...read,
        },
      ]);
    }
    expect(bench.aborts).toEqual([]);
    expect(bench.notifications).toBe(1);
    expect(bench.driver.feed.eventsAfter(0, allKeys)).toMatchObject({ events: [{ key: "a" }] });
  });

  test("on a follower when it learns of the commit", async () => {
    const bench = new DriverHarness();
    const source = await leading();
    const entries = source.storage.log.slice(entryId(1, 1).index, entryId(1, 2).index, Infinity);
    bench.driver.receiveRequest("2", [append({ entries })]);
    expect(bench.notifications).toBe(0);
    bench.driver.receiveRequest("2", [append({ prev: entryId(1, 2), leaderCommit: 2 })]);
    expect(bench.notifications).toBe(1);
  });
});

describe("Watches end", () => {
  test("when the replica stops", async () => {
    const bench = await leading();
    bench.driver.stop();
    expect(bench.interrupts).toEqual(["this replica has left its group"]);
  });

  test("each time that no leader was known for three election timeouts", async () => {
    const bench = await leading();
    const { driver } = bench;
    /** Passes time in which no peer responds. Returns the number of interrupts. */
    const pass = (ms: number): number => {
      const { length } = bench.interrupts;
      for (let at = 0; at < ms; at += 50) {
        bench.nowMs += 50;
        driver.checkDeadlines();
      }
      return bench.interrupts.length - length;
    };
    // Long enough for an election.
    expect(pass(600)).toBe(0);
    expect(driver.raft.leader).toBeNull();
    expect(pass(700)).toBe(1);
    expect(pass(2000)).toBe(2);
    expect(new Set(bench.interrupts)).toEqual(new Set(["this replica knows of no leader"]));
    // A leader appears.
    driver.receiveRequest("2", [append({ term: 99, prev: entryId(1, 2), leaderCommit: 2 })]);
    for (let i = 0; i < 100; i++) {
      expect(pass(50)).toBe(0);
      driver.receiveRequest("2", [append({ term: 99, prev: entryId(1, 2), leaderCommit: 2 })]);
    }
  });
});
