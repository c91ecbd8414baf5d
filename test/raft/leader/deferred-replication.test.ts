/** Followers that a majority does not need get several entries in one message. */
import { describe, expect, test } from "vitest";
import type { LoneReplica } from "../../support/raft/lone-replica.ts";
import type { Start } from "../../support/raft/replica-start.ts";
import { acceptAll, sentTo, settledLeader } from "../../support/raft/roles.ts";

/** A leader whose follower n2 has responded first. */
const leading = (start: Start = {}): LoneReplica =>
  settledLeader({ maxDeferredEntries: 4, maxDeferredBytes: 100, ...start });

/** Writes an entry, which n2 accepts. Returns the messages to n3. */
function write(n1: LoneReplica, size = 1): string[] {
  const lines = n1.propose([n1.raft.log.last.index], size);
  return sentTo("n3", [...lines, ...acceptAll(n1, n1.raft.log.last.index, ["n2"])]);
}

const toSlower = (rest: string): string[] => [
  `send n1->n3 appendEntriesRequest t1 prev 1/1 ${rest}`,
];

describe("[L15] the slower follower gets entries", () => {
  test("when enough of them are waiting, and each is committed before", () => {
    const n1 = leading();
    expect([write(n1), write(n1), write(n1)]).toEqual([[], [], []]);
    expect(n1.raft.log.commitIndex).toBe(4);
    expect(write(n1)).toEqual(toSlower("entries 1/2..1/5 commit 4"));
  });

  test("when enough bytes are waiting", () => {
    const n1 = leading();
    expect([write(n1, 60), write(n1, 60)]).toEqual([[], toSlower("entries 1/2..1/3 commit 2")]);
    expect(write(leading(), 101)).toEqual(toSlower("entries 1/2 commit 1"));
  });

  test.each<[string, (n1: LoneReplica) => string[], string]>([
    ["in place of its heartbeat", (n1) => n1.wait(10), "entries 1/2 commit 2"],
    ["in place of a read round", (n1) => n1.read(9), "entries 1/2 commit 2 round 1"],
    ["when a client waits there", (n1) => n1.propose([9], 1, ["n3"]), "entries 1/2..1/3 commit 2"],
    ["when a call to the faster one fails", (n1) => n1.unreachable("n2"), "entries 1/2 commit 2"],
    ["when it is to lead", (n1) => n1.transfer("n3"), "entries 1/2 commit 2"],
    ["when the members change", (n1) => n1.change(9, "add"), "entries 1/2..1/3 commit 2"],
  ])("%s", (_, event, expected) => {
    const n1 = leading();
    write(n1);
    expect(sentTo("n3", event(n1))[0]).toBe(toSlower(expected)[0]);
  });

  test("at once after the faster one has hung for a heartbeat", () => {
    const n1 = leading();
    n1.propose([7]);
    n1.wait(10);
    expect(acceptAll(n1, 2, ["n3"])).toContain("done #7 at 2");
    const lines = n1.propose([8]);
    expect([sentTo("n2", lines).length, sentTo("n3", lines).length]).toEqual([0, 1]);
  });
});

test("[L15] With five voters, two followers get each entry at once", () => {
  const n1 = leading({ voters: ["n1", "n2", "n3", "n4", "n5"] });
  const receivers = n1.propose([7]).flatMap((line) => /^send n1->(\w+)/.exec(line)?.[1] ?? []);
  expect(receivers).toEqual(["n2", "n3"]);
});
