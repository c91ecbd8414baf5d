import { expect, test } from "vitest";
import { pause } from "../../src/base/deadline.ts";
import { LeaderExamination } from "../../src/replica/health/leader-examination.ts";
import { inVirtualTime } from "../edge/virtual-time.ts";

const entry = { from: "1", messages: [{ type: "appendEntriesRequest", term: 1, entries: [{}] }] };
const revocationBy = (from: string) => ({ from, messages: [], probe: { isRevoked: true } });

/** Replica 3, a quiescent follower whose probes of the leader 1 fail after 500 ms. */
function follower() {
  const voters = ["1", "2", "3"].map((id) => ({ id }));
  const raft = {
    leader: "1",
    term: 1,
    role: "follower",
    isInactive: true,
    isPromotable: true,
    config: { id: "3", contactTimeoutMs: 500, electionMaxMs: 4000 },
    log: { last: { index: 3 }, configuration: { voters, outgoing: [], learners: [] } },
  };
  const delivered: unknown[] = [];
  const probe = async (id: string) => (id === "1" ? pause(500).then(() => null) : {});
  const examination = new LeaderExamination({
    disk: {},
    clock: { nowMs: () => Date.now() },
    driver: { raft, receiveResponse: (messages) => delivered.push(...messages) },
    peers: { canProbe: true, mayBeEvicted: () => true, probe },
    areOwnCallsSlow: () => false,
  });
  return { examination, delivered };
}

test("[G10] A voter takes the ignored entry once its own candidate has revoked the takeover", () =>
  inVirtualTime(async () => {
    const { examination, delivered } = follower();
    examination.awaitVote("1", "2");
    for (const request of [entry, revocationBy("4")]) examination.received(request);
    expect([examination.ignores("1"), delivered]).toEqual([true, []]);
    examination.received(revocationBy("2"));
    expect([examination.ignores("1"), delivered]).toEqual([false, entry.messages]);
  }));

test("[G10] A voter keeps waiting for the vote if its own probe fails meanwhile", () =>
  inVirtualTime(async () => {
    const { examination } = follower();
    examination.checkQuiescent();
    await pause(450);
    examination.awaitVote("1", "2");
    await pause(100);
    for (const request of [entry, { from: "2", messages: [] }]) examination.received(request);
    expect(examination.ignores("1")).toBe(true);
  }));
