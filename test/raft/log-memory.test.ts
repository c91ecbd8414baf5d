/** Which entries the core keeps in memory, and that a healthy group reads none from storage. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { asIndex } from "../../src/raft/types.ts";
import type { LoneReplica } from "../support/raft/lone-replica.ts";
import { MemoryLog } from "../support/raft/memory-log.ts";
import { acceptAll, follower, progressOf, sentTo, settledLeader } from "../support/raft/roles.ts";

function inMemory({ raft: { log } }: LoneReplica): number[] {
  const indexes = Array.from({ length: log.last.index }, (_, i) => asIndex(i + 1));
  return indexes.filter((index) => log.isInMemory(index));
}

/** Proposes an entry, which n2 accepts at once. */
function commitWithN2(n1: LoneReplica): void {
  n1.propose([n1.raft.log.last.index + 1], 10);
  acceptAll(n1, n1.raft.log.last.index, ["n2"]);
}

afterEach(() => void vi.restoreAllMocks());

test("[D7] A follower keeps an entry until it is applied and durable", () => {
  const n1 = follower();
  n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 entries 1/1..1/3 commit 1");
  expect(inMemory(n1)).toEqual([2, 3]);
  n1.fastDisk = false;
  n1.receive("n2->n1 appendEntriesRequest t1 prev 1/3 entries 1/4 commit 4");
  expect(n1.raft.appliedIndex).toBe(4);
  expect(inMemory(n1)).toEqual([4]);
  n1.sync();
  expect(inMemory(n1)).toEqual([]);
});

describe("[D7] A leader", () => {
  test("keeps applied entries until it has sent them to a slower follower", () => {
    const n1 = settledLeader({ maxInflightMessages: 1 });
    for (let i = 0; i < 3; i++) commitWithN2(n1);
    expect(n1.raft.appliedIndex).toBe(4);
    expect(inMemory(n1)).toEqual([3, 4]);
    acceptAll(n1, 2, ["n3"]);
    expect(inMemory(n1)).toEqual([]);
  });

  test("keeps nothing for a follower that is down, and sends it all entries in one message when it returns", () => {
    const n1 = settledLeader({ maxInflightMessages: 1 });
    for (let i = 0; i < 3; i++) commitWithN2(n1);
    n1.unreachable("n3");
    expect(inMemory(n1)).toEqual([]);
    n1.wait(n1.raft.config.heartbeatMs);
    n1.propose([5]);
    expect(inMemory(n1)).toEqual([5]);
    expect(sentTo("n3", acceptAll(n1, 1, ["n3"]))).toEqual([expect.stringContaining("1/2..1/5")]);
  });

  test("keeps nothing for a follower that has fallen behind by more than logCacheBytes", () => {
    const n1 = settledLeader({ maxInflightMessages: 1, logCacheBytes: 25 });
    for (let i = 0; i < 3; i++) commitWithN2(n1);
    expect(inMemory(n1)).toEqual([3, 4]);
    for (let i = 0; i < 2; i++) commitWithN2(n1);
    expect(progressOf(n1, "n3")).toBe("replicate 1 3 1");
    expect(inMemory(n1)).toEqual([]);
  });

  test("reads no entries and no terms from storage for writes, deferred entries, reads and heartbeats", () => {
    const n1 = settledLeader({ maxDeferredEntries: 4 });
    const reads = [vi.spyOn(MemoryLog.prototype, "slice"), vi.spyOn(MemoryLog.prototype, "termAt")];
    for (let i = 0; i < 6; i++) commitWithN2(n1);
    n1.read(100);
    n1.propose([101]);
    n1.wait(n1.raft.config.heartbeatMs);
    expect(inMemory(n1)).toEqual([8]);
    for (const read of reads) expect(read).not.toHaveBeenCalled();
  });
});
