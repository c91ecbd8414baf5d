import { describe, expect, test } from "vitest";
import { LoneReplica } from "../support/raft/lone-replica.ts";
import { acceptAll, follower, progressOf, sentTo, settledLeader } from "../support/raft/roles.ts";

/** Before a measurement, a message of this size is overdue after 300 ms. */
const large = 300_000;
const timers = { heartbeatMs: 50, electionMinMs: 900, electionMaxMs: 1000 };

const withEntries = (lines: readonly string[]): string[] =>
  sentTo("n2", lines).filter((line) => line.includes("entries"));

/** n2 rejects a message after the leader's last entry, since its log ends at `last`. Returns the entries that it gets for that. */
function reject(n1: LoneReplica, last: number, at: number = n1.raft.log.last.index): string[] {
  return withEntries(
    n1.receive(`n2->n1 appendEntriesResponse t1 conflict at ${at} hint 1/${last}`),
  );
}

/** n2 rejects each heartbeat at once. Returns the time until it gets entries again. */
function untilResentMs(n1: LoneReplica, last: number): number {
  const startMs = n1.clock.nowMs;
  do n1.wait(n1.raft.nextDeadlineMs! - n1.clock.nowMs);
  while (reject(n1, last).length === 0);
  return n1.clock.nowMs - startMs;
}

describe("a follower with a request that has overtaken a large one", () => {
  const early = "n2->n1 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 0";
  const overtaken = "n2->n1 appendEntriesRequest t1 prev 0/0 entries 1/1 commit 0";

  test("[L16] rejects it, and accepts it once, after the other one", () => {
    const n1 = follower();
    expect(n1.receive(`${early} mayOvertake`)).toEqual([
      "then send n1->n2 appendEntriesResponse t1 conflict at 1 hint 0/0",
    ]);
    expect(n1.receive("n2->n1 appendEntriesRequest t1 prev 1/2 commit 0")).toHaveLength(1);
    expect(n1.receive(overtaken)).toEqual([
      "persist #1 append 1/1..1/2",
      "then send n1->n2 appendEntriesResponse t1 match 1",
      "then send n1->n2 appendEntriesResponse t1 match 2",
    ]);
    expect(n1.receive(overtaken)).toHaveLength(1);
  });

  test("[L16] does not keep it without the leader's flag", () => {
    const n1 = follower();
    n1.receive(early);
    n1.receive(overtaken);
    expect(n1.raft.log.last.index).toBe(1);
  });

  test("[L16] forgets it in a newer term", () => {
    const n1 = follower();
    n1.receive(`${early} mayOvertake`);
    n1.receive("n3->n1 appendEntriesRequest t2 prev 0/0 entries 1/1 commit 0");
    expect(n1.raft).toMatchObject({ leader: "n3", log: { last: { index: 1 } } });
  });
});

describe("a leader with a large message in flight", () => {
  test("[L16] marks the entries that follow it, and no others", () => {
    const n1 = settledLeader(timers);
    const isMarked = (id: number, bytes: number): boolean =>
      withEntries(n1.propose([id], bytes))[0]!.endsWith("mayOvertake");
    expect([isMarked(1, 1), isMarked(2, large)]).toEqual([false, false]);
    acceptAll(n1, 2);
    expect(isMarked(3, 1)).toBe(true);
  });

  test("[L17] ignores the rejection of later entries", () => {
    const n1 = settledLeader(timers);
    n1.propose([1], large);
    n1.propose([2]);
    expect(reject(n1, 1, 2)).toEqual([]);
    expect(progressOf(n1, "n2")).toBe("replicate 1 4 2");
  });

  test("[L17] sends it again at once if the follower lacks a small message before it", () => {
    const n1 = settledLeader(timers);
    n1.propose([1]);
    n1.propose([2], large);
    expect(reject(n1, 1)).toHaveLength(1);
  });

  test("[L17] waits if the follower has that small message, although its response is late", () => {
    const n1 = settledLeader(timers);
    n1.propose([1]);
    n1.propose([2], large);
    expect(reject(n1, 2)).toEqual([]);
  });

  test.each([
    ["at 1 MB/s", [large + 10_000], 310],
    ["together with the next one", [large, large], 600],
    ["but not after the election timeout", [1_000_000, 1_000_000], 1000],
  ])("[L17] sends it again when it is overdue %s", (_, sizes, ms) => {
    const n1 = settledLeader(timers);
    for (const [id, bytes] of sizes.entries()) n1.propose([id], bytes);
    expect(untilResentMs(n1, 1)).toBe(ms);
  });

  /** Returns a leader whose messages of one size have taken these times. */
  function measured(bytes: number, timesMs: readonly number[]): LoneReplica {
    const n1 = settledLeader(timers);
    for (const [id, ms] of timesMs.entries()) {
      n1.propose([id], bytes);
      n1.wait(ms);
      acceptAll(n1, id + 2);
    }
    return n1;
  }

  test.each([
    [large, [80], 160],
    [large, [400, 400], 800],
    [large, [400], 300],
    [large, [80, 400], 300],
    [100_000, [20], 300],
  ])("[L17] after %i bytes have taken %j ms, allows it %i ms", (bytes, timesMs, ms) => {
    const n1 = measured(bytes, timesMs);
    n1.propose([9], large);
    expect(untilResentMs(n1, timesMs.length + 1)).toBe(ms);
  });

  test("[L17] does not multiply the delay of one message by the size of the next", () => {
    const n1 = measured(large, [350, 350]);
    n1.propose([9], 2 * large);
    expect(untilResentMs(n1, 3)).toBe(700);
  });

  test.each([
    ["waits on an unknown link to a needed follower", [], true, 0],
    ["waits on a slow link to a needed follower", [51], true, 0],
    ["follows at once on a fast link", [50], true, 1],
    ["follows at once if the other follower suffices", [], false, 1],
  ])("[L20] the next message %s", (_, timesMs, isNeeded, atOnce) => {
    const n1 = measured(large, timesMs);
    if (isNeeded) n1.unreachable("n3");
    n1.propose([8], large);
    expect(withEntries(n1.propose([9], large))).toHaveLength(atOnce);
    expect(withEntries(acceptAll(n1, timesMs.length + 2, ["n2"]))).toHaveLength(1 - atOnce);
  });

  test("[L17] allows it a heartbeat interval on the fastest link", () => {
    const n1 = settledLeader(timers);
    n1.propose([1], large);
    acceptAll(n1, 2);
    n1.propose([2], large);
    n1.wait(timers.heartbeatMs - 1);
    expect(reject(n1, 2)).toEqual([]);
  });

  test("[L17] allows twice the time after an overdue message, however soon its copy is accepted", () => {
    const n1 = settledLeader(timers);
    n1.propose([1], large);
    untilResentMs(n1, 1);
    acceptAll(n1, 1, ["n2"]);
    acceptAll(n1, 2);
    n1.propose([2], large);
    expect(untilResentMs(n1, 2)).toBe(600);
  });
});

test.each([true, false])(
  "[L8] A proposal repeats the probe to a voter whose log is unknown only in a takeover (%s)",
  (isTakeover) => {
    const n1 = new LoneReplica("n1", { ...timers, term: 1, log: [1] });
    n1.step({ type: "campaign", ...(isTakeover && { isTakeover }) });
    n1.receive("n2->n1 preVoteResponse t2 granted");
    n1.receive("n2->n1 requestVoteResponse t2 granted");
    expect(withEntries(n1.propose([1]))).toHaveLength(Number(isTakeover));
  },
);

describe("a large probe", () => {
  function withLargeProbe(): LoneReplica {
    const n1 = settledLeader(timers);
    n1.unreachable("n2");
    expect(withEntries(n1.propose([1], large))).toHaveLength(1);
    return n1;
  }

  test("[L17] stays in flight when a heartbeat overtakes it", () => {
    const n1 = withLargeProbe();
    expect(withEntries(acceptAll(n1, 1, ["n2"]))).toEqual([]);
    expect(progressOf(n1, "n2")).toBe("replicate 1 3 1");
    expect(untilResentMs(n1, 1)).toBe(300);
  });

  test("[L17] is sent again if it is overdue by then", () => {
    const n1 = withLargeProbe();
    n1.wait(300);
    expect(withEntries(acceptAll(n1, 1, ["n2"]))).toHaveLength(1);
  });

  test("[L17] is not in flight after a failed call", () => {
    const n1 = withLargeProbe();
    n1.unreachable("n2");
    expect(withEntries(acceptAll(n1, 1, ["n2"]))).toHaveLength(1);
  });

  test("[L17] is not in flight after its acceptance", () => {
    const n1 = withLargeProbe();
    acceptAll(n1, 2, ["n2"]);
    expect(progressOf(n1, "n2")).toBe("replicate 2 3 0");
  });

  test("[L17] is not in flight after its rejection", () => {
    const n1 = new LoneReplica("n1", { ...timers, term: 1, log: [1, 1], maxMessageBytes: large });
    n1.step({ type: "campaign", isTakeover: true });
    n1.receive("n2->n1 preVoteResponse t2 granted");
    n1.receive("n2->n1 requestVoteResponse t2 granted");
    expect(withEntries(n1.propose([1], large))[0]).toContain("entries 2/3..2/4");
    const rejection = "n2->n1 appendEntriesResponse t2 conflict at 2 hint 1/1";
    expect(withEntries(n1.receive(rejection))[0]).toContain("entries 1/2..2/3");
    expect(withEntries(acceptAll(n1, 3, ["n2"]))[0]).toContain("entries 2/4");
  });

  test("[L8] is not repeated for the next proposal of a new group", () => {
    const n1 = new LoneReplica("n1", timers);
    n1.step({ type: "campaign", isBootstrap: true });
    n1.receive("n2->n1 preVoteResponse t1 granted");
    n1.receive("n2->n1 requestVoteResponse t1 granted");
    expect(withEntries(n1.propose([1], large))).toHaveLength(1);
    expect(withEntries(n1.propose([2]))).toEqual([]);
  });
});
