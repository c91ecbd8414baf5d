import { describe, expect, test } from "vitest";
import {
  DriverHarness,
  append,
  entryId,
  put,
  promiseState,
} from "../support/replica/driver-harness.ts";
import { MemoryDisk } from "../support/replica/memory-storage.ts";

/**
 * An instance that does not know that another one has replaced it: it continues with its state in
 * memory.
 */
async function zombieLeader(): Promise<{ zombie: DriverHarness; next: () => DriverHarness }> {
  const disk = new MemoryDisk();
  const zombie = new DriverHarness({ disk });
  await zombie.lead();
  return { zombie, next: () => new DriverHarness({ disk }) };
}

describe("A replaced instance whose code still runs", () => {
  test("never counts its own copy of an entry again, and commits only with a quorum of others", async () => {
    const { zombie, next } = await zombieLeader();
    next();
    const answer = zombie.driver.writes.write([put("a")]);
    zombie.accept("2", 2);
    expect(await promiseState(answer)).toBe("open");
    expect(zombie.driver.raft.log.commitIndex).toBe(1);
    // The two others are a quorum without it.
    zombie.accept("3", 2);
    expect(zombie.driver.raft.log.commitIndex).toBe(2);
  });

  test("sends nothing that depends on its writes: its output gate never opens", async () => {
    const { zombie, next } = await zombieLeader();
    next();
    void zombie.driver.writes.write([put("a")]);
    zombie.accept("2", 2);
    zombie.accept("3", 2);
    let isOpen = false;
    void zombie.storage.gate().then(() => (isOpen = true));
    await zombie.settle();
    expect(isOpen).toBe(false);
  });

  test("writes nothing to the disk", async () => {
    const { zombie, next } = await zombieLeader();
    next();
    void zombie.driver.writes.write([put("a")]);
    zombie.accept("2", 2);
    zombie.accept("3", 2);
    zombie.depose(7);
    await zombie.settle();
    const { storage } = next();
    expect(storage.hardState.term).toBe(1);
    expect(storage.log.last).toEqual(entryId(1, 1));
    expect(storage.state.table.get("a")).toBeNull();
    expect([...storage.state.machine.requestRecords()]).toEqual([]);
  });

  test("never wins an election with a vote for itself that was not stored", async () => {
    const disk = new MemoryDisk();
    const zombie = new DriverHarness({ disk });
    const next = new DriverHarness({ disk });
    const grant = { from: "2", to: "1", term: entryId(1, 0).term, granted: true } as const;
    zombie.driver.campaign();
    zombie.driver.receiveResponse([{ type: "preVoteResponse", ...grant }]);
    zombie.driver.receiveResponse([{ type: "requestVoteResponse", ...grant }]);
    await zombie.settle();
    expect(zombie.driver.raft.role).toBe("candidate");
    // Meanwhile its successor votes for another candidate in that term.
    const [answer] = next.driver.receiveRequest("3", [
      {
        type: "requestVoteRequest",
        isTransfer: false,
        from: "3",
        to: "1",
        term: entryId(1, 0).term,
        last: entryId(0, 0),
      },
    ]);
    expect(answer).toMatchObject({ granted: true });
  });

  test("that led does not make its successor the leader, which boots as a follower and can lead only in a new term", async () => {
    const { next } = await zombieLeader();
    const successor = next();
    expect(successor.driver.raft.role).toBe("follower");
    expect(successor.driver.raft.vote).toBe("1");
    const outdated = { from: "2", to: "1", term: entryId(1, 0).term, granted: true } as const;
    successor.driver.campaign();
    successor.driver.receiveResponse([{ type: "preVoteResponse", ...outdated }]);
    successor.driver.receiveResponse([{ type: "requestVoteResponse", ...outdated }]);
    expect(successor.driver.raft.role).not.toBe("leader");
    await successor.lead({ commit: false });
    expect(successor.driver.raft.term).toBe(2);
  });
});

describe("A crash", () => {
  test("between sending an entry and writing it leaves two instances that never share a term and index", async () => {
    const { zombie, next } = await zombieLeader();
    zombie.storage.hold();
    void zombie.driver.writes.write([put("lost")]);
    expect(zombie.sent).toMatchObject([{ to: "2", entries: [{ ...entryId(1, 2) }] }]);
    const successor = next();
    expect(successor.storage.log.last).toEqual(entryId(1, 1));
    // Replica 2 received the entry and wins the election, so the entry is kept.
    const lost = zombie.sent[0]!;
    if (lost.type !== "appendEntriesRequest") throw new Error("an entry was sent");
    successor.driver.receiveRequest("2", [
      append({ term: 2, prev: entryId(1, 1), entries: lost.entries, leaderCommit: 2 }),
    ]);
    expect(successor.storage.state.table.get("lost")?.version).toBe(1);
    expect(successor.aborts).toEqual([]);
  });

  test.each([0, 1, 2, 3])(
    "that keeps %i of three transactions leaves counters, keys and request records of the same moment",
    async (survivors) => {
      const disk = new MemoryDisk();
      const bench = new DriverHarness({ voters: ["1"], disk });
      bench.driver.campaign();
      await bench.settle();
      await bench.driver.writes.write([put("0", "k")]);
      bench.storage.hold();
      // The entries and their effects are written alternately, each in a transaction of its own.
      for (const requestId of ["1", "2", "3"]) {
        void bench.driver.writes.write([put(requestId, "k")]);
        bench.storage.endTransaction();
      }
      bench.storage.crash(survivors);
      const after = new DriverHarness({ voters: ["1"], disk });
      expect(after.storage.log.last.index).toBe(2 + survivors);
      after.driver.campaign();
      await after.settle();
      const { sequence, revision, appliedIndex } = after.driver.machine.state;
      expect([sequence, revision]).toEqual([1 + survivors, 1 + survivors]);
      expect(appliedIndex).toBe(after.storage.log.last.index);
      expect(after.storage.state.table.get("k")?.version).toBe(1 + survivors);
      // When the requests are repeated, the stored ones are recognised and the others are new.
      for (const requestId of ["0", "1", "2", "3"])
        await after.driver.writes.write([put(requestId, "k")]);
      expect(after.storage.state.table.get("k")?.version).toBe(4);
    },
  );

  test("after the effects of an entry were stored does not lead to applying it again; before, it does", async () => {
    const disk = new MemoryDisk();
    const first = new DriverHarness({ disk });
    await first.lead();
    first.storage.hold();
    void first.driver.writes.write([put("a")]);
    first.storage.endTransaction();
    first.accept("2", 2);
    first.accept("3", 2);
    first.storage.endTransaction();
    expect(first.storage.state.table.get("a")?.version).toBe(1);

    first.storage.crash(1);
    const second = new DriverHarness({ disk });
    expect(second.driver.machine.state.appliedIndex).toBe(0);
    expect(second.storage.state.table.get("a")).toBeNull();
    second.driver.receiveRequest("2", [append({ term: 2, prev: entryId(1, 2), leaderCommit: 2 })]);
    expect(second.storage.state.table.get("a")?.version).toBe(1);
    await second.settle();
    const third = new DriverHarness({ disk });
    expect(third.driver.machine.state.appliedIndex).toBe(2);
    third.driver.receiveRequest("2", [append({ term: 2, prev: entryId(1, 2), leaderCommit: 2 })]);
    expect(third.storage.state.table.get("a")?.version).toBe(1);
  });
});
