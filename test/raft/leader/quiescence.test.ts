import { describe, expect, test } from "vitest";
import type { LoneReplica } from "../../support/raft/lone-replica.ts";
import {
  acceptAll,
  follower,
  leader,
  othersOf,
  sentTo,
  settledLeader,
} from "../../support/raft/roles.ts";
import type { Start } from "../../support/raft/replica-start.ts";

const quiesceAfterMs = 50;
const flag = (to: string, round = 1): string =>
  `send n1->${to} appendEntriesRequest t1 prev 1/1 commit 1 round ${round} sleep`;
const heartbeat = (to: string, round: number): string =>
  `send n1->${to} appendEntriesRequest t1 prev 1/1 commit 1 round ${round}`;

/** A leader that has just sent the quiesce flag to its followers. */
function asking(start: Start = {}): LoneReplica {
  const n1 = settledLeader({ quiesceAfterMs, ...start });
  pass(n1, quiesceAfterMs);
  return n1;
}

/**
 * Advances the time while these followers answer each heartbeat. Returns the last messages sent.
 */
function pass(n1: LoneReplica, ms: number, nodes: readonly string[] = othersOf(n1)): string[] {
  let last: string[] = [];
  for (let passed = 0; passed < ms; passed += 10) {
    last = n1.wait(10);
    acceptAll(n1, 1, nodes);
  }
  return last;
}

const sleeps = (n1: LoneReplica, from: string, round = 1): string[] =>
  n1.receive(`${from}->n1 appendEntriesResponse t1 match 1 round ${round} asleep`);

function asleep(start: Start = {}): LoneReplica {
  const n1 = asking(start);
  for (const from of othersOf(n1)) sleeps(n1, from);
  expect(n1.raft.isQuiescent).toBe(true);
  return n1;
}

describe("a leader without client activity", () => {
  test("[Q1] sends the quiesce flag after quiesceAfterMs", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    expect(pass(n1, quiesceAfterMs - 10)).toEqual([
      "send n1->n2 appendEntriesRequest t1 prev 1/1 commit 1",
      "send n1->n3 appendEntriesRequest t1 prev 1/1 commit 1",
    ]);
    expect(n1.wait(10)).toEqual([flag("n2"), flag("n3")]);
  });

  test("[Q1] sends none if quiesceAfterMs is 0 or there are no followers", () => {
    expect(pass(settledLeader({ quiesceAfterMs: 0 }), 900).join()).not.toContain("sleep");
    const n1 = settledLeader({ quiesceAfterMs, voters: ["n1"] });
    expect(n1.wait(900)).toEqual([]);
    expect(n1.raft).toMatchObject({ isQuiescent: false, nextDeadlineMs: null });
  });

  test.each<[string, (n1: LoneReplica) => unknown]>([
    ["a read", (n1) => [n1.read(1), n1.receive("n2->n1 appendEntriesResponse t1 match 1 round 1")]],
    ["a leader check", (n1) => n1.checkLeader()],
    ["a transfer", (n1) => n1.transfer("n9")],
    ["a pre-vote request", (n1) => n1.receive("n2->n1 preVoteRequest t2 last 1/1")],
  ])("[Q1] waits for quiesceAfterMs after %s", (_, want) => {
    const n1 = settledLeader({ quiesceAfterMs });
    pass(n1, quiesceAfterMs - 10);
    want(n1);
    expect(pass(n1, quiesceAfterMs - 10).join()).not.toContain("sleep");
    expect(pass(n1, 10).join()).toContain("sleep");
  });

  test("[Q1] sends none while entries are not applied", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    n1.fastMachine = false;
    n1.propose([1]);
    acceptAll(n1, 2);
    expect(n1.raft).toMatchObject({ appliedIndex: 1, log: { commitIndex: 2 } });
    for (let ms = 0; ms < 200; ms += 10) {
      expect(n1.wait(10).join()).not.toContain("sleep");
      acceptAll(n1, 2);
    }
    expect(n1.finishApplying().join()).toContain("sleep");
  });

  test("[Q1] sends none while a follower lacks entries", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    n1.propose([1]);
    acceptAll(n1, 2, ["n2"]);
    for (let ms = 0; ms < 200; ms += 10) {
      expect(n1.wait(10).join()).not.toContain("sleep");
      acceptAll(n1, 2, ["n2"]);
      acceptAll(n1, 1, ["n3"]);
    }
    expect(acceptAll(n1, 2).join()).toContain("sleep");
  });

  test("[Q1] sends none while a read is pending", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    n1.read(1);
    expect(pass(n1, 200).join()).not.toContain("sleep");
  });

  test("[Q1] sends none while there is a learner", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    n1.step({ type: "change", id: 1, change: { type: "add", region: "here", replaces: null } });
    acceptAll(n1, 2);
    expect(n1.raft.log).toMatchObject({ commitIndex: 2, configuration: { learners: [{}] } });
    for (let ms = 0; ms < 200; ms += 10) {
      expect(n1.wait(10).join()).not.toContain("sleep");
      acceptAll(n1, 2);
    }
  });

  test("[Q2] waits for a silent follower for peerTimeoutMs, and then sends it no flag", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    pass(n1, quiesceAfterMs - 10);
    expect(n1.wait(10)).toEqual([flag("n2"), flag("n3")]);
    sleeps(n1, "n2");
    n1.unreachable("n3");
    expect(n1.raft.isQuiescent).toBe(false);
    // Then no follower gets the flag until the silent one counts as down.
    expect(pass(n1, 980, ["n2"]).join()).not.toContain("sleep");
    expect(n1.wait(10)).toEqual([flag("n2", 3)]);
    // Earlier calls to it may still fail.
    expect(n1.unreachable("n3")).toEqual([]);
    expect(sleeps(n1, "n2", 3)).toEqual(["persist #3 quiescent at 1/1"]);
    expect(n1.raft.isQuiescent).toBe(true);
    // Responses of quiescent followers may be delayed and repeated. One that counted as down
    // responds again.
    n1.receive("n2->n1 appendEntriesResponse t1 match 1 round 1");
    expect(n1.raft.isQuiescent).toBe(true);
    n1.receive("n3->n1 appendEntriesResponse t1 match 1 round 1");
    expect(n1.raft.isQuiescent).toBe(false);
  });

  test("[Q2] never becomes quiescent without a quorum", () => {
    const n1 = settledLeader({
      quiesceAfterMs,
      voters: ["n1", "n2", "n3", "n4", "n5"],
      electionMinMs: 100,
      electionMaxMs: 101,
      peerTimeoutMs: 101,
    });
    for (let ms = 0; ms < 250 && n1.raft.role === "leader"; ms += 10) {
      n1.wait(10);
      sleeps(n1, "n2", 3);
      expect(n1.raft.isQuiescent).toBe(false);
    }
    expect(n1.raft.role).toBe("follower");
  });

  test("[Q1] sends none while a state has diverged and must be repaired", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    for (let ms = 0; ms < 300; ms += 10) {
      expect(n1.wait(10).join()).not.toContain("sleep");
      acceptAll(n1, 1, ["n2"]);
      n1.receive("n3->n1 appendEntriesResponse t1 match 1 diverged 1");
    }
  });

  test("[A6] wakes quiescent followers when its own state has diverged", () => {
    const n1 = leader({ quiesceAfterMs });
    n1.digestEvery = 1;
    n1.stateHash = "bad";
    acceptAll(n1, 1);
    pass(n1, quiesceAfterMs);
    const good = "digest 1=1:good asleep";
    expect(n1.receive(`n2->n1 appendEntriesResponse t1 match 1 round 1 ${good}`)).toEqual([]);
    const lines = n1.receive(`n3->n1 appendEntriesResponse t1 match 1 round 1 ${good}`);
    expect(n1.raft.role).toBe("follower");
    expect(lines.map((line) => line.replace(/ verdict.*/, ""))).toEqual(
      expect.arrayContaining([heartbeat("n2", 2), heartbeat("n3", 2)]),
    );
  });

  test("[Q2] the digest of a silent follower does not keep the group active", () => {
    const n1 = leader({ quiesceAfterMs });
    n1.digestEvery = 1;
    acceptAll(n1, 1);
    n1.receive("n2->n1 appendEntriesResponse t1 match 1 digest 1=1:good");
    n1.receive("n3->n1 appendEntriesResponse t1 match 1 digest 1=1:bad");
    // It is down before it learns of its divergence.
    expect(pass(n1, 980, ["n2"]).join()).not.toContain("sleep");
    for (let ms = 0; ms < 100 && !n1.raft.isQuiescent; ms += 10) {
      n1.wait(10);
      n1.receive("n2->n1 appendEntriesResponse t1 match 1 round 1 digest 1=1:good asleep");
    }
    expect(n1.raft.isQuiescent).toBe(true);
  });

  test("[Q4] has no heartbeats and no quorum check after the flag, and stores a quiescence record once all followers are quiescent", () => {
    const n1 = asking();
    expect(n1.raft.nextDeadlineMs).toBeNull();
    expect(sleeps(n1, "n2")).toEqual([]);
    expect(sleeps(n1, "n3")).toEqual(["persist #3 quiescent at 1/1"]);
    expect(n1.raft).toMatchObject({ isQuiescent: true, nextDeadlineMs: null });
    expect(n1.wait(1_000_000)).toEqual([]);
    expect(n1.wait(1_000_000)).toEqual([]);
    expect(n1.raft).toMatchObject({ role: "leader", isQuiescent: true });
  });

  test("[Q4] a response from before the flag neither counts nor wakes it", () => {
    const n1 = asleep();
    expect(acceptAll(n1, 1)).toEqual([]);
    expect(n1.raft.isQuiescent).toBe(true);
  });

  test("[Q4] a response from before the flag does not wake it while another follower is awaited", () => {
    const n1 = asking();
    sleeps(n1, "n2");
    expect(acceptAll(n1, 1)).toEqual([]);
    expect(sleeps(n1, "n3")).toEqual(["persist #3 quiescent at 1/1"]);
  });

  test("[Q10] wakes for a proposal before all followers have responded to the flag", () => {
    const n1 = asking();
    sleeps(n1, "n2");
    expect(n1.propose([7]).join()).not.toMatch(/sleep|early/);
    expect(n1.raft.isQuiescent).toBe(false);
  });

  test.each<[string, (n1: LoneReplica) => string[]]>([
    [
      "a response without the field asleep, as from replicas that do not know the flag,",
      (n1) => n1.receive("n3->n1 appendEntriesResponse t1 match 1 round 1"),
    ],
    ["a failed call", (n1) => n1.unreachable("n3")],
  ])("[Q4] %s keeps all active", (_, fail) => {
    const n1 = asking();
    sleeps(n1, "n2");
    // From here on the followers have election timers again, and get the flag after another
    // quiesceAfterMs.
    expect(fail(n1)).toEqual([heartbeat("n2", 2), heartbeat("n3", 2)]);
    expect(n1.raft.isQuiescent).toBe(false);
    expect(sentTo("n2", pass(n1, quiesceAfterMs - 10)).join()).not.toContain("sleep");
    expect(n1.wait(10)).toEqual([flag("n2", 3), flag("n3", 3)]);
  });
});

describe("a quiescent leader", () => {
  const heartbeats = (round: number): string[] =>
    ["n2", "n3"].map((to) => `then ${heartbeat(to, round)}`);

  test("[Q5] wakes for a proposal that it must commit first, and sends it to all followers", () => {
    const n1 = asleep();
    const proposals = [{ id: 7, data: new Uint8Array(1) }];
    expect(n1.step({ type: "propose", proposals, leaderCommitsFirst: true })).toEqual([
      "persist #4 append 1/2, end quiescence",
      "then send n1->n2 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1 round 2",
      "then send n1->n3 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1 round 2",
    ]);
    expect(acceptAll(n1, 2, ["n2"])).toEqual(["apply 1/2", "done #7 at 2"]);
    expect(n1.raft.nextDeadlineMs).toBe(n1.clock.nowMs + 10);
  });

  test("[Q5] [R1] wakes for a read, which a quorum must confirm", () => {
    const n1 = asleep();
    expect(n1.read(7)).toEqual(["persist #4 end quiescence", ...heartbeats(3)]);
    expect(n1.receive("n3->n1 appendEntriesResponse t1 match 1 round 3")).toEqual(["read #7 at 1"]);
  });

  test.each<[string, (n1: LoneReplica) => string[]]>([
    ["a leader check", (n1) => n1.checkLeader()],
    ["a transfer", (n1) => n1.transfer("n9")],
    ["a pre-vote request", (n1) => n1.receive("n2->n1 preVoteRequest t2 last 1/1")],
    ["a vote request", (n1) => n1.receive("n2->n1 requestVoteRequest t2 last 1/1")],
    [
      "a response of an active follower",
      (n1) => n1.receive("n2->n1 appendEntriesResponse t1 match 1 round 1"),
    ],
  ])("[Q5] wakes for %s, and sends heartbeats at once", (_, want) => {
    const n1 = asleep();
    n1.clock.nowMs += 3;
    expect(want(n1)).toEqual(["persist #4 end quiescence", ...heartbeats(2)]);
    expect(n1.raft).toMatchObject({ role: "leader", term: 1, isQuiescent: false });
  });

  test("[Q5] wakes for a candidate with an old term", () => {
    const n1 = asleep();
    expect(n1.receive("n2->n1 preVoteRequest t0 last 0/0")).toEqual([
      "persist #4 end quiescence",
      "then send n1->n2 preVoteResponse t1 refused",
      ...heartbeats(2),
    ]);
  });

  test("[M9] [Q1] does not wake for a removed replica, but tells it about its removal", () => {
    const n1 = asleep({ voters: ["n1", "2", "4"] });
    expect(n1.receive("3->n1 preVoteRequest t2 last 1/1")).toEqual([
      "then send n1->3 preVoteResponse t1 refused, has left",
    ]);
    expect(n1.raft.isQuiescent).toBe(true);
  });

  test("[Q5] does not wake for a lost message", () => {
    const n1 = asleep();
    expect(n1.unreachable("n2")).toEqual([]);
    expect(n1.raft.isQuiescent).toBe(true);
  });

  test("[Q5] [E14] gives the quorum electionMinMs to respond after any time of quiescence", () => {
    const n1 = asleep();
    n1.wait(1_000_000);
    n1.checkLeader();
    n1.wait(90);
    expect(n1.raft.role).toBe("leader");
    n1.wait(10);
    expect(n1.raft.role).toBe("follower");
    const other = asleep();
    other.wait(1_000_000);
    other.checkLeader();
    acceptAll(other, 1, ["n2"]);
    other.wait(100);
    expect(other.raft.role).toBe("leader");
  });

  test("[Q5] becomes quiescent again only after quiesceAfterMs", () => {
    const n1 = asleep();
    n1.wait(1_000_000);
    n1.checkLeader();
    expect(pass(n1, quiesceAfterMs - 10).join()).not.toContain("sleep");
    expect(n1.wait(10)).toEqual([flag("n2", 3), flag("n3", 3)]);
  });

  test("[Q5] [S1] keeps the log for quiescent followers, as if they had just responded", () => {
    const n1 = asleep();
    n1.wait(1_000_000);
    n1.propose([1]);
    acceptAll(n1, 2, ["n2"]);
    expect(n1.raft.appliedIndex).toBe(2);
    expect(n1.compact(n1.raft.appliedIndex).join()).toContain("compact to 1/1");
  });
});

describe("a leader outside of the preferred region", () => {
  const leaderPreferences = new Map([["n3", 0]]);
  const told = "send n1->n3 timeoutNowRequest t1 last 1/1";

  test("[Q9] tries to transfer its leadership before it begins quiescence", () => {
    const n1 = settledLeader({ quiesceAfterMs, leaderPreferences });
    const lines: string[] = [];
    for (let ms = 0; ms < 1200; ms += 10) {
      lines.push(...n1.wait(10));
      acceptAll(n1, 1);
    }
    expect(lines.filter((line) => line === told)).toHaveLength(1);
    // The transfer failed within electionMinMs and is not tried again, so the group becomes
    // quiescent.
    expect(lines.indexOf(told)).toBeLessThan(lines.indexOf(flag("n2")));
    expect(lines).toContain(flag("n2"));
  });

  test("[Q9] does not wait for a preferred replica that is down", () => {
    const n1 = settledLeader({ quiesceAfterMs, leaderPreferences });
    pass(n1, quiesceAfterMs - 10);
    n1.unreachable("n3");
    n1.propose([1]);
    acceptAll(n1, 2, ["n2"]);
    const lines: string[] = [];
    for (let ms = 0; ms < 1050; ms += 10) {
      lines.push(...n1.wait(10));
      acceptAll(n1, 2, ["n2"]);
    }
    expect(sentTo("n2", lines).join()).toContain("sleep");
  });

  test("[Q9] checks no preference during quiescence, nor directly after waking", () => {
    const n1 = settledLeader({ quiesceAfterMs, leaderPreferences });
    const sent = Array.from({ length: 111 }, () => pass(n1, 10)).findLast((all) => all.length > 0);
    expect(sent).toEqual([flag("n2"), flag("n3")]);
    for (const from of ["n2", "n3"]) sleeps(n1, from);
    expect(n1.raft.isQuiescent).toBe(true);
    expect(n1.wait(1_000_000)).toEqual([]);
    expect(n1.propose([1])).not.toContain(told);
    expect(n1.raft.transferee).toBeNull();
  });
});

describe("a follower that receives the quiesce flag", () => {
  const start: Start = { log: [1], applied: 1 };
  const flagged = (round = 1, prev = "1/1", commit = 1): string =>
    `n2->n1 appendEntriesRequest t1 prev ${prev} commit ${commit} round ${round} sleep`;

  function sleeper(): LoneReplica {
    const n1 = follower(start);
    n1.receive(flagged());
    expect(n1.raft).toMatchObject({ isQuiescent: true, nextDeadlineMs: null });
    return n1;
  }

  test("[Q3] becomes quiescent, responds so, and has no timer", () => {
    const n1 = follower(start);
    expect(n1.receive(flagged())).toEqual([
      expect.stringContaining("term 1 vote n2"),
      "then send n1->n2 appendEntriesResponse t1 match 1 round 1 asleep",
    ]);
    expect(n1.raft.nextDeadlineMs).toBeNull();
    expect(n1.wait(1_000_000)).toEqual([]);
    expect(n1.raft.role).toBe("follower");
  });

  test("[Q13] keeps its vote for another candidate", () => {
    const n1 = follower({ ...start, vote: "n3" });
    n1.receive(flagged());
    expect(n1.raft).toMatchObject({ isQuiescent: true, vote: "n3" });
  });

  test("[Q3] remains active while entries are not known to be committed", () => {
    const n1 = follower({ log: [1, 1], applied: 1 });
    expect(n1.receive(flagged())).toEqual([
      "then send n1->n2 appendEntriesResponse t1 match 1 round 1",
    ]);
    expect(n1.raft.isQuiescent).toBe(false);
  });

  test("[Q3] remains active while entries are not applied, and becomes quiescent on a later request", () => {
    const n1 = follower({ log: [1, 1], applied: 1 });
    n1.fastMachine = false;
    n1.receive(flagged(1, "1/2", 2));
    expect(n1.raft).toMatchObject({ isQuiescent: false, log: { commitIndex: 2 } });
    n1.finishApplying();
    expect(n1.receive(flagged(1, "1/2", 2))).toContain(
      "then send n1->n2 appendEntriesResponse t1 match 2 round 1 asleep",
    );
  });

  test("[Q3] remains active if it lacks entries", () => {
    const n1 = follower(start);
    n1.receive(flagged(1, "1/2", 2));
    expect(n1.raft.isQuiescent).toBe(false);
  });

  test.each<[string, (n1: LoneReplica) => unknown]>([
    ["a heartbeat", (n1) => n1.receive("n2->n1 appendEntriesRequest t1 prev 1/1 commit 1 round 2")],
    [
      "an entry",
      (n1) => n1.receive("n2->n1 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1 round 2"),
    ],
    ["a chunk", (n1) => n1.receive("n2->n1 installSnapshotRequest t1 to 1/9 shipment 1 chunk 0")],
    ["a leader check", (n1) => n1.checkLeader()],
    ["a read", (n1) => n1.read(1)],
    ["a proposal", (n1) => n1.propose([1])],
    ["a pre-vote request", (n1) => n1.receive("n3->n1 preVoteRequest t2 last 1/1")],
  ])("[Q6] wakes for %s, with a whole election timeout", (_, want) => {
    const n1 = sleeper();
    n1.wait(1_000_000);
    want(n1);
    expect(n1.raft.isQuiescent).toBe(false);
    const dueMs = n1.raft.nextDeadlineMs! - n1.clock.nowMs;
    expect(dueMs).toBeGreaterThanOrEqual(100);
    expect(dueMs).toBeLessThanOrEqual(200);
    // Repeated requests do not extend the wait.
    n1.wait(dueMs - 1);
    n1.checkLeader();
    n1.wait(1);
    expect(n1.raft.role).toBe("preCandidate");
  });

  test("[Q6] tells its leader if another replica or a client has woken it", () => {
    const awake = "then send n1->n2 appendEntriesResponse t1 match 1 round 1";
    expect(sleeper().checkLeader()).toEqual([awake]);
    expect(sleeper().read(1)).toEqual([awake, "failed #1 not_leader leader n2"]);
    const n1 = sleeper();
    expect(n1.checkLeader()).toEqual([awake]);
    expect(n1.checkLeader()).toEqual([]);
  });

  test("[Q7] ignores a delayed heartbeat", () => {
    const n1 = sleeper();
    expect(n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 commit 0")).toEqual([
      "then send n1->n2 appendEntriesResponse t1 match 1 asleep",
    ]);
    expect(n1.raft.nextDeadlineMs).toBeNull();
  });

  test("[Q7] ignores a delayed quiesce flag", () => {
    const n1 = sleeper();
    n1.receive("n2->n1 appendEntriesRequest t1 prev 1/1 commit 1 round 2");
    expect(n1.receive(flagged(1))).toEqual([
      "then send n1->n2 appendEntriesResponse t1 match 1 round 1",
    ]);
    expect(n1.raft.isQuiescent).toBe(false);
  });

  test("[Q8] [E8] rejects candidates for electionMinMs after the leader's last message only", () => {
    const n1 = sleeper();
    n1.wait(99);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 1/1").join()).not.toContain("preVote");
    const late = sleeper();
    late.wait(100);
    expect(late.receive("n3->n1 preVoteRequest t2 last 1/1")).toContain(
      "then send n1->n3 preVoteResponse t2 granted",
    );
  });

  test("[Q8] [E18] grants its vote to the former leader after that has restarted", () => {
    const n1 = sleeper();
    n1.wait(1_000_000);
    expect(n1.receive("n2->n1 preVoteRequest t2 last 1/1")).toContain(
      "then send n1->n2 preVoteResponse t2 granted",
    );
  });
});
