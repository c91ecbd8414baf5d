import { describe, expect, test } from "vitest";
import { toBytes } from "../../src/protocol/codec.ts";
import type { Message } from "../../src/raft/messages.ts";
import { type Entry, asIndex, asTerm } from "../../src/raft/types.ts";
import {
  DriverHarness,
  append,
  entryId,
  put,
  promiseState,
} from "../support/replica/driver-harness.ts";
import { MemoryDisk } from "../support/replica/memory-storage.ts";

const firstEntries: readonly Entry[] = [1, 2, 3, 4].map((index) => {
  const data = toBytes([put(`r${index}`)]);
  return { term: asTerm(1), index: asIndex(index), type: "command", data };
});

/**
 * A follower of replica 2 that has applied four entries, and compares states at every second one.
 */
function follower(disk = new MemoryDisk()): DriverHarness {
  const bench = new DriverHarness({ disk, entriesPerConsistencyCheck: 2 });
  bench.driver.receiveRequest("2", [append({ entries: firstEntries, leaderCommit: 4 })]);
  return bench;
}

const verdict = (hash: string | null) => ({ index: asIndex(4), formula: 2, hash });
const withVerdict = (hash: string | null): Message => ({
  ...append({ prev: entryId(1, 4), leaderCommit: 4 }),
  verdict: verdict(hash),
});

describe("A driver", () => {
  test("reports the state hash at each check index, also within a batch", () => {
    const bench = follower();
    const { hash } = bench.driver.machine.state;
    const [two, four] = bench.driver.raft.audit.digests;
    expect(two).toMatchObject({ index: 2, formula: 2 });
    expect(four).toEqual({ index: 4, formula: 2, hash });
    expect(two!.hash).not.toBe(hash);
  });

  test("stores the hashes in the transaction in which the entries are applied", () => {
    const bench = follower();
    const trace = bench.takeTrace();
    const saved = trace.findIndex((line) => line.startsWith("save machine at 4"));
    expect(trace[saved + 1]).toMatch(/^persist #2 audit 2=2:\S+ 4=2:\S+$/);
  });

  test("reports a divergence once, and not again after a restart", async () => {
    const disk = new MemoryDisk();
    const bench = follower(disk);
    await bench.settle();
    bench.takeTrace();
    for (let i = 0; i < 3; i++) bench.driver.receiveRequest("2", [withVerdict("2.other")]);
    await bench.settle();
    const alarms = bench.takeTrace().filter((line) => line.startsWith("diverged"));
    expect(alarms).toEqual(["diverged at 4"]);
    const next = new DriverHarness({ disk, entriesPerConsistencyCheck: 2 });
    next.driver.boot();
    next.driver.receiveRequest("2", [withVerdict("2.other")]);
    expect(next.driver.raft.audit.divergedIndex).toBe(4);
    expect(next.takeTrace().filter((line) => line.startsWith("diverged"))).toEqual([]);
  });

  test("[A6] serves no read from a diverged state, even if the read was confirmed before the divergence was detected", async () => {
    // This replica knows a lower commit index than others have applied.
    const disk = new MemoryDisk();
    const before = new DriverHarness({ disk, entriesPerConsistencyCheck: 2 });
    before.driver.receiveRequest("2", [append({ entries: firstEntries, leaderCommit: 0 })]);
    await before.settle();
    const bench = new DriverHarness({ disk, entriesPerConsistencyCheck: 2 });
    bench.driver.campaign();
    const grant = { from: "2", to: "1", granted: true } as const;
    const { term } = bench.driver.raft;
    for (const type of ["preVoteResponse", "requestVoteResponse"] as const) {
      bench.driver.receiveResponse([{ ...grant, type, term: (term + 1) as typeof term }]);
      await bench.settle();
    }
    const read = bench.driver.reads.readLinearizable([
      { type: "get", key: "r1", metadataOnly: false },
    ]);
    for (const from of ["2", "3"]) {
      const result = { type: "accepted", matchIndex: asIndex(4) } as const;
      const digest = { index: asIndex(4), formula: 2, hash: "2.other" };
      bench.driver.receiveResponse([
        {
          type: "appendEntriesResponse",
          from,
          to: "1",
          term: bench.driver.raft.term,
          round: 0,
          result,
          digest,
        },
      ]);
    }
    expect(bench.driver.raft.role).toBe("leader");
    bench.accept("2", 5);
    expect(bench.driver.raft).toMatchObject({ role: "follower", audit: { divergedIndex: 4 } });
    expect(await promiseState(read)).toEqual([{ type: "notLeader", leader: null }]);
    expect(await promiseState(bench.driver.writes.write([put("late")]))).toMatchObject([
      { type: "notLeader" },
    ]);
  });

  test("[A17] reports a difference without a verdict once, and continues to lead", async () => {
    const bench = new DriverHarness({ entriesPerConsistencyCheck: 1 });
    await bench.lead();
    const { term, audit } = bench.driver.raft;
    const digest = audit.digests.at(-1)!;
    const result = { type: "accepted", matchIndex: digest.index } as const;
    const response = { type: "appendEntriesResponse", to: "1", term, round: 0, result } as const;
    const copied = { ...response, from: "2", digest, copiedFrom: ["1"] };
    const other = { ...response, from: "3", digest: { ...digest, hash: "2.other" } };
    for (const each of [copied, other, copied, other]) bench.driver.receiveResponse([each]);
    expect(bench.counters.divergences).toBe(1);
    expect(bench.driver.raft.role).toBe("leader");
  });

  test("[A10] continues from the snapshot that repairs its state, and applies the entries after it", async () => {
    const bench = follower();
    const right = bench.driver.machine.state;
    await bench.settle();
    bench.disk.tamper(({ rows }) => rows.set("r1", { ...rows.get("r1")!, version: 7 }));
    bench.driver.receiveRequest("2", [withVerdict("2.other")]);
    await bench.settle();
    // The state after the first two entries.
    const source = new DriverHarness({ entriesPerConsistencyCheck: 2 });
    source.driver.receiveRequest("2", [
      append({ entries: firstEntries.slice(0, 2), leaderCommit: 2 }),
    ]);
    const { configuration } = source.driver.raft.log;
    const snapshots = source.storage.state.openExport(source.driver.machine.state);
    const { term } = bench.driver.raft;
    const head = { type: "installSnapshotRequest", from: "2", to: "1", term } as const;
    bench.takeTrace();
    let answer: Message | undefined;
    for (let chunk = 0, isLast = false; !isLast; chunk++) {
      const read = snapshots.read(chunk);
      ({ isLast } = read);
      const message: Message = {
        ...head,
        snapshot: entryId(1, 2),
        configuration,
        shipment: 1,
        chunk,
        ...read,
      };
      [answer] = bench.driver.receiveRequest("2", [message]);
    }
    expect(answer).toMatchObject({ result: { type: "accepted", matchIndex: 4 } });
    expect(bench.takeTrace()).toContain("repaired");
    expect(bench.driver.machine.state).toEqual(right);
    expect(bench.storage.state.table.get("r1")).toMatchObject({ version: 1 });
    await bench.settle();
    expect(bench.disk.durable).toMatchObject({ appliedIndex: 4, audit: { divergedIndex: null } });
    expect(bench.aborts).toEqual([]);
  });
});
