import { describe, expect, test } from "vitest";
import { LoneReplica } from "../../support/raft/lone-replica.ts";
import { acceptAll, leader, progressOf, sentTo, settledLeader } from "../../support/raft/roles.ts";

describe("the inflight limit of a follower", () => {
  test.each([
    [1, 1],
    [2, 2],
    [3, 3],
    [4, 3],
  ])("[L9] of %i messages permits %i of three proposals", (maxInflightMessages, sent) => {
    const n1 = settledLeader({ maxInflightMessages });
    const lines = [1, 2, 3].flatMap((id) => n1.propose([id]));
    expect(sentTo("n2", lines)).toHaveLength(sent);
    expect(progressOf(n1, "n2")).toBe(`replicate 1 ${sent + 2} ${sent}`);
  });

  test.each([
    [1, 1],
    [100, 1],
    [101, 2],
    [200, 2],
    [201, 3],
  ])("[L9] of %i bytes permits %i of three proposals of 100 bytes", (maxInflightBytes, sent) => {
    const n1 = settledLeader({ maxInflightBytes, maxInflightMessages: 9 });
    const lines = [1, 2, 3].flatMap((id) => n1.propose([id], 100));
    expect(sentTo("n2", lines)).toHaveLength(sent);
  });

  test.each([
    [1, ["1/2", "1/3", "1/4"]],
    [99, ["1/2", "1/3", "1/4"]],
    [199, ["1/2", "1/3", "1/4"]],
    [200, ["1/2..1/3", "1/4"]],
    [300, ["1/2..1/4"]],
  ])(
    "[L9] messages of at most %i bytes contain three entries of 100 bytes as %j",
    (maxMessageBytes, runs) => {
      const n1 = settledLeader({ maxMessageBytes, maxInflightMessages: 9 });
      const lines = n1.propose([1, 2, 3], 100);
      expect(sentTo("n2", lines).map((line) => /entries (\S+)/.exec(line)![1])).toEqual(runs);
    },
  );

  test("[L9] increases with each response, separately for each follower", () => {
    const n1 = settledLeader({ maxInflightMessages: 2 });
    for (const id of [1, 2, 3]) n1.propose([id]);
    expect(acceptAll(n1, 2, ["n2"]).filter((line) => line.startsWith("send"))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/3 entries 1/4 commit 2",
    ]);
    expect(progressOf(n1, "n2")).toBe("replicate 2 5 2");
    expect(progressOf(n1, "n3")).toBe("replicate 1 4 2");
  });

  test("[L9] when reached, stops new entries but not heartbeats", () => {
    const n1 = settledLeader({ maxInflightMessages: 1 });
    n1.propose([1]);
    expect(sentTo("n2", n1.propose([2]))).toEqual([]);
    expect(sentTo("n2", n1.wait(10))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/2 commit 1",
    ]);
  });
});

describe("lost messages", () => {
  test("[L10] are sent again with the next message", () => {
    const n1 = settledLeader();
    n1.propose([1]);
    expect(n1.unreachable("n2")).toEqual([]);
    expect(progressOf(n1, "n2")).toBe("probe 1 2 0");
    expect(sentTo("n2", n1.wait(10))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 commit 1",
    ]);
    expect(acceptAll(n1, 1, ["n2"])).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1",
    ]);
  });

  test("[L10] a lost response causes a heartbeat, and no entry is sent twice", () => {
    const n1 = settledLeader({ maxInflightMessages: 1 });
    n1.propose([1]);
    n1.wait(10);
    expect(acceptAll(n1, 2, ["n2"])).toEqual(["apply 1/2", "done #1 at 2"]);
    expect(progressOf(n1, "n2")).toBe("replicate 2 3 0");
  });

  test("[R7] lost entries are detected during any number of reads", () => {
    const n1 = settledLeader();
    n1.propose([1]);
    const lines: string[] = [];
    for (let round = 1; round <= 10; round++) {
      n1.clock.nowMs += 4;
      lines.push(...n1.read(100 + round));
      n1.receive(`n2->n1 appendEntriesResponse t1 match 1 round ${round}`);
    }
    expect(lines).toContain("send n1->n2 appendEntriesRequest t1 prev 1/2 commit 1 round 3");
  });

  test("[L8] a lost probe is repeated with the next heartbeat", () => {
    const n1 = leader();
    expect(n1.propose([1])).toEqual(["persist #3 append 1/2"]);
    expect(sentTo("n2", n1.wait(10))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 0/0 commit 0",
    ]);
    expect(sentTo("n2", acceptAll(n1, 0, ["n2"]))).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 0/0 entries 1/1..1/2 commit 0",
    ]);
  });

  test("[E16] an unknown unreachable replica has no effect", () => {
    expect(settledLeader().unreachable("n9")).toEqual([]);
  });
});

describe("a leader whose first entry is not committed", () => {
  function elect(n1: LoneReplica): LoneReplica {
    if (n1.raft.role === "preCandidate")
      n1.receive(`n2->n1 preVoteResponse t${n1.raft.term + 1} granted`);
    n1.receive(`n2->n1 requestVoteResponse t${n1.raft.term} granted`);
    expect(n1.raft.role).toBe("leader");
    return n1;
  }

  function leaderBy(flag: "isBootstrap" | "isTakeover"): LoneReplica {
    const n1 = new LoneReplica("n1");
    n1.step({ type: "campaign", [flag]: true });
    return elect(n1);
  }

  test.each(["isBootstrap", "isTakeover"] as const)(
    "[L8] probes again with each proposal after a campaign with %s, until that entry is committed",
    (flag) => {
      const n1 = leaderBy(flag);
      for (const id of [1, 2]) {
        const lines = n1.propose([id]);
        for (const to of ["n2", "n3"])
          expect(sentTo(to, lines)).toEqual([
            `send n1->${to} appendEntriesRequest t1 prev 0/0 entries 1/1..1/${id + 1} commit 0`,
          ]);
      }
      acceptAll(n1, 1, ["n2"]);
      expect(sentTo("n3", n1.propose([3]))).toEqual([]);
    },
  );

  test("[L8] waits for its probe if it has been a follower since its takeover", () => {
    const n1 = new LoneReplica("n1");
    n1.campaign(true);
    n1.receive("n3->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    n1.isDown("n3");
    expect(sentTo("n2", elect(n1).propose([1]))).toEqual([]);
  });
});

describe("delayed, repeated and reordered responses", () => {
  test("[L7] an older acceptance does not decrease the match index", () => {
    const n1 = settledLeader({ maxInflightMessages: 9 });
    for (const id of [1, 2, 3]) n1.propose([id]);
    acceptAll(n1, 4, ["n2"]);
    expect(acceptAll(n1, 2, ["n2"])).toEqual([]);
    expect(acceptAll(n1, 4, ["n2"])).toEqual([]);
    expect(progressOf(n1, "n2")).toBe("replicate 4 5 0");
    expect(n1.raft.log.commitIndex).toBe(4);
  });

  test.each([1, 2])("[L11] an older rejection at %i has no effect", (at) => {
    const n1 = settledLeader();
    n1.propose([1]);
    acceptAll(n1, 2, ["n2"]);
    expect(n1.receive(`n2->n1 appendEntriesResponse t1 conflict at ${at} hint 0/0`)).toEqual([]);
    expect(progressOf(n1, "n2")).toBe("replicate 2 3 0");
  });

  test("[L11] a repeated rejection has an effect once", () => {
    const n1 = leader({ term: 1, log: [1, 1, 1] });
    const refusal = "n2->n1 appendEntriesResponse t2 conflict at 3 hint 1/1";
    expect(n1.receive(refusal)).toEqual([
      "send n1->n2 appendEntriesRequest t2 prev 1/1 entries 1/2..2/4 commit 0",
    ]);
    expect(n1.receive(refusal)).toEqual([]);
  });

  test("[R4] a stale response, whose round may belong to an older term, confirms nothing", () => {
    const n1 = settledLeader();
    n1.read(1);
    expect(n1.receive("n2->n1 appendEntriesResponse t1 stale round 1")).toEqual([]);
    expect(n1.receive("n2->n1 appendEntriesResponse t1 match 1 round 1")).toEqual(["read #1 at 1"]);
    n1.wait(100);
    n1.receive("n2->n1 appendEntriesResponse t1 stale");
    n1.wait(100);
    expect(n1.raft.role).toBe("follower");
  });

  test("[C1] a rejection commits nothing, whatever its hint", () => {
    const n1 = settledLeader();
    n1.propose([1]);
    n1.receive("n2->n1 appendEntriesResponse t1 conflict at 2 hint 1/2");
    n1.receive("n3->n1 appendEntriesResponse t1 conflict at 2 hint 1/2");
    expect(n1.raft.log.commitIndex).toBe(1);
  });

  test("[E16] responses of unknown replicas, and late votes, have no effect", () => {
    const n1 = settledLeader();
    n1.propose([1]);
    expect(n1.receive("n9->n1 appendEntriesResponse t1 match 2")).toEqual([]);
    expect(n1.receive("n2->n1 requestVoteResponse t1 refused")).toEqual([]);
    expect(n1.receive("n3->n1 requestVoteResponse t1 granted")).toEqual([]);
    expect(n1.receive("n3->n1 preVoteResponse t1 refused")).toEqual([]);
    expect(n1.raft).toMatchObject({ role: "leader", term: 1 });
  });
});

describe("heartbeats", () => {
  test("[L12] are not sent while entries are sent", () => {
    const n1 = settledLeader();
    n1.clock.nowMs = 6;
    n1.propose([1]);
    n1.clock.nowMs = 12;
    expect(n1.time()).toEqual([]);
    expect(n1.raft.nextDeadlineMs).toBe(16);
    expect(n1.wait(4)).toHaveLength(2);
  });

  test("[L12] are sent to all followers that are due within half of the interval", () => {
    const n1 = settledLeader({ maxInflightMessages: 1 });
    n1.propose([1]);
    n1.clock.nowMs = 5;
    acceptAll(n1, 2, ["n2"]);
    n1.propose([2]);
    n1.clock.nowMs = 10;
    expect(n1.time()).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/3 commit 2",
      "send n1->n3 appendEntriesRequest t1 prev 1/2 commit 2",
    ]);
    n1.clock.nowMs = 14;
    acceptAll(n1, 3, ["n2"]);
    n1.propose([3]);
    n1.clock.nowMs = 20;
    expect(sentTo("n3", n1.time())).toHaveLength(1);
    expect(n1.raft.nextDeadlineMs).toBe(30);
  });

  test("[L12] are sent once if several were missed", () => {
    const n1 = settledLeader();
    expect(n1.wait(95)).toHaveLength(2);
    expect(n1.time()).toEqual([]);
    expect(n1.raft.nextDeadlineMs).toBe(105);
  });
});
