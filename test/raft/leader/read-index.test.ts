import { describe, expect, test } from "vitest";
import { ReadIndex, maxReadRounds } from "../../../src/raft/leader/read-index.ts";
import { asIndex } from "../../../src/raft/types.ts";
import { acceptAll, leader, sentTo, settledLeader } from "../../support/raft/roles.ts";
import type { LoneReplica } from "../../support/raft/lone-replica.ts";

/** An applied index beyond that of every round. */
const applied = asIndex(99);

describe("rounds", () => {
  test("[R3] are numbered from 1 and begin only for waiting reads", () => {
    const reads = new ReadIndex();
    expect(reads.newestRound).toBe(0);
    expect(reads.maybeBeginRound(asIndex(3))).toBe(false);
    reads.add(1);
    expect(reads.maybeBeginRound(asIndex(3))).toBe(true);
    expect(reads.newestRound).toBe(1);
    expect(reads.maybeBeginRound(asIndex(3))).toBe(false);
  });

  test("[R1] a read gets the commit index at the beginning of its round", () => {
    const reads = new ReadIndex();
    reads.add(1);
    reads.maybeBeginRound(asIndex(3));
    reads.add(2);
    reads.maybeBeginRound(asIndex(9));
    expect(reads.takeReady(1, applied)).toEqual([{ id: 1, index: 3 }]);
    expect(reads.takeReady(2, applied)).toEqual([{ id: 2, index: 9 }]);
  });

  test("[R1] a confirmed read waits until the entries up to its index are applied", () => {
    const reads = new ReadIndex();
    reads.add(1);
    reads.maybeBeginRound(asIndex(3));
    reads.add(2);
    reads.maybeBeginRound(asIndex(5));
    expect(reads.takeReady(2, asIndex(2))).toEqual([]);
    expect(reads.takeReady(2, asIndex(4))).toEqual([{ id: 1, index: 3 }]);
    expect(reads.takeReady(2, asIndex(5))).toEqual([{ id: 2, index: 5 }]);
  });

  test("[R3] a round confirms all earlier ones, and no later ones", () => {
    const reads = new ReadIndex();
    const begin = (id: number): void => {
      reads.add(id);
      reads.maybeBeginRound(asIndex(id));
    };
    begin(1);
    begin(2);
    expect(reads.takeReady(0, applied)).toEqual([]);
    expect(reads.takeReady(1, applied).map(({ id }) => id)).toEqual([1]);
    expect(reads.takeReady(1, applied)).toEqual([]);
    begin(3);
    expect(reads.takeReady(9, applied).map(({ id }) => id)).toEqual([2, 3]);
  });

  test("[R3] numbers of completed rounds are not reused", () => {
    const reads = new ReadIndex();
    for (const round of [1, 2, 3]) {
      reads.add(round);
      reads.maybeBeginRound(asIndex(1));
      expect(reads.newestRound).toBe(round);
      reads.takeReady(round, applied);
    }
  });

  test("[R8] a read that may wait for entries does not delay others", () => {
    const reads = new ReadIndex();
    reads.add(1);
    reads.add(2, true);
    expect(reads.canPiggyback).toBe(false);
    expect(reads.maybeBeginRound(asIndex(1))).toBe(true);
    reads.add(3, true);
    reads.add(4, true);
    expect(reads.maybeBeginRound(asIndex(1))).toBe(false);
    expect(reads.maybeBeginRound(asIndex(1), true)).toBe(true);
  });

  test("[R5] the number of open rounds is limited, and further reads share the next one", () => {
    const reads = new ReadIndex();
    for (let id = 1; id <= maxReadRounds + 2; id++) {
      reads.add(id);
      expect(reads.maybeBeginRound(asIndex(1))).toBe(id <= maxReadRounds);
    }
    expect(reads.takeReady(1, applied)).toEqual([{ id: 1, index: 1 }]);
    expect(reads.maybeBeginRound(asIndex(2))).toBe(true);
    expect(reads.newestRound).toBe(maxReadRounds + 1);
    expect(reads.takeReady(maxReadRounds + 1, applied).filter(({ index }) => index === 2)).toEqual([
      { id: maxReadRounds + 1, index: 2 },
      { id: maxReadRounds + 2, index: 2 },
    ]);
  });

  test("[P5] takeAll returns all reads once, with and without a round", () => {
    const reads = new ReadIndex();
    reads.add(1);
    reads.maybeBeginRound(asIndex(1));
    reads.add(2);
    expect(reads.takeAll()).toEqual([1, 2]);
    expect(reads.takeAll()).toEqual([]);
    expect(reads.takeReady(9, applied)).toEqual([]);
  });
});

describe("reads", () => {
  const confirm = (n1: LoneReplica, from: string, round: number): string[] =>
    n1.receive(`${from}->n1 appendEntriesResponse t${n1.raft.term} match 1 round ${round}`);

  const readPatiently = (n1: LoneReplica, id: number): string[] =>
    n1.step({ type: "read", id, canPiggyback: true });

  test("[R1] complete when a majority has responded to a message sent after they began", () => {
    const n1 = settledLeader();
    n1.propose([1]);
    expect(n1.read(2)).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 commit 1 round 1",
      "send n1->n3 appendEntriesRequest t1 prev 1/1 commit 1 round 1",
    ]);
    // The response to the proposal was sent without knowing of the round.
    expect(acceptAll(n1, 2, ["n2"])).toEqual(["apply 1/2", "done #1 at 2"]);
    expect(confirm(n1, "n2", 1)).toEqual(["read #2 at 1"]);
    expect(confirm(n1, "n3", 1)).toEqual([]);
  });

  test("[R1] need two other voters of five", () => {
    const n1 = settledLeader({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    n1.read(1);
    expect(confirm(n1, "n2", 1)).toEqual([]);
    expect(confirm(n1, "n2", 1)).toEqual([]);
    expect(confirm(n1, "n5", 1)).toEqual(["read #1 at 1"]);
  });

  test("[R1] are confirmed by a rejection too, which comes from a follower", () => {
    const n1 = settledLeader();
    n1.propose([1]);
    n1.read(2);
    expect(n1.receive("n2->n1 appendEntriesResponse t1 conflict at 2 hint 1/1 round 1")).toContain(
      "read #2 at 1",
    );
  });

  test("[R2] wait for the first commit of the current term", () => {
    const n1 = leader({ term: 1, log: [1, 1] });
    expect(n1.read(1)).toEqual([]);
    expect(acceptAll(n1, 2, ["n2"]).join()).not.toContain("round");
    expect(acceptAll(n1, 3, ["n2"])).toContain(
      "send n1->n3 appendEntriesRequest t2 prev 0/0 commit 3 round 1",
    );
    expect(confirm(n1, "n3", 1)).toEqual(["read #1 at 3"]);
  });

  test("[R6] a round whose messages are lost is confirmed by later messages", () => {
    const n1 = settledLeader();
    n1.read(1);
    expect(sentTo("n2", n1.wait(10))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 commit 1 round 1",
    ]);
    expect(sentTo("n2", n1.propose([2]))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1 round 1",
    ]);
  });

  test("[R5] begin when an open round completes", () => {
    const n1 = settledLeader();
    for (let id = 1; id <= maxReadRounds; id++) expect(n1.read(id)).not.toEqual([]);
    expect(n1.read(8)).toEqual([]);
    expect(n1.read(9)).toEqual([]);
    const next = maxReadRounds + 1;
    expect(confirm(n1, "n2", maxReadRounds).slice(0, 2)).toEqual([
      `send n1->n2 appendEntriesRequest t1 prev 1/1 commit 1 round ${next}`,
      `send n1->n3 appendEntriesRequest t1 prev 1/1 commit 1 round ${next}`,
    ]);
    expect(confirm(n1, "n3", next)).toEqual(["read #8 at 1", "read #9 at 1"]);
  });

  test("[R8] with canPiggyback wait for the next entries, and need no other messages", () => {
    const n1 = settledLeader();
    expect(readPatiently(n1, 1)).toEqual([]);
    expect(readPatiently(n1, 2)).toEqual([]);
    expect(n1.propose([3]).filter((line) => line.startsWith("send"))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1 round 1",
      "send n1->n3 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1 round 1",
    ]);
    expect(
      n1
        .receive("n3->n1 appendEntriesResponse t1 match 2 round 1")
        .filter((line) => /read/.test(line)),
    ).toEqual(["read #1 at 1", "read #2 at 1"]);
  });

  test.each([
    ["whose inflight limit is reached", (n1: LoneReplica) => void n1.propose([8])],
    [
      "that is being probed",
      (n1: LoneReplica) => {
        n1.unreachable("n2");
        n1.propose([8]);
      },
    ],
  ])("[R8] need a message of their own to a follower %s", (_, hold) => {
    const n1 = settledLeader({ maxInflightMessages: 1 });
    hold(n1);
    acceptAll(n1, 2, ["n3"]);
    readPatiently(n1, 1);
    const lines = n1.propose([2]);
    expect(sentTo("n2", lines)).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 commit 2 round 1",
    ]);
    expect(sentTo("n3", lines)).toEqual([
      "send n1->n3 appendEntriesRequest t1 prev 1/2 entries 1/3 commit 2 round 1",
    ]);
    expect(confirm(n1, "n2", 1)).toContain("read #1 at 2");
  });

  test("[R8] with canPiggyback begin on the input round, or with another read", () => {
    const n1 = settledLeader();
    readPatiently(n1, 1);
    expect(n1.step({ type: "round" })).toHaveLength(2);
    readPatiently(n1, 2);
    expect(n1.read(3)).toHaveLength(2);
    expect(confirm(n1, "n2", 2)).toEqual(["read #1 at 1", "read #2 at 1", "read #3 at 1"]);
    expect(n1.step({ type: "round" })).toEqual([]);
  });

  test("[R8] with canPiggyback begin even if the proposals are dropped", () => {
    const n1 = settledLeader({ maxUncommittedBytes: 1 });
    n1.propose([1], 1);
    readPatiently(n1, 2);
    const lines = n1.propose([3], 1);
    expect(lines).toContain("failed #3 dropped leader n1");
    expect(sentTo("n2", lines)).toHaveLength(1);
    expect(confirm(n1, "n2", 1)).toContain("read #2 at 1");
  });

  test("[R2] [R8] with canPiggyback begin with the first commit, if proposals came before it", () => {
    const n1 = leader({ term: 1, log: [1, 1] });
    readPatiently(n1, 1);
    expect(n1.propose([2]).join()).not.toContain("round");
    // These messages may have been sent before an earlier leader's last commit was known here.
    expect(acceptAll(n1, 4, ["n2"]).join()).toContain("round 1");
    expect(confirm(n1, "n3", 1)).toEqual(["read #1 at 4"]);
  });

  test("[R1] [R8] are not confirmed by acknowledgements of entries sent before they began", () => {
    const n1 = settledLeader();
    readPatiently(n1, 1);
    n1.propose([2]);
    readPatiently(n1, 3);
    const late = acceptAll(n1, 2, ["n2", "n3"]);
    expect(late).toEqual(["apply 1/2", "done #2 at 2"]);
    expect(confirm(n1, "n2", 1)).toEqual(["read #1 at 1"]);
    n1.propose([4]);
    expect(confirm(n1, "n3", 1)).toEqual([]);
    expect(confirm(n1, "n3", 2)).toEqual(["read #3 at 2"]);
  });

  test("[P5] [R8] with canPiggyback fail when their leader steps down before the next entry", () => {
    const n1 = settledLeader();
    readPatiently(n1, 1);
    expect(n1.receive("n2->n1 appendEntriesRequest t2 prev 1/1 commit 1")).toContain(
      "failed #1 not_leader",
    );
  });

  test("[R5] [R8] are not limited by open rounds if entries carry them", () => {
    const n1 = settledLeader();
    for (let id = 1; id <= maxReadRounds; id++) n1.read(id);
    expect(n1.read(8)).toEqual([]);
    expect(n1.propose([9]).join()).toContain(`entries 1/2 commit 1 round ${maxReadRounds + 1}`);
    expect(confirm(n1, "n2", maxReadRounds + 1)).toContain("read #8 at 1");
  });

  test("[R3] rounds begin with 1 in each term, and earlier responses do not count", () => {
    const n1 = settledLeader();
    n1.read(1);
    n1.receive("n2->n1 appendEntriesRequest t2 prev 1/1 commit 1");
    n1.campaign();
    n1.receive("n2->n1 preVoteResponse t3 granted");
    n1.receive("n2->n1 requestVoteResponse t3 granted");
    acceptAll(n1, 2, ["n2"]);
    n1.read(2);
    expect(n1.receive("n2->n1 appendEntriesResponse t1 match 1 round 1")).toEqual([]);
    expect(n1.receive("n2->n1 appendEntriesResponse t3 match 2 round 1")).toEqual(["read #2 at 2"]);
  });
});
