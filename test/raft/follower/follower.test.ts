import { describe, expect, test } from "vitest";
import { asIndex } from "../../../src/raft/types.ts";
import { follower } from "../../support/raft/roles.ts";
import { LoneReplica } from "../../support/raft/lone-replica.ts";
import type { Start } from "../../support/raft/replica-start.ts";

const electionMinMs = 100;

describe("entries from a leader", () => {
  test.each([
    ["1/3", "none", 3, "match 3", 3],
    ["1/1", "1/2..1/3", 3, "match 3", 3],
    ["1/1", "1/2", 9, "match 2", 2],
    ["0/0", "none", 9, "match 1", 1],
    ["0/0", "1/1", 9, "match 1", 1],
    ["1/2", "none", 9, "match 2", 2],
    ["1/3", "none", 2, "match 3", 2],
    ["1/3", "none", 0, "match 3", 1],
    ["1/4", "1/5", 9, "conflict at 4 hint 1/3", 1],
    ["2/3", "2/4", 9, "conflict at 3 hint 1/3", 1],
  ])(
    "[C4] [L6] with 1/1..1/3, prev %s entries %s commit %i results in %s and commits %i",
    (prev, entries, commit, answer, committed) => {
      const n1 = new LoneReplica("n1", { term: 2, log: [1, 1, 1], applied: 1 });
      const carried = entries === "none" ? "" : `entries ${entries} `;
      const lines = n1.receive(
        `n2->n1 appendEntriesRequest t2 prev ${prev} ${carried}commit ${commit}`,
      );
      expect(lines).toContain(`then send n1->n2 appendEntriesResponse t2 ${answer}`);
      expect(n1.raft.log.commitIndex).toBe(committed);
      expect(n1.storage.written.log.last.index).toBe(3);
    },
  );

  test("[L6] does not confirm entries beyond the request, which may come from a deposed leader", () => {
    const n1 = new LoneReplica("n1", { term: 2, log: [1, 1, 1] });
    expect(n1.receive("n2->n1 appendEntriesRequest t3 prev 1/1 commit 3").at(-2)).toBe(
      "then send n1->n2 appendEntriesResponse t3 match 1",
    );
    expect(n1.raft.log.commitIndex).toBe(1);
  });

  test("[L3] [C5] committed entries are neither compared nor truncated", () => {
    const n1 = new LoneReplica("n1", { term: 3, log: [1, 2, 3], applied: 2 });
    // No correct leader sends this, but an error elsewhere must not remove committed entries.
    const lines = n1.receive(
      "n2->n1 appendEntriesRequest t3 prev 0/0 entries 1/1..1/2,3/3 commit 2",
    );
    expect(lines).toEqual(["then send n1->n2 appendEntriesResponse t3 match 3"]);
  });

  test("[L5] a repeated or delayed request changes nothing", () => {
    const n1 = follower();
    const first = "n2->n1 appendEntriesRequest t1 prev 0/0 entries 1/1..1/2 commit 0";
    const second = "n2->n1 appendEntriesRequest t1 prev 1/2 entries 1/3 commit 2";
    n1.receive(first);
    n1.receive(second);
    expect(n1.receive(first)).toEqual(["then send n1->n2 appendEntriesResponse t1 match 2"]);
    expect(n1.receive(second)).toEqual(["then send n1->n2 appendEntriesResponse t1 match 3"]);
    expect(n1.raft.log).toMatchObject({ commitIndex: 2, durableIndex: 3 });
  });

  test("[C5] the lower commit index of a new leader has no effect", () => {
    const n1 = new LoneReplica("n1", { term: 2, log: [1, 1], applied: 2 });
    n1.receive("n2->n1 appendEntriesRequest t2 prev 1/2 commit 1");
    expect(n1.raft.log.commitIndex).toBe(2);
  });

  test.each([
    [[1, 1, 1], "4/9", "1/3"],
    [[1, 1, 1], "1/9", "1/3"],
    [[1, 2, 2, 3], "2/9", "2/3"],
    [[1, 2, 2, 3], "1/9", "1/1"],
    [[1, 3, 3, 3], "2/3", "1/1"],
    [[3, 3, 3], "2/3", "0/0"],
    [[1, 2, 4, 4], "3/3", "2/2"],
  ])("[L4] with the log %j it rejects prev %s, with the hint %s", (log, prev, hint) => {
    const n1 = new LoneReplica("n1", { term: 4, log });
    const at = prev.split("/")[1];
    expect(n1.receive(`n2->n1 appendEntriesRequest t5 prev ${prev} commit 0`)).toContain(
      `then send n1->n2 appendEntriesResponse t5 conflict at ${at} hint ${hint}`,
    );
  });

  test("[R6] every response contains the round of its request", () => {
    const n1 = follower();
    expect(n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0 round 7")).toEqual([
      "then send n1->n2 appendEntriesResponse t1 match 0 round 7",
    ]);
    expect(n1.receive("n2->n1 appendEntriesRequest t1 prev 1/5 commit 0 round 8")).toEqual([
      "then send n1->n2 appendEntriesResponse t1 conflict at 5 hint 0/0 round 8",
    ]);
  });
});

describe("a log that begins after 1/5", () => {
  const start = { term: 2, base: "1/5", log: [1, 2] };

  test.each([
    ["0/0", "none", "match 5"],
    ["1/3", "1/4..1/5", "match 5"],
    ["1/4", "1/5..1/6", "match 6"],
    ["1/5", "1/6", "match 6"],
    ["1/4", "1/5,3/6", "match 6"],
    ["2/7", "3/8", "match 8"],
    ["2/6", "3/7", "conflict at 6 hint 1/6"],
    ["3/9", "none", "conflict at 9 hint 2/7"],
    ["1/7", "2/8", "conflict at 7 hint 1/6"],
  ])("[L13] prev %s entries %s results in %s", (prev, entries, answer) => {
    const n1 = new LoneReplica("n1", start);
    const carried = entries === "none" ? "" : `entries ${entries} `;
    expect(n1.receive(`n2->n1 appendEntriesRequest t3 prev ${prev} ${carried}commit 0`)).toContain(
      `then send n1->n2 appendEntriesResponse t3 ${answer}`,
    );
  });

  test("[L13] a conflict directly after the base truncates all later entries", () => {
    const n1 = new LoneReplica("n1", start);
    expect(n1.receive("n2->n1 appendEntriesRequest t3 prev 1/5 entries 3/6 commit 6")).toEqual([
      "persist #1 term 3 vote none, cut 6, append 3/6",
      "then send n1->n2 appendEntriesResponse t3 match 6",
      "apply 3/6",
    ]);
  });

  test("[L13] [E10] votes are granted by the last entry, or by the base of an empty log", () => {
    const n1 = new LoneReplica("n1", { term: 1, base: "1/5" });
    expect(n1.receive("n2->n1 preVoteRequest t2 last 1/4")).toEqual([
      "then send n1->n2 preVoteResponse t1 refused",
    ]);
    expect(n1.receive("n2->n1 preVoteRequest t2 last 1/5")).toEqual([
      "then send n1->n2 preVoteResponse t2 granted",
    ]);
    expect(n1.campaign()[0]).toBe("send n1->n2 preVoteRequest t2 last 1/5");
  });
});

describe("the election timeout", () => {
  const timeoutOf = (n1: LoneReplica): number => n1.raft.nextDeadlineMs! - n1.clock.nowMs;

  test("[E2] begins with the input start, however late that is", () => {
    const n1 = new LoneReplica("n1");
    const timeout = timeoutOf(n1);
    expect(n1.raft.isInactive).toBe(true);
    n1.clock.nowMs += 10 * timeout;
    expect(n1.step({ type: "start" })).toEqual([]);
    expect([n1.raft.role, n1.raft.isInactive, timeoutOf(n1)]).toEqual(["follower", false, timeout]);
  });

  test("[E5] restarts with every message from the leader", () => {
    const n1 = follower();
    const timeout = timeoutOf(n1);
    for (let i = 0; i < 5; i++) {
      n1.clock.nowMs += timeout - 1;
      expect(n1.time()).toEqual([]);
      n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
      expect(timeoutOf(n1)).toBe(timeout);
    }
    expect(n1.wait(timeout - 1)).toEqual([]);
    expect(n1.wait(1)).toContain("send n1->n2 preVoteRequest t2 last 0/0");
  });

  test("[E5] is drawn again in each role", () => {
    const drawn = new Set<number>();
    const n1 = follower();
    for (let i = 0; i < 20; i++) {
      n1.campaign();
      drawn.add(timeoutOf(n1));
      n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
      drawn.add(timeoutOf(n1));
    }
    expect(drawn.size).toBeGreaterThan(20);
  });

  test("[E15] restarts when a vote is granted, but not when it is rejected", () => {
    const n1 = new LoneReplica("n1", { term: 2, log: [1, 2] });
    const deadline = n1.raft.nextDeadlineMs!;
    n1.clock.nowMs = 50;
    n1.receive("n2->n1 requestVoteRequest t2 last 1/1");
    expect(n1.raft.nextDeadlineMs).toBe(deadline);
    n1.receive("n2->n1 preVoteRequest t3 last 2/2");
    expect(n1.raft.nextDeadlineMs).toBe(deadline);
    n1.receive("n2->n1 requestVoteRequest t2 last 2/2");
    expect(n1.raft.nextDeadlineMs).toBe(deadline + 50);
  });

  test("[E5] [P6] its deadline only moves later while the role lasts", () => {
    const n1 = follower();
    let deadline = n1.raft.nextDeadlineMs!;
    for (let i = 0; i < 50; i++) {
      n1.clock.nowMs += 7;
      n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
      expect(n1.raft.nextDeadlineMs!).toBeGreaterThan(deadline);
      deadline = n1.raft.nextDeadlineMs!;
    }
  });
});

describe("leader stickiness", () => {
  test.each([
    [0, []],
    [electionMinMs - 1, []],
    [electionMinMs, ["then send n1->n3 preVoteResponse t2 granted"]],
  ])("[E8] %i ms after the leader's last message, a pre-vote request gets %j", (ms, answer) => {
    const n1 = follower({ electionMinMs, electionMaxMs: 10_000, peerTimeoutMs: 10_000 });
    n1.clock.nowMs += ms;
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual(answer);
  });

  test("[E8] a vote request does not change the term while the leader is active", () => {
    const n1 = follower();
    expect(n1.receive("n3->n1 requestVoteRequest t9 last 9/9")).toEqual([]);
    expect(n1.raft).toMatchObject({ term: 1, leader: "n2" });
  });

  test("[E8] except for a request of the leader itself, which has restarted", () => {
    const n1 = follower();
    n1.clock.nowMs += electionMinMs;
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    expect(n1.receive("n2->n1 preVoteRequest t2 last 0/0")).toEqual([
      "then send n1->n2 preVoteResponse t2 granted",
    ]);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual([]);
    expect(n1.receive("n2->n1 requestVoteRequest t2 last 0/0")).toEqual([
      "persist #1 term 2 vote n2",
      "then send n1->n2 requestVoteResponse t2 granted",
    ]);
  });

  const campaign = ["n2", "n3"].map((to) => `send n1->${to} preVoteRequest t2 last 0/0`);

  test("[E8] [E26] a leader that was heard only briefly may restart repeatedly, so its follower campaigns instead", () => {
    expect(follower().receive("n2->n1 preVoteRequest t2 last 0/0")).toEqual(campaign);
  });

  test.each([
    ["its restarted leader", "n2->n1 preVoteRequest t2 last 0/0", "preCandidate"],
    [
      "its leader, from before that one's election",
      "n2->n1 preVoteRequest t1 last 0/0",
      "follower",
    ],
    ["another replica", "n3->n1 preVoteRequest t2 last 0/0", "follower"],
  ])(
    "[E26] after refusing a pre-vote of %s (%s), a restarted follower is a %s",
    (_, request, role) => {
      const n1 = new LoneReplica("n1", { term: 1, vote: "n2", log: [1] });
      n1.receive(request);
      expect(n1.raft.role).toBe(role);
    },
  );

  test("[E8] no leader is active before the first message after a restart", () => {
    const n1 = new LoneReplica("n1", { term: 1, vote: "n2" });
    expect(n1.receive("n3->n1 requestVoteRequest t2 last 0/0")).toContain(
      "then send n1->n3 requestVoteResponse t2 granted",
    );
  });

  test("[E8] granting a vote does not make the candidate the leader", () => {
    const n1 = new LoneReplica("n1", { term: 1 });
    n1.receive("n2->n1 requestVoteRequest t2 last 0/0");
    expect(n1.raft.leader).toBeNull();
    expect(n1.receive("n3->n1 preVoteRequest t3 last 0/0")).toEqual([
      "then send n1->n3 preVoteResponse t3 granted",
    ]);
  });
});

describe("a follower whose leader has ended", () => {
  const contact = "then send n1->n2 appendEntriesResponse t1 match 0";

  test("[E20] contacts its leader on a leader check, but not again before an answer", () => {
    const n1 = follower();
    expect(n1.checkLeader()).toEqual([contact]);
    expect(n1.checkLeader()).toEqual([]);
    n1.unreachable("n2");
    expect(n1.checkLeader()).toEqual([contact]);
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    expect(n1.checkLeader()).toEqual([contact]);
  });

  test("[E20] contacts its leader again once that leader has answered, without a heartbeat", () => {
    const n1 = follower();
    n1.checkLeader();
    n1.step({ type: "contactAnswered", node: "n3" });
    expect(n1.checkLeader()).toEqual([]);
    expect(n1.step({ type: "contactAnswered", node: "n2" })).toEqual([]);
    expect(n1.checkLeader()).toEqual([contact]);
    expect(n1.checkLeader()).toEqual([]);
  });

  test("[E20] campaigns at once, long before its election timeout", () => {
    const n1 = follower();
    expect(n1.isDown("n3")).toEqual([]);
    expect(n1.isDown("n2")).toContain("send n1->n3 preVoteRequest t2 last 0/0");
  });

  test("[E20] does not campaign early if its leader is only slow", () => {
    const n1 = follower();
    const deadline = n1.raft.nextDeadlineMs;
    expect(n1.unreachable("n2")).toEqual([]);
    expect(n1.raft.nextDeadlineMs).toBe(deadline);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual([]);
  });

  test("[E20] waits for its turn, and votes for others meanwhile", () => {
    const n1 = follower({ voters: ["n3", "n2", "n1"] });
    expect(n1.isDown("n2")).toEqual([]);
    expect(n1.raft.nextDeadlineMs).toBe(n1.clock.nowMs + n1.raft.config.heartbeatMs / 2);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual([
      "then send n1->n3 preVoteResponse t2 granted",
    ]);
    expect(n1.wait(n1.raft.config.heartbeatMs - 1)).toEqual([]);
    expect(n1.wait(1)).toContain("send n1->n3 preVoteRequest t2 last 0/0");
  });

  test("[E27] ends its early campaign for an earlier voter, but only once", () => {
    const n1 = follower({ voters: ["n3", "n2", "n1"] });
    const { heartbeatMs } = n1.raft.config;
    const roleAfterPreVote = () => {
      expect(n1.raft.role).toBe("preCandidate");
      n1.receive("n3->n1 preVoteRequest t2 last 0/0");
      return n1.raft.role;
    };
    n1.isDown("n2");
    n1.wait(heartbeatMs / 2);
    expect(roleAfterPreVote()).toBe("follower");
    n1.wait(heartbeatMs);
    expect(roleAfterPreVote()).toBe("preCandidate");
  });

  test("[E27] continues its early campaign beside that of a later voter", () => {
    const n1 = follower();
    n1.isDown("n2");
    n1.receive("n3->n1 preVoteRequest t2 last 0/0");
    expect(n1.raft.role).toBe("preCandidate");
  });

  test.each([
    [true, "follower"],
    [false, "preCandidate"],
  ])(
    "[E17] [E27] ends a campaign for an earlier voter if it is a takeover: %s",
    (isTakeover, role) => {
      const n1 = follower({ voters: ["n3", "n2", "n1"] });
      expect(n1.campaign(isTakeover)).toContain("send n1->n3 preVoteRequest t2 last 0/0");
      n1.receive("n3->n1 preVoteRequest t2 last 0/0");
      expect(n1.raft.role).toBe(role);
    },
  );

  test("[E20] [E8] protects the leader again as soon as it hears from it", () => {
    const n1 = follower({ voters: ["n3", "n2", "n1"] });
    n1.isDown("n2");
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual([]);
    expect(n1.wait(electionMinMs - 1)).toEqual([]);
  });
});

test.each([
  ["commits the index", [1, 2, 2], 2, 2, 2],
  ["commits as far as its log reaches", [1, 2], 2, 5, 2],
  ["commits no entry that may be from a deposed leader", [1, 1], 2, 2, 0],
  ["ignores the index of a newer leader", [1, 2], 3, 2, 0],
])("[C8] After the confirmation of a read, a follower %s", (_, log, term, index, committed) => {
  const n1 = follower({ term: 2, log });
  n1.step({ type: "committed", term, index: asIndex(index) });
  expect(n1.raft.log.commitIndex).toBe(committed);
});

describe("a follower whose leader hangs", () => {
  const preVote = "send n1->n3 preVoteRequest t2 last 0/0";

  /** A follower whose contact is pending. Heartbeats and the timeout of the contact are 10 ms. */
  function contacting(silentMs: number, start: Start = {}): LoneReplica {
    const n1 = follower(start);
    n1.wait(silentMs);
    n1.checkLeader();
    return n1;
  }

  test.each([
    ["campaigns if its contact times out and a heartbeat is overdue", 3, 10, true],
    ["waits if the contact fails before its timeout", 30, 9, false],
    ["waits if no heartbeat is overdue", 2, 10, false],
    ["waits if it notices the timeout very late", 3, 20, false],
  ])("[E24] %s", (_, silentMs, contactMs, campaigns) => {
    const n1 = contacting(silentMs);
    n1.wait(contactMs);
    expect(n1.unreachable("n2").includes(preVote)).toBe(campaigns);
  });

  function afterEarlyTimeout(): LoneReplica {
    const n1 = contacting(0);
    n1.wait(10);
    n1.unreachable("n2");
    return n1;
  }

  test("[E24] keeps an early timeout until the heartbeat is overdue", () => {
    const n1 = afterEarlyTimeout();
    expect(n1.raft.nextDeadlineMs).toBe(n1.clock.nowMs + 3);
    expect([...n1.checkLeader(), ...n1.wait(2)]).toEqual([]);
    expect(n1.wait(1)).toContain(preVote);
  });

  test("[E24] drops an early timeout if that heartbeat arrives", () => {
    const n1 = afterEarlyTimeout();
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    expect([...n1.wait(3), ...n1.wait(10)]).toEqual([]);
  });

  test("[E24] drops an early timeout if its own machine was suspended since", () => {
    const n1 = afterEarlyTimeout();
    expect(n1.wait(10)).toEqual([]);
    expect(n1.raft.nextDeadlineMs).toBeGreaterThan(n1.clock.nowMs);
  });

  test("[E24] waits if it has heard the leader since the contact", () => {
    const n1 = contacting(3, { contactTimeoutMs: 30 });
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    n1.wait(30);
    expect(n1.unreachable("n2")).toEqual([]);
  });

  test("[E24] [E8] takes an answer neither for a timeout nor for a heartbeat", () => {
    const n1 = contacting(3);
    const deadline = n1.raft.nextDeadlineMs;
    n1.wait(10);
    expect(n1.step({ type: "contactAnswered", node: "n2" })).toEqual([]);
    expect(n1.unreachable("n2")).toEqual([]);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual([]);
    expect(n1.raft.nextDeadlineMs).toBe(deadline);
  });

  test("[E24] [E8] leader checks alone neither start an election nor end the protection", () => {
    const n1 = contacting(3);
    n1.wait(50);
    expect(n1.checkLeader()).toEqual(["then send n1->n2 appendEntriesResponse t1 match 0"]);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual([]);
  });

  test("[E24] grants the pre-vote that it has ignored during the contact, and yields its turn", () => {
    const n1 = contacting(3);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 0/0")).toEqual([]);
    n1.wait(10);
    expect(n1.unreachable("n2")).toEqual(["then send n1->n3 preVoteResponse t2 granted"]);
    expect(n1.wait(10)).toContain(preVote);
  });

  test("[E24] [E10] does not grant it to a replica whose log is behind", () => {
    const n1 = contacting(3, { log: [1] });
    n1.receive("n3->n1 preVoteRequest t2 last 0/0");
    n1.wait(10);
    expect(n1.unreachable("n2")).toEqual([
      "send n1->n2 preVoteRequest t2 last 1/1",
      "send n1->n3 preVoteRequest t2 last 1/1",
    ]);
  });

  test("[E24] contacts the replica that has its vote after a restart", () => {
    const n1 = new LoneReplica("n1", { term: 1, vote: "n2", log: [1] });
    expect(n1.checkLeader()).toEqual(["then send n1->n2 preVoteRequest t1 last 1/1"]);
    expect(n1.checkLeader()).toEqual([]);
    n1.wait(10);
    expect(n1.unreachable("n3")).toEqual([]);
    expect(n1.unreachable("n2")).toContain("send n1->n3 preVoteRequest t2 last 1/1");
  });

  test.each<[string, Start]>([
    ["has not voted", { term: 1, log: [1] }],
    ["has voted for itself", { term: 1, vote: "n1", log: [1] }],
    ["has no entry of its term", { term: 2, vote: "n2", log: [1] }],
  ])("[E24] contacts nobody after a restart if it %s", (_, start) => {
    expect(new LoneReplica("n1", start).checkLeader()).toEqual([]);
  });
});

describe("on an overloaded machine", () => {
  test("[E21] the election timeout doubles with each unanswered election, up to four times", () => {
    const n1 = new LoneReplica("n1", { electionMinMs: 100, electionMaxMs: 101 });
    const timeouts = Array.from({ length: 5 }, () => {
      const timeoutMs = n1.raft.nextDeadlineMs! - n1.clock.nowMs;
      n1.wait(timeoutMs);
      return Math.floor(timeoutMs / 100);
    });
    expect(timeouts).toEqual([1, 1, 2, 4, 4]);
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    expect(Math.floor((n1.raft.nextDeadlineMs! - n1.clock.nowMs) / 100)).toBe(1);
  });

  test("[E22] a timeout that is noticed very late gives the leader two more heartbeats, once", () => {
    const n1 = follower();
    const { heartbeatMs } = n1.raft.config;
    const lateMs = n1.raft.nextDeadlineMs! - n1.clock.nowMs + electionMinMs;
    expect(n1.wait(lateMs)).toEqual([]);
    expect(n1.raft.nextDeadlineMs).toBe(n1.clock.nowMs + 2 * heartbeatMs);
    // The messages that were waiting follow.
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0");
    expect(n1.wait(lateMs)).toEqual([]);
    expect(n1.wait(lateMs)).toContain("send n1->n2 preVoteRequest t2 last 0/0");
  });
});
