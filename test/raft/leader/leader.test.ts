import { describe, expect, test } from "vitest";
import { acceptAll, leader, progressOf, settledLeader } from "../../support/raft/roles.ts";

describe("a new leader", () => {
  test("[C3] [E2] begins its term with an empty entry, and with unknown match indexes", () => {
    const n1 = leader({ term: 2, log: [1, 2] });
    const [noop] = n1.storage.written.log.slice(n1.raft.log.last.index, n1.raft.log.last.index, 0);
    expect(noop).toMatchObject({ type: "noop", term: 3, index: 3 });
    expect(noop!.data.byteLength).toBe(0);
    expect(progressOf(n1, "n2")).toBe("probe 0 3 0");
    expect(n1.raft.log.commitIndex).toBe(0);
  });

  test("[C3] ignores acceptances of an earlier term", () => {
    const n1 = settledLeader();
    n1.receive("n2->n1 appendEntriesRequest t2 prev 1/1 commit 1");
    n1.campaign();
    n1.receive("n2->n1 preVoteResponse t3 granted");
    n1.receive("n2->n1 requestVoteResponse t3 granted");
    expect(n1.raft.role).toBe("leader");
    expect(n1.receive("n3->n1 appendEntriesResponse t1 match 2")).toEqual([]);
    expect(progressOf(n1, "n3")).toBe("probe 0 2 0");
  });
});

test("[E23] a leader whose calls show that a majority has ended steps down, and soon campaigns", () => {
  const n1 = settledLeader();
  n1.propose([7]);
  expect(n1.isDown("n2")).toEqual([]);
  n1.receive("n2->n1 appendEntriesResponse t1 match 1");
  expect(n1.isDown("n3"), "n2 has responded since").toEqual([]);
  expect(n1.unreachable("n2"), "n2 may only be slow").toEqual([]);
  expect(n1.isDown("n2")).toEqual(["failed #7 unknown"]);
  expect(n1.raft).toMatchObject({ role: "follower", term: 1, leader: null });
  expect(n1.wait(n1.raft.config.heartbeatMs / 2)).toEqual([
    "send n1->n2 preVoteRequest t2 last 1/2",
    "send n1->n3 preVoteRequest t2 last 1/2",
  ]);
});

test("[E23] a leader that steps down again so soon waits for a whole election timeout", () => {
  const n1 = settledLeader();
  const stepDown = () => ["n2", "n3"].forEach((node) => n1.isDown(node));
  stepDown();
  n1.wait(n1.raft.config.heartbeatMs / 2);
  n1.receive("n2->n1 preVoteResponse t2 granted");
  n1.receive("n2->n1 requestVoteResponse t2 granted");
  expect(n1.raft.role).toBe("leader");
  stepDown();
  expect(n1.raft.role).toBe("follower");
  expect(n1.wait(n1.raft.config.electionMinMs - 1)).toEqual([]);
});

describe("[E25] a leader that learns of a newer term", () => {
  test("from a response soon campaigns, because that term may have no leader", () => {
    const n1 = settledLeader();
    n1.receive("n2->n1 appendEntriesResponse t2 stale");
    expect(n1.raft).toMatchObject({ role: "follower", term: 2, leader: null });
    expect(n1.wait(n1.raft.config.heartbeatMs / 2)).toEqual([
      "send n1->n2 preVoteRequest t3 last 1/1",
      "send n1->n3 preVoteRequest t3 last 1/1",
    ]);
  });

  test("does not campaign once it hears the leader of that term", () => {
    const n1 = settledLeader();
    n1.receive("n2->n1 appendEntriesResponse t2 stale");
    n1.receive("n3->n1 appendEntriesRequest t2 prev 1/1 commit 1");
    expect(n1.wait(n1.raft.config.heartbeatMs / 2)).toEqual([]);
  });
});

describe("the quorum check", () => {
  test("[E14] counts every response of a follower, including rejections", () => {
    const n1 = settledLeader();
    n1.wait(100);
    n1.receive("n3->n1 appendEntriesResponse t1 conflict at 9 hint 0/0");
    n1.wait(100);
    expect(n1.raft.role).toBe("leader");
  });

  test.each([
    [3, 0, "follower"],
    [3, 1, "leader"],
    [5, 1, "follower"],
    [5, 2, "leader"],
    [1, 0, "leader"],
  ])("[E14] with %i replicas and responses from %i it results in %s", (size, answers, role) => {
    const voters = Array.from({ length: size }, (_, i) => `n${i + 1}`);
    const n1 = settledLeader({ voters });
    n1.wait(100);
    acceptAll(n1, 1, voters.slice(1, 1 + answers));
    n1.wait(100);
    expect(n1.raft).toMatchObject({ role, term: 1 });
  });

  test("[E14] [P6] takes place with any input once it is due, and only once if it is late", () => {
    const n1 = settledLeader();
    n1.wait(100);
    n1.clock.nowMs = 900;
    expect(n1.read(1)).toContain("failed #1 not_leader");
    expect(n1.raft.role).toBe("follower");
  });

  test("[E14] counts a response that arrives at the same time", () => {
    const n1 = settledLeader();
    n1.wait(100);
    n1.clock.nowMs = 200;
    acceptAll(n1, 1, ["n2"]);
    expect(n1.raft.role).toBe("leader");
  });
});

describe("the leader's own log", () => {
  test("[D4] counts only once it is durable", () => {
    const n1 = settledLeader();
    n1.fastDisk = false;
    n1.propose([1]);
    n1.propose([2]);
    expect(n1.sync(3)).toEqual([]);
    // The followers have no entries yet, and its own copy alone commits nothing.
    expect(n1.raft.log.commitIndex).toBe(1);
    expect(acceptAll(n1, 3, ["n2"])).toEqual(["apply 1/2", "done #1 at 2"]);
    expect(n1.sync(4)).toEqual(["apply 1/3", "done #2 at 3"]);
  });

  test("[D4] is not needed if three other voters of five have the entry", () => {
    const n1 = settledLeader({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    n1.fastDisk = false;
    n1.propose([1]);
    acceptAll(n1, 2, ["n2", "n3"]);
    expect(n1.raft.log.commitIndex).toBe(1);
    acceptAll(n1, 2, ["n4"]);
    expect(n1.raft.log.commitIndex).toBe(2);
    expect(n1.raft.log.durableIndex).toBe(1);
  });
});

describe("proposals", () => {
  test.each([
    [[50, 50], 1, "dropped"],
    [[50, 49], 1, "taken"],
    [[50, 50], 0, "taken"],
    [[100], 1, "dropped"],
    [[99], 1, "taken"],
    [[99], 2, "dropped"],
    [[101], 0, "dropped"],
    [[], 101, "taken"],
  ])("[P3] with %j bytes pending and a limit of 100, one of %i is %s", (waiting, size, fate) => {
    const n1 = settledLeader({ maxUncommittedBytes: 100 });
    for (const [i, bytes] of waiting.entries()) n1.propose([i], bytes);
    const lines = n1.propose([9], size);
    if (fate === "dropped") expect(lines).toEqual(["failed #9 dropped leader n1"]);
    else expect(lines.join()).toContain("persist");
  });

  test("[P3] several at once are accepted or dropped one by one, in order", () => {
    const n1 = settledLeader({ maxUncommittedBytes: 100 });
    n1.propose([1], 90);
    const data = (size: number): Uint8Array => new Uint8Array(size);
    const lines = n1.step({
      type: "propose",
      proposals: [
        { id: 2, data: data(20) },
        { id: 3, data: data(10) },
        { id: 4, data: data(1) },
        { id: 5, data: data(0) },
      ],
    });
    expect(lines.filter((line) => /failed|persist/.test(line))).toEqual([
      "persist #4 append 1/3..1/4",
      "failed #2 dropped leader n1",
      "failed #4 dropped leader n1",
    ]);
    expect(acceptAll(n1, 4, ["n2"])).toEqual([
      "apply 1/2..1/4",
      "done #1 at 2",
      "done #3 at 3",
      "done #5 at 4",
    ]);
  });

  test("[P3] entries of earlier leaders do not count toward the limit", () => {
    const n1 = leader({ term: 1, log: [1, 1, 1], maxUncommittedBytes: 2 });
    expect(n1.propose([1], 2).join()).toContain("persist");
  });

  test("[P4] when the leader steps down, committed ones end as done, others as unknown", () => {
    const n1 = settledLeader();
    n1.fastMachine = false;
    n1.propose([1]);
    acceptAll(n1, 2, ["n2"]);
    n1.propose([2]);
    acceptAll(n1, 3, ["n2"]);
    n1.propose([3]);
    n1.read(4);
    expect(n1.receive("n2->n1 appendEntriesRequest t2 prev 1/3 commit 3")).toEqual([
      "persist #6 term 2 vote none",
      "then send n1->n2 appendEntriesResponse t2 match 3",
      "failed #4 not_leader",
      "failed #3 unknown",
    ]);
    // #2 is committed but not given to the host yet, because the state machine is still applying
    // #1.
    expect(n1.finishApplying()).toEqual(["apply 1/3", "done #2 at 3"]);
  });

  test("[P1] [P4] one that has failed as unknown does not end again when it is committed", () => {
    const n1 = settledLeader();
    n1.propose([1]);
    n1.receive("n2->n1 appendEntriesRequest t2 prev 1/1 commit 1");
    n1.campaign();
    for (const answer of ["preVoteResponse", "requestVoteResponse"]) {
      n1.receive(`n2->n1 ${answer} t3 granted`);
    }
    expect(acceptAll(n1, 3, ["n2"])).toEqual(["apply 1/2..3/3"]);
  });

  test("[P2] fail on other replicas with the leader's id, if known", () => {
    const n1 = settledLeader();
    n1.receive("n2->n1 appendEntriesRequest t2 prev 1/1 commit 1");
    expect(n1.propose([1, 2])).toEqual([
      "failed #1 not_leader leader n2",
      "failed #2 not_leader leader n2",
    ]);
    n1.campaign();
    expect(n1.propose([3])).toEqual(["failed #3 not_leader"]);
    expect(n1.read(4)).toEqual(["failed #4 not_leader"]);
  });
});

test("[P1] [P5] every request ends exactly once over many terms", () => {
  const n1 = leader();
  const ended: number[] = [];
  const keep = (lines: readonly string[]): void => {
    const ids = lines.flatMap((line) => /^(?:done|read|failed) #(\d+)/.exec(line)?.[1] ?? []);
    ended.push(...ids.map(Number));
  };
  let asked = 0;
  for (let round = 0; round < 20; round++) {
    const { term, log } = n1.raft;
    for (let i = 0; i < 3; i++) {
      keep(n1.propose([++asked]));
      keep(n1.read(++asked));
    }
    // Some terms commit all proposals, some a part, some none. Reads are confirmed in some of them.
    const share = [0, 2, 4][round % 3]!;
    keep(acceptAll(n1, log.last.index - 4 + share, ["n2"]));
    if (round % 2 === 0) keep(n1.receive(`n3->n1 appendEntriesResponse t${term} match 0 round 1`));
    const prev = `${log.last.term}/${log.last.index}`;
    keep(n1.receive(`n2->n1 appendEntriesRequest t${term + 1} prev ${prev} commit 0`));
    keep(n1.propose([++asked]));
    keep(n1.campaign());
    keep(n1.read(++asked));
    keep(n1.receive(`n2->n1 preVoteResponse t${term + 2} granted`));
    keep(n1.receive(`n2->n1 requestVoteResponse t${term + 2} granted`));
    expect(n1.raft.role).toBe("leader");
  }
  keep(n1.receive(`n2->n1 appendEntriesRequest t${n1.raft.term + 1} prev 0/0 commit 0`));
  expect(ended.sort((a, b) => a - b)).toEqual(Array.from({ length: asked }, (_, i) => i + 1));
});
