import { describe, expect, test } from "vitest";
import { grantsVote } from "../../../src/raft/follower/candidate.ts";
import type { PreVoteRequest, RequestVoteRequest } from "../../../src/raft/messages.ts";
import { asTerm } from "../../../src/raft/types.ts";
import { candidate, leader, preCandidate } from "../../support/raft/roles.ts";
import { LoneReplica } from "../../support/raft/lone-replica.ts";
import { id as entryId, message } from "../../support/raft/notation.ts";

test("[E17] the bootstrap replica of a group requests votes without pre-votes, but only in term 0", () => {
  const found = { type: "campaign", isBootstrap: true } as const;
  expect(new LoneReplica("n1").step(found)).toEqual([
    "persist #1 term 1 vote n1",
    "then send n1->n2 requestVoteRequest t1 last 0/0",
    "then send n1->n3 requestVoteRequest t1 last 0/0",
  ]);
  expect(new LoneReplica("n1", { term: 1 }).step(found)).toContain(
    "send n1->n2 preVoteRequest t2 last 0/0",
  );
});

test("[E17] a takeover begins with pre-votes in any term, and has no effect on a leader", () => {
  for (const term of [0, 4])
    expect(new LoneReplica("n1", { term }).campaign(true)).toEqual([
      `send n1->n2 preVoteRequest t${term + 1} last 0/0`,
      `send n1->n3 preVoteRequest t${term + 1} last 0/0`,
    ]);
  const n1 = leader();
  expect(n1.campaign(true)).toEqual([]);
  expect(n1.raft).toMatchObject({ role: "leader", hasWaitingWrite: false });
});

describe("a pre-candidate", () => {
  test("[E6] requests pre-votes for the next term, and writes nothing", () => {
    const n1 = new LoneReplica("n1", { term: 4, vote: "n2", log: [1, 3] });
    expect(n1.campaign()).toEqual([
      "send n1->n2 preVoteRequest t5 last 3/2",
      "send n1->n3 preVoteRequest t5 last 3/2",
    ]);
    expect(n1.raft).toMatchObject({ role: "preCandidate", term: 4, vote: "n2", leader: null });
  });

  test("[E6] becomes a candidate with a majority of grants, including its own", () => {
    const n1 = preCandidate({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    n1.receive("n2->n1 preVoteResponse t1 granted");
    n1.receive("n2->n1 preVoteResponse t1 granted");
    expect(n1.raft.role).toBe("preCandidate");
    n1.receive("n5->n1 preVoteResponse t1 granted");
    expect(n1.raft).toMatchObject({ role: "candidate", term: 1, vote: "n1" });
  });

  test("[E12] becomes a follower with a new timeout if a majority rejects it", () => {
    const n1 = preCandidate();
    n1.clock.nowMs = 30;
    n1.receive("n2->n1 preVoteResponse t0 refused");
    expect(n1.raft.role).toBe("preCandidate");
    n1.receive("n3->n1 preVoteResponse t0 refused");
    expect(n1.raft).toMatchObject({ role: "follower", term: 0 });
    expect(n1.raft.nextDeadlineMs).toBeGreaterThanOrEqual(130);
  });

  test("[E21] does not extend its next timeout after a split vote", () => {
    const n1 = candidate({ electionMinMs: 100, electionMaxMs: 101 });
    n1.receive("n2->n1 requestVoteResponse t1 refused");
    n1.wait(n1.raft.nextDeadlineMs! - n1.clock.nowMs);
    expect(n1.raft.role).toBe("preCandidate");
    expect(n1.raft.nextDeadlineMs! - n1.clock.nowMs).toBeLessThan(102);
  });

  test("[E21] ends the longer timeouts when voters respond in time", () => {
    const n1 = preCandidate({ electionMinMs: 100, electionMaxMs: 101 });
    const timeoutMs = () => n1.raft.nextDeadlineMs! - n1.clock.nowMs;
    for (let n = 0; n < 2; n++) n1.wait(timeoutMs());
    n1.receive("n2->n1 preVoteResponse t1 granted");
    expect(timeoutMs()).toBeGreaterThan(399);
    for (const id of ["n2", "n3"]) n1.receive(`${id}->n1 requestVoteResponse t1 refused`);
    expect(n1.raft.role).toBe("follower");
    expect(timeoutMs()).toBeLessThan(102);
  });

  test("[E19] repeats lost requests on a leader check, once", () => {
    const n1 = preCandidate();
    expect(n1.checkLeader()).toEqual([]);
    n1.unreachable("n3");
    expect(n1.checkLeader()).toEqual(["send n1->n3 preVoteRequest t1 last 0/0"]);
    expect(n1.checkLeader()).toEqual([]);
  });

  test("[E19] a candidate repeats its requests in the same term on a leader check", () => {
    const n1 = candidate();
    n1.unreachable("n2");
    expect(n1.checkLeader()).toEqual(["then send n1->n2 requestVoteRequest t1 last 0/0"]);
  });

  test("[M9] asks the members that a removed replica names, and does not count that as a rejection", () => {
    const n1 = preCandidate();
    const others = ["n1", "n3", "n4"].map((id) => ({ id, region: "local" }));
    const header = { from: "n2", to: "n1", term: asTerm(0) };
    const hint = { ...header, type: "preVoteResponse", granted: false, others } as const;
    expect(n1.receive(hint)).toEqual(["send n1->n4 preVoteRequest t1 last 0/0"]);
    expect(n1.receive(hint)).toEqual([]);
    n1.receive("n4->n1 preVoteResponse t1 granted");
    n1.receive("n3->n1 preVoteResponse t0 refused");
    expect(n1.raft.role).toBe("preCandidate");
    const left = { members: others.slice(1), nextId: 5 };
    n1.receive({ ...header, from: "n4", type: "preVoteResponse", granted: false, left });
    expect(n1.raft.isRemoved).toBe(true);
  });

  test("[E3] adopts the newer term of a rejection", () => {
    const n1 = preCandidate({ term: 1 });
    expect(n1.receive("n2->n1 preVoteResponse t3 refused")).toEqual([
      "persist #1 term 3 vote none",
    ]);
    expect(n1.raft).toMatchObject({ role: "follower", term: 3 });
  });

  test.each(["n2->n1 preVoteResponse t1 granted", "n2->n1 preVoteResponse t3 granted"])(
    "[E6] ignores a grant for another term: %s",
    (grant) => {
      const n1 = preCandidate({ term: 1 });
      expect(n1.receive(grant)).toEqual([]);
      expect(n1.raft).toMatchObject({ role: "preCandidate", term: 1 });
    },
  );

  test("[E3] a granted pre-vote changes no term", () => {
    const n1 = new LoneReplica("n1", { term: 1 });
    expect(n1.receive("n2->n1 preVoteResponse t9 granted")).toEqual([]);
    expect(n1.raft).toMatchObject({ role: "follower", term: 1 });
  });

  test("[E6] ignores votes", () => {
    const n1 = preCandidate({ term: 1 });
    expect(n1.receive("n2->n1 requestVoteResponse t1 granted")).toEqual([]);
    expect(n1.raft.role).toBe("preCandidate");
  });

  test("[E9] may still grant its vote in the current term", () => {
    const n1 = preCandidate({ term: 1 });
    expect(n1.receive("n2->n1 requestVoteRequest t1 last 0/0")).toEqual([
      "persist #1 term 1 vote n2",
      "then send n1->n2 requestVoteResponse t1 granted",
    ]);
  });

  test("[E17] repeats its requests on the input campaign", () => {
    const n1 = preCandidate({ term: 1 });
    expect(n1.campaign()).toHaveLength(2);
    const standing = candidate({ term: 1 });
    standing.campaign();
    expect(standing.raft).toMatchObject({ role: "preCandidate", term: 2, vote: "n1" });
  });
});

describe("a candidate", () => {
  test("[E11] [D2] votes for itself in the next term, and sends requests once that is durable", () => {
    const n1 = preCandidate({ term: 4, log: [1, 3] });
    n1.fastDisk = false;
    expect(n1.receive("n3->n1 preVoteResponse t5 granted")).toEqual([
      "persist #1 term 5 vote n1",
      "then send n1->n2 requestVoteRequest t5 last 3/2",
      "then send n1->n3 requestVoteRequest t5 last 3/2",
    ]);
    expect(n1.sent.filter(({ type }) => type === "requestVoteRequest")).toEqual([]);
    n1.sync();
    expect(n1.sent.filter(({ type }) => type === "requestVoteRequest")).toHaveLength(2);
  });

  test("[D3] counts its own vote only once it is durable", () => {
    const n1 = preCandidate();
    n1.fastDisk = false;
    n1.receive("n2->n1 preVoteResponse t1 granted");
    // Its requests are not sent yet. Even with a vote of another replica, its own would be missing.
    n1.receive("n2->n1 requestVoteResponse t1 granted");
    expect(n1.raft.role).toBe("candidate");
    n1.sync();
    expect(n1.raft.role).toBe("leader");
  });

  test("[D3] an earlier write does not make its vote durable", () => {
    const n1 = new LoneReplica("n1", { term: 1 });
    n1.fastDisk = false;
    n1.receive("n2->n1 appendEntriesRequest t1 prev 0/0 entries 1/1 commit 0");
    n1.campaign();
    n1.receive("n2->n1 preVoteResponse t2 granted");
    n1.receive("n2->n1 requestVoteResponse t2 granted");
    n1.sync(1);
    expect(n1.raft.role).toBe("candidate");
    n1.sync(2);
    expect(n1.raft.role).toBe("leader");
  });

  test("[D3] a vote of an earlier election does not count in the next one", () => {
    const n1 = preCandidate();
    n1.fastDisk = false;
    n1.receive("n2->n1 preVoteResponse t1 granted");
    n1.campaign();
    n1.receive("n2->n1 preVoteResponse t2 granted");
    n1.receive("n2->n1 requestVoteResponse t2 granted");
    n1.sync(1);
    expect(n1.raft).toMatchObject({ role: "candidate", term: 2 });
    n1.sync(2);
    expect(n1.raft.role).toBe("leader");
  });

  test("[E12] counts only the first response of each voter", () => {
    const n1 = candidate({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    n1.receive("n2->n1 requestVoteResponse t1 granted");
    n1.receive("n2->n1 requestVoteResponse t1 granted");
    n1.receive("n3->n1 requestVoteResponse t1 refused");
    n1.receive("n3->n1 requestVoteResponse t1 granted");
    expect(n1.raft.role).toBe("candidate");
    n1.receive("n4->n1 requestVoteResponse t1 granted");
    expect(n1.raft.role).toBe("leader");
  });

  test("[E16] [E4] ignores votes of unknown replicas and of old terms", () => {
    const n1 = candidate({ term: 4 });
    expect(n1.receive("n9->n1 requestVoteResponse t5 granted")).toEqual([]);
    expect(n1.receive("n2->n1 requestVoteResponse t4 granted")).toEqual([]);
    expect(n1.receive("n2->n3 requestVoteResponse t5 granted")).toEqual([]);
    expect(n1.receive("n1->n1 requestVoteResponse t5 granted")).toEqual([]);
    expect(n1.raft.role).toBe("candidate");
  });

  test("[E13] follows a leader of its term", () => {
    const n1 = candidate();
    expect(n1.receive("n3->n1 appendEntriesRequest t1 prev 0/0 entries 1/1 commit 0")).toEqual([
      "persist #2 append 1/1",
      "then send n1->n3 appendEntriesResponse t1 match 1",
    ]);
    expect(n1.raft).toMatchObject({ role: "follower", term: 1, vote: "n1", leader: "n3" });
  });

  test("[E9] grants no other vote, but may grant a pre-vote for the next term", () => {
    const n1 = candidate();
    expect(n1.receive("n3->n1 requestVoteRequest t1 last 9/9")).toEqual([
      "then send n1->n3 requestVoteResponse t1 refused",
    ]);
    expect(n1.receive("n3->n1 preVoteRequest t2 last 9/9")).toEqual([
      "then send n1->n3 preVoteResponse t2 granted",
    ]);
  });

  test("[P2] fails requests without naming a leader", () => {
    const n1 = candidate();
    expect(n1.propose([1])).toEqual(["failed #1 not_leader"]);
    expect(n1.read(2)).toEqual(["failed #2 not_leader"]);
  });

  test("[E16] ignores that other replicas are unreachable", () => {
    expect(candidate().unreachable("n2")).toEqual([]);
    expect(preCandidate().unreachable("n2")).toEqual([]);
  });
});

/** A voter of term 3 whose log ends at 2/5. */
const voter = { term: asTerm(3), vote: null, leader: null, last: entryId("2/5") };

const answer = (state: Partial<typeof voter> | object, request: string): boolean =>
  grantsVote({ ...voter, ...state }, message(request) as RequestVoteRequest | PreVoteRequest);

describe("a vote in the voter's own term", () => {
  test.each([
    ["free", {}, true],
    ["given to the sender", { vote: "n2" }, true],
    ["given to another replica", { vote: "n3" }, false],
    ["given to itself", { vote: "n1" }, false],
    ["free, but the leader is known", { leader: "n3" }, false],
    ["free, but the sender is the leader", { leader: "n2" }, false],
    ["given to the sender, which is the leader", { vote: "n2", leader: "n2" }, true],
  ])("[E9] that is %s", (_, state, granted) => {
    expect(answer(state, "n2->n1 requestVoteRequest t3 last 2/5")).toBe(granted);
  });
});

describe("a pre-vote", () => {
  test.each([
    ["for a future term, with a free vote", {}, 4, true],
    ["for a future term, with the vote given to another replica", { vote: "n3" }, 4, true],
    ["for a future term, with a known leader", { leader: "n3", vote: "n3" }, 4, true],
    ["for a much later term", { vote: "n3" }, 9, true],
    ["for the current term, with a free vote", {}, 3, true],
    ["for the current term, with the vote given to another replica", { vote: "n3" }, 3, false],
    ["for the current term, with a known leader", { leader: "n3" }, 3, false],
    ["for the current term, from the replica that has the vote", { vote: "n2" }, 3, true],
  ])("[E7] %s", (_, state, term, granted) => {
    expect(answer(state, `n2->n1 preVoteRequest t${term} last 2/5`)).toBe(granted);
  });
});

describe("a log", () => {
  test.each([
    ["the same", "2/5", true],
    ["longer", "2/6", true],
    ["of a newer term, but shorter", "3/1", true],
    ["shorter", "2/4", false],
    ["of an older term, but longer", "1/9", false],
    ["empty", "0/0", false],
  ])("[E10] that is %s", (_, last, granted) => {
    expect(answer({}, `n2->n1 requestVoteRequest t3 last ${last}`)).toBe(granted);
    expect(answer({}, `n2->n1 preVoteRequest t4 last ${last}`)).toBe(granted);
  });
});
