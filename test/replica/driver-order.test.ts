import { describe, expect, test } from "vitest";
import { toBytes } from "../../src/protocol/codec.ts";
import type { Message } from "../../src/raft/messages.ts";
import type { Entry } from "../../src/raft/types.ts";
import {
  DriverHarness,
  append,
  entryId,
  put,
  promiseState,
} from "../support/replica/driver-harness.ts";

const entry = (term: number, index: number, ...commands: ReturnType<typeof put>[]): Entry => ({
  ...entryId(term, index),
  type: "command",
  data: toBytes(commands),
});

describe("A leader", () => {
  test("sends a new entry first, then writes it, and then waits until it is durable", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    void bench.driver.writes.write([put("a")]);
    expect(bench.takeTrace()).toEqual([
      "send 2: 1->2 appendEntriesRequest t1 prev 1/1 entries 1/2 commit 1",
      "persist #3 append 1/2",
      "wait until durable",
      "arm 50",
    ]);
  });

  test.each([
    [100, 1, 0],
    [100_000, 0, 1],
  ])("[L18] puts an entry of %i bytes into %i responses and %i calls", async (bytes, ...counts) => {
    const bench = new DriverHarness();
    await bench.lead();
    void bench.driver.writes.write([{ ...put("a"), value: new Uint8Array(bytes) }]);
    bench.driver.peerUnreachable("2", bench.sent.splice(0));
    const { term, log } = bench.driver.raft;
    const result = { type: "accepted", matchIndex: log.commitIndex } as const;
    const response = bench.driver.receiveRequest("2", [
      { type: "appendEntriesResponse", from: "2", to: "1", term, round: 0, result },
    ]);
    expect([response.length, bench.sent.filter(({ to }) => to === "2").length]).toEqual(counts);
  });

  test("does not count its own copy before that is durable", async () => {
    const bench = new DriverHarness({ voters: ["1"] });
    bench.storage.hold();
    bench.driver.campaign();
    await bench.settle();
    expect(bench.driver.raft.role, "its own vote is not durable either").toBe("candidate");
    bench.storage.flush();
    await bench.settle();
    expect(bench.driver.raft.role).toBe("leader");
    const answer = bench.driver.writes.write([put("a")]);
    expect(await promiseState(answer)).toBe("open");
    expect(bench.driver.raft.log.commitIndex).toBe(0);
    bench.storage.release();
    expect(await answer).toEqual([{ type: "put", created: true, revision: 1 }]);
  });

  test("of three replicas commits with one follower only once its own copy is durable", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    bench.storage.hold();
    const answer = bench.driver.writes.write([put("a")]);
    bench.accept("2", 2);
    expect(await promiseState(answer)).toBe("open");
    expect(bench.driver.raft.log.commitIndex).toBe(1);
    bench.storage.release();
    expect(await answer).toEqual([{ type: "put", created: true, revision: 1 }]);
  });

  test("commits on the followers' acknowledgements alone, and applies the entry in the event of the second", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    bench.storage.hold();
    const answer = bench.driver.writes.write([put("a")]);
    bench.accept("2", 2);
    expect(await promiseState(answer)).toBe("open");
    bench.takeTrace();
    bench.accept("3", 2);
    expect(bench.takeTrace()).toEqual([
      "put a",
      "save machine at 2 with a",
      expect.stringMatching(/^arm/),
    ]);
    expect(await promiseState(answer)).toEqual([{ type: "put", created: true, revision: 1 }]);
  });

  test("informs followers of a commit with the next heartbeat", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    bench.nowMs += 50;
    bench.driver.checkDeadlines();
    expect(bench.takeTrace()).toEqual([
      "send 2: 1->2 appendEntriesRequest t1 prev 1/1 commit 1",
      "send 3: 1->3 appendEntriesRequest t1 prev 0/0 commit 1",
      "arm 100",
    ]);
  });

  test("covers everything that was written during one wait for durability with the next", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    bench.storage.hold();
    for (const key of ["a", "b", "c"]) {
      void bench.driver.writes.write([put(key)]);
      await bench.settle();
    }
    const waits = () => bench.takeTrace().filter((line) => line === "wait until durable").length;
    expect(waits()).toBe(1);
    bench.storage.flush();
    await bench.settle();
    expect(waits()).toBe(1);
    expect(bench.driver.raft.log.durableIndex).toBe(4);
  });

  test("reports as durable only the batches that were written before the wait began", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    bench.storage.hold();
    void bench.driver.writes.write([put("a")]);
    await bench.settle();
    void bench.driver.writes.write([put("b")]);
    await bench.settle();
    bench.storage.flush(1);
    await bench.settle();
    expect(bench.driver.raft.log.durableIndex).toBe(2);
    bench.storage.flush(1);
    await bench.settle();
    expect(bench.driver.raft.log.durableIndex).toBe(3);
  });
});

describe("A follower", () => {
  test("writes entries, applies committed ones in the same transaction, and responds after both", () => {
    const bench = new DriverHarness();
    const entries = [entry(1, 1, put("a")), entry(1, 2, put("b"))];
    const answer = bench.driver.receiveRequest("2", [append({ entries, leaderCommit: 1 })]);
    expect(bench.takeTrace()).toEqual([
      "persist #1 term 1 vote none, append 1/1..1/2",
      "put a",
      "save machine at 1 with a",
      expect.stringMatching(/^arm \d+$/),
    ]);
    expect(bench.storage.pendingTransactions).toBe(1);
    expect(answer).toEqual([
      expect.objectContaining({ to: "2", result: { type: "accepted", matchIndex: 2 } }),
    ]);
  });

  test("writes its vote before it responds", () => {
    const bench = new DriverHarness();
    const vote = {
      type: "requestVoteRequest",
      isTransfer: false,
      from: "2",
      to: "1",
      last: entryId(0, 0),
    } as const;
    const answer = bench.driver.receiveRequest("2", [{ ...vote, term: entryId(4, 0).term }]);
    expect(bench.takeTrace()[0]).toBe("persist #1 term 4 vote 2");
    expect(answer).toEqual([
      expect.objectContaining({ type: "requestVoteResponse", granted: true }),
    ]);
    expect(bench.sent).toEqual([]);
  });

  test("applies a backlog in one event, each part with its request records", () => {
    const bench = new DriverHarness({ config: { maxApplyBytes: 1 } });
    const entries = [entry(1, 1, put("a")), entry(1, 2, put("b"), put("c"))];
    bench.driver.receiveRequest("2", [append({ entries, leaderCommit: 2 })]);
    expect(bench.takeTrace().slice(1, -1)).toEqual([
      "put a",
      "save machine at 1 with a",
      "put b",
      "put c",
      "save machine at 2 with b,c",
    ]);
    expect(bench.driver.raft.appliedIndex).toBe(2);
  });

  test("does not store the state after entries without effect: a noop, a duplicate", () => {
    const bench = new DriverHarness();
    const noop: Entry = { ...entryId(1, 1), type: "noop", data: new Uint8Array(0) };
    const entries = [noop, entry(1, 2, put("a")), entry(1, 3, put("a"))];
    for (const leaderCommit of [1, 2, 3]) {
      bench.driver.receiveRequest("2", [append({ entries, leaderCommit })]);
    }
    const saved = bench.takeTrace().filter((line) => line.startsWith("save"));
    expect(saved).toEqual(["save machine at 2 with a"]);
    expect(bench.driver.machine.state.appliedIndex).toBe(3);
  });
});

describe("A candidate", () => {
  test("requests votes after it has written its own, and pre-votes at once", () => {
    const bench = new DriverHarness();
    bench.driver.campaign();
    expect(bench.takeTrace().map((line) => line.split(" ").slice(0, 4).join(" "))).toEqual([
      "send 2: 1->2 preVoteRequest",
      "send 3: 1->3 preVoteRequest",
      expect.stringMatching(/^arm/),
    ]);
    bench.driver.receiveResponse([
      { type: "preVoteResponse", from: "2", to: "1", term: entryId(1, 0).term, granted: true },
    ]);
    expect(bench.takeTrace().map((line) => line.split(" ").slice(0, 4).join(" "))).toEqual([
      "persist #1 term 1",
      "wait until durable",
      "send 2: 1->2 requestVoteRequest",
      "send 3: 1->3 requestVoteRequest",
      expect.stringMatching(/^arm/),
    ]);
  });
});

describe("A response to a peer's request", () => {
  test("carries the messages for that peer; messages for others are sent as requests", () => {
    const bench = new DriverHarness();
    bench.driver.campaign();
    bench.sent.length = 0;
    const { term } = entryId(1, 0);
    // Replica 2 grants the pre-vote in a request, so the response carries the vote request to it.
    const answer = bench.driver.receiveRequest("2", [
      { type: "preVoteResponse", from: "2", to: "1", term, granted: true },
    ]);
    const asked = (messages: readonly Message[]) => messages.map(({ type, to }) => `${type} ${to}`);
    expect(asked(answer)).toEqual(["requestVoteRequest 2"]);
    expect(asked(bench.sent)).toEqual(["requestVoteRequest 3"]);
  });

  test("carries the responses to all messages of the request, in order", () => {
    const bench = new DriverHarness();
    const answer = bench.driver.receiveRequest("2", [
      append({ entries: [entry(1, 1)], round: 1 }),
      append({ prev: entryId(1, 1), entries: [entry(1, 2)], round: 2 }),
      append({ prev: entryId(1, 2), round: 3 }),
    ]);
    expect(answer.map((m) => m.type === "appendEntriesResponse" && m.round)).toEqual([1, 2, 3]);
    expect(bench.sent).toEqual([]);
  });

  test("is not used for messages outside of a request, which are sent as requests", async () => {
    const bench = new DriverHarness();
    await bench.lead({ commit: false });
    bench.accept("2", 1);
    expect(bench.sent.every(({ to }) => to !== "1")).toBe(true);
  });
});
