/** Writes that leave a group asleep, and leaders that continue their term after a restart. */
import { describe, expect, test } from "vitest";
import { asIndex } from "../../../src/raft/types.ts";
import type { LoneReplica } from "../../support/raft/lone-replica.ts";
import { message as parse } from "../../support/raft/notation.ts";
import type { Start } from "../../support/raft/replica-start.ts";
import { acceptAll, follower, othersOf, settledLeader } from "../../support/raft/roles.ts";

const quiesceAfterMs = 50;

const accepts = (n1: LoneReplica, from: string, index: number): string[] =>
  n1.receive(`${from}->n1 appendEntriesResponse t1 match ${index} round 1 asleep`);

/** A quiescent leader of term 1, with round 1 and one entry. */
const resting = (start: Start = {}): LoneReplica =>
  rest(settledLeader({ quiesceAfterMs, ...start }));

function rest(n1: LoneReplica): LoneReplica {
  const { index } = n1.raft.log.last;
  for (let ms = 0; ms < quiesceAfterMs; ms += 10) {
    n1.wait(10);
    acceptAll(n1, index);
  }
  for (const from of othersOf(n1)) accepts(n1, from, index);
  expect(n1.raft.isQuiescent).toBe(true);
  return n1;
}

function restart(n1: LoneReplica): LoneReplica {
  n1.crash();
  n1.boot();
  return n1;
}

function write(n1: LoneReplica): void {
  n1.propose([n1.raft.log.last.index]);
  for (const from of othersOf(n1)) accepts(n1, from, n1.raft.log.last.index);
}

const quietEntry = (to: string): string =>
  `then send n1->${to} appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1 early 2 round 1 sleep`;

describe("a quiescent leader", () => {
  test("[Q10] [Q12] stores a proposal, sends it without timers, and stores a quiescence record again when all have it", () => {
    const n1 = resting();
    expect(n1.propose([7])).toEqual([
      "persist #4 append 1/2, end quiescence",
      quietEntry("n2"),
      quietEntry("n3"),
    ]);
    expect(n1.raft).toMatchObject({ nextDeadlineMs: null, visibleIndex: 2 });
    expect(accepts(n1, "n2", 2)).toEqual(["apply 1/2", "done #7 at 2"]);
    expect(accepts(n1, "n3", 2)).toEqual(["persist #5 quiescent at 1/2"]);
    expect(n1.raft.nextDeadlineMs).toBeNull();
  });

  test("[Q10] wakes for the ninth write within quiesceAfterMs, but not for any number of rarer ones", () => {
    const n1 = resting();
    for (let i = 0; i < 30; i++) {
      n1.wait(quiesceAfterMs / 8);
      write(n1);
    }
    n1.wait(quiesceAfterMs);
    for (let i = 0; i < 8; i++) write(n1);
    expect(n1.raft.isQuiescent).toBe(true);
    n1.propose([99]);
    expect(n1.raft.isQuiescent).toBe(false);
  });

  test("[Q10] wakes if one follower is no majority with it, and for an entry that it must commit first", () => {
    const large = resting({ voters: ["n1", "n2", "n3", "n4", "n5"] });
    expect(large.propose([7]).join()).not.toMatch(/sleep|early/);
    const n1 = resting();
    const proposals = [{ id: 7, data: new Uint8Array(1) }];
    expect(n1.step({ type: "propose", proposals, leaderCommitsFirst: true }).join()).not.toMatch(
      /sleep|early/,
    );
    expect([large.raft.isQuiescent, n1.raft.isQuiescent]).toEqual([false, false]);
  });

  test.each<[string, (n1: LoneReplica) => unknown]>([
    ["the call fails", (n1) => n1.unreachable("n3")],
    [
      "a follower stays active",
      (n1) => n1.receive("n3->n1 appendEntriesResponse t1 match 2 round 1"),
    ],
    [
      "a follower has restarted and woken",
      (n1) => n1.receive("n3->n1 appendEntriesResponse t1 match 1"),
    ],
    [
      "a follower rejects the entry",
      (n1) => n1.receive("n3->n1 appendEntriesResponse t1 conflict at 1 hint 0/0 round 1 asleep"),
    ],
  ])("[Q12] wakes after a quiescent write if %s", (_, fail) => {
    const n1 = resting();
    n1.propose([7]);
    fail(n1);
    expect(n1.raft.nextDeadlineMs).not.toBeNull();
  });

  test("[D8] sends nothing before the end of its quiescence record is durable", () => {
    const n1 = resting();
    n1.fastDisk = false;
    const sent = n1.sent.length;
    n1.checkLeader();
    n1.propose([7]);
    n1.read(8);
    n1.wait(10);
    expect(n1.sent).toHaveLength(sent);
    n1.sync();
    expect(n1.sent.length).toBeGreaterThan(sent);
    expect(n1.wait(10)[0]).toMatch(/^send /);
  });
});

describe("a restarted replica", () => {
  test("[E1] [D9] continues the term in which it rested, with its whole log committed", () => {
    const n1 = resting();
    write(n1);
    expect(restart(n1).raft).toMatchObject({ role: "leader", term: 1, isQuiescent: true });
    expect(n1.raft.log.commitIndex).toBe(2);
    expect(n1.propose([7])).toContain(
      "then send n1->n2 appendEntriesRequest t1 prev 1/2 entries 1/3 commit 2 early 3 round 1 sleep",
    );
  });

  test("[M7] transfers its leadership for its own removal as soon as it knows the logs of its followers", () => {
    const n1 = restart(resting());
    const remove = () => n1.step({ type: "change", id: 1, change: { type: "remove", id: "n1" } });
    remove();
    expect(n1.raft.transferee).toBeNull();
    acceptAll(n1, 1);
    remove();
    expect(n1.raft.transferee).toBe("n2");
  });

  test("[D9] [R3] does not let a response to the earlier instance confirm a read", () => {
    const n1 = restart(resting());
    n1.read(7);
    expect(accepts(n1, "n2", 1).join()).not.toContain("read #7");
    expect(n1.receive("n2->n1 appendEntriesResponse t1 match 1 round 3")).toEqual(["read #7 at 1"]);
  });

  test("[D9] continues the numbers of its snapshot transfers, since a follower ignores an earlier number", () => {
    const n1 = settledLeader({ quiesceAfterMs });
    function leaveBehind(): void {
      n1.propose([n1.raft.log.last.index]);
      const { index } = n1.raft.log.last;
      acceptAll(n1, index, ["n2"]);
      n1.compact(index, index);
      n1.unreachable("n3");
      n1.propose([index]);
    }
    leaveBehind();
    n1.receive("n3->n1 installSnapshotResponse t1 shipment 1 chunk 0 match 2");
    acceptAll(n1, 3);
    restart(rest(n1));
    acceptAll(n1, 3);
    leaveBehind();
    expect(n1.sent.filter(({ type }) => type === "installSnapshotRequest")).toMatchObject([
      { term: 1, shipment: 1 },
      { term: 1, shipment: 2 },
    ]);
  });

  test("[D9] has an earlier instance that ignores the acceptance of entries beyond its log", () => {
    const n1 = resting();
    expect(n1.receive("n2->n1 appendEntriesResponse t1 match 2 round 1")).toEqual([]);
    expect(n1.raft.followers.get("n2")?.matchIndex).toBe(1);
  });

  test("[D9] continues if the entry that would have ended its quiescence record was lost, since that was never sent", () => {
    const n1 = resting();
    n1.fastDisk = false;
    const sent = n1.sent.length;
    n1.propose([7]);
    expect(restart(n1).raft.role).toBe("leader");
    expect(n1.sent).toHaveLength(sent);
  });

  test.each<[string, (n1: LoneReplica) => unknown]>([
    ["has woken", (n1) => n1.checkLeader()],
    ["has a write in flight", (n1) => n1.propose([7])],
    [
      "has heard of a newer term",
      (n1) => n1.receive("n2->n1 appendEntriesRequest t2 prev 1/1 commit 1"),
    ],
    ["has stepped down", (n1) => [n1.isDown("n2"), n1.isDown("n3")]],
  ])("[D9] [E2] is a follower if it %s since its quiescence record", (_, change) => {
    const n1 = resting();
    change(n1);
    expect(restart(n1).raft.role).toBe("follower");
  });

  test("[R23] applies what is committed without a timer", () => {
    const n1 = follower({ log: [1] });
    n1.crash();
    n1.boot();
    n1.clock.nowMs += 10_000;
    n1.raft.log.commitTo(asIndex(1));
    expect(n1.step({ type: "replay" })).toEqual(["apply 1/1"]);
    expect(n1.raft).toMatchObject({ role: "follower", isInactive: true });
  });
});

describe("a follower", () => {
  const storedCommit = (more: object): readonly [number | undefined, boolean] => {
    const n1 = follower({ log: [1] });
    const entry = parse("n2->n1 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1");
    const { persist } = n1.raft.step({ type: "receive", message: { ...entry, ...more }, nowMs: 0 });
    return [persist?.commitIndex, n1.raft.isQuiescent];
  };

  test("[Q11] stores the entry of a quiescent write as committed, and has no timer", () => {
    expect(storedCommit({ commitWithReceiver: 2, sleep: true })).toEqual([2, true]);
  });

  test("[Q11] does neither for an entry without the announcement or without the flag", () => {
    expect(storedCommit({ sleep: true })).toEqual([1, false]);
    expect(storedCommit({ commitWithReceiver: 2 })).toEqual([1, false]);
  });
});
