import { describe, expect, test } from "vitest";
import { dedupWindowSize } from "../../../src/kv/dedup/dedup-window.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import {
  get,
  DriverHarness,
  append,
  entryId,
  put,
  promiseState,
} from "../../support/replica/driver-harness.ts";
import { bare } from "../../support/kv/row-defaults.ts";

const created = (revision: number) => ({ type: "put", created: true, revision }) as const;

describe("A write", () => {
  test("returns the results of its commands in order", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const answer = bench.driver.writes.write([
      put("1", "a"),
      put("2", "b"),
      { type: "delete", requestId: "3", floor: 0, key: "a" },
      { type: "delete", requestId: "4", floor: 0, key: "z" },
      put("5", "b"),
    ]);
    bench.accept("2", 2);
    expect(await answer).toEqual([
      created(1),
      created(2),
      { type: "deleted", deleted: true, revision: 3 },
      { type: "deleted", deleted: false, revision: 3 },
      { type: "put", created: false, revision: 4 },
    ]);
  });

  test("gets its own results if many are in flight, even if one acknowledgement covers them all", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const answers = ["a", "b", "c", "d"].map((key) => bench.driver.writes.write([put(key)]));
    bench.accept("2", 3);
    bench.accept("2", 5);
    expect(await Promise.all(answers)).toEqual([1, 2, 3, 4].map((revision) => [created(revision)]));
  });

  test("is not proposed by a replica that does not lead, which names the leader it knows", async () => {
    const bench = new DriverHarness();
    expect(await bench.driver.writes.write([put("a"), put("b")])).toEqual([
      { type: "notLeader", leader: null },
      { type: "notLeader", leader: null },
    ]);
    bench.driver.receiveRequest("2", [append({})]);
    expect(await bench.driver.writes.write([put("a")])).toEqual([
      { type: "notLeader", leader: "2" },
    ]);
    expect(bench.driver.raft.log.last.index).toBe(0);
  });

  test("is dropped as a whole when too much is in flight", async () => {
    const bench = new DriverHarness({ config: { maxUncommittedBytes: 100 } });
    await bench.lead();
    const first = bench.driver.writes.write([put("a")]);
    expect(await bench.driver.writes.write([put("b"), put("c")])).toEqual([
      { type: "dropped" },
      { type: "dropped" },
    ]);
    bench.accept("2", 2);
    expect(await first).toEqual([created(1)]);
  });

  test("that is repeated returns the first result, although the key has changed since", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const answers = [put("1", "a"), put("2", "a"), put("1", "a")].map((c) =>
      bench.driver.writes.write([c]),
    );
    bench.accept("2", 4);
    expect((await Promise.all(answers)).flat()).toEqual([
      created(1),
      { type: "put", created: false, revision: 2 },
      created(1),
    ]);
  });
});

describe("When the leader steps down", () => {
  test("each write and read completes exactly once: committed writes as done, the others as unknown", async () => {
    const bench = new DriverHarness({ config: { maxApplyBytes: 1 } });
    await bench.lead();
    bench.storage.hold();
    const committed = ["a", "b"].map((key) => bench.driver.writes.write([put(key)]));
    const lost = ["c", "d"].map((key) => bench.driver.writes.write([put(key), put(`${key}2`)]));
    const reads = ["a", "b"].map((key) =>
      bench.driver.reads.readLinearizable([get(key), get("z")]),
    );
    // Replicas 2 and 3 have a and b; the message that commits them is not overtaken by another.
    bench.accept("2", 3);
    bench.accept("3", 3);
    bench.depose();
    expect(await Promise.all(committed)).toEqual([[created(1)], [created(2)]]);
    expect((await Promise.all(lost)).flat()).toEqual(Array(4).fill({ type: "unknown" }));
    expect((await Promise.all(reads)).flat()).toEqual(
      Array(4).fill({ type: "notLeader", leader: null }),
    );
    expect(bench.aborts).toEqual([]);
  });

  test("a write in flight does not get the results of the entry that replaces it", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const answer = bench.driver.writes.write([put("mine", "k")]);
    const data = toBytes([put("theirs", "k")]);
    const entries = [{ ...entryId(2, 2), type: "command" as const, data }];
    bench.driver.receiveRequest("2", [
      append({ term: 2, prev: entryId(1, 1), entries, leaderCommit: 2 }),
    ]);
    expect(await answer).toEqual([{ type: "unknown" }]);
    expect(bench.driver.machine.state.revision).toBe(1);
    expect(bench.aborts).toEqual([]);
  });

  test("because no quorum responded, the same holds", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const [write, read] = [
      bench.driver.writes.write([put("a")]),
      bench.driver.reads.readLinearizable([get("a")]),
    ];
    // The first check still counts earlier responses.
    for (const passed of [150, 150]) {
      bench.nowMs += passed;
      bench.driver.checkDeadlines();
    }
    expect(bench.driver.raft.role).not.toBe("leader");
    expect(await write).toEqual([{ type: "unknown" }]);
    expect(await read).toEqual([{ type: "notLeader", leader: null }]);
  });

  test("a write whose entry is committed by the next leader takes effect once, even if it is repeated", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const answer = bench.driver.writes.write([put("a")]);
    bench.driver.receiveRequest("2", [append({ term: 2, prev: entryId(1, 2), leaderCommit: 2 })]);
    // The message that deposed the leader also committed the entry, so either result is correct,
    // but it must not take effect twice.
    expect(["unknown", "put"]).toContain((await answer)[0]!.type);
    const again = [{ ...entryId(2, 3), type: "command" as const, data: toBytes([put("a")]) }];
    bench.driver.receiveRequest("2", [
      append({ term: 2, prev: entryId(1, 2), entries: again, leaderCommit: 3 }),
    ]);
    expect(bench.storage.state.table.get("a")?.version).toBe(1);
  });
});

describe("A read", () => {
  test("completes only once a quorum has confirmed a round that began after it", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const answer = bench.driver.reads.readLinearizable([get("a")]);
    expect(await promiseState(answer)).toBe("open");
    bench.accept("2", 1, 0);
    expect(await promiseState(answer), "a response to an older message confirms nothing").toBe(
      "open",
    );
    bench.accept("2", 1, 1);
    expect(await answer).toEqual([{ type: "absent", revision: 0 }]);
  });

  test("sees every write acknowledged before it, and reads all its keys at one moment", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    const write = bench.driver.writes.write([put("1", "a")]);
    bench.accept("2", 2);
    await write;
    const answer = bench.driver.reads.readLinearizable([
      get("a"),
      get("b"),
      { ...get("a"), metadataOnly: true },
    ]);
    bench.accept("2", 2, 1);
    const revisions = { createRevision: 1, modRevision: 1, version: 1 };
    const row = { ...revisions, ...bare, contentType: null, size: 1 };
    expect(await answer).toEqual([
      { type: "value", value: new TextEncoder().encode("1"), ...row },
      { type: "absent", revision: 1 },
      { type: "value", value: null, ...row },
    ]);
  });

  test("waits for the leader's first commit in its own term", async () => {
    const bench = new DriverHarness();
    await bench.lead({ commit: false });
    const answer = bench.driver.reads.readLinearizable([get("a")]);
    bench.accept("2", 0, 0);
    expect(await promiseState(answer)).toBe("open");
    bench.accept("2", 1, 0);
    expect(await promiseState(answer)).toBe("open");
    bench.accept("2", 1, 1);
    expect(await answer).toEqual([{ type: "absent", revision: 0 }]);
  });

  test("at a new leader sees the writes committed by its predecessor", async () => {
    const disk = new DriverHarness();
    const data = toBytes([put("old")]);
    const entries = [{ ...entryId(1, 1), type: "command" as const, data }];
    disk.driver.receiveRequest("2", [append({ entries })]);
    await disk.settle();

    const bench = new DriverHarness({ disk: disk.disk });
    expect(bench.storage.state.table.get("old"), "not known to be committed yet").toBeNull();
    bench.driver.campaign();
    const granted = { from: "2", to: "1", term: entryId(2, 0).term, granted: true } as const;
    bench.driver.receiveResponse([{ type: "preVoteResponse", ...granted }]);
    bench.driver.receiveResponse([{ type: "requestVoteResponse", ...granted }]);
    await bench.settle();
    const answer = bench.driver.reads.readLinearizable([get("old")]);
    bench.accept("2", 2, 0);
    bench.accept("2", 2, 1);
    expect(await answer).toMatchObject([{ type: "value", modRevision: 1 }]);
  });

  test("in a group of one needs no other replica", async () => {
    const bench = new DriverHarness({ voters: ["1"] });
    bench.driver.campaign();
    await bench.settle();
    expect(await bench.driver.reads.readLinearizable([get("a")])).toEqual([
      { type: "absent", revision: 0 },
    ]);
  });

  test("that waited for the first commit of the term sees everything it commits, not only what was applied before", async () => {
    const first = new DriverHarness({ voters: ["1"] });
    first.driver.campaign();
    await first.settle();
    first.storage.hold();
    void first.driver.writes.write([put("a")]);
    first.storage.endTransaction();
    first.storage.crash(1);

    const bench = new DriverHarness({ voters: ["1"], disk: first.disk });
    bench.storage.hold();
    bench.driver.campaign();
    bench.storage.endTransaction();
    bench.storage.flush();
    await bench.settle();
    expect(bench.driver.raft.role, "its vote is durable, its noop is not").toBe("leader");
    const answer = bench.driver.reads.readLinearizable([get("a")]);
    expect(await promiseState(answer)).toBe("open");
    bench.storage.release();
    expect(await answer).toMatchObject([{ type: "value", modRevision: 1 }]);
  });

  test("at a replica that does not lead fails at once", async () => {
    const bench = new DriverHarness();
    bench.driver.receiveRequest("2", [append({})]);
    expect(await bench.driver.reads.readLinearizable([get("a")])).toEqual([
      { type: "notLeader", leader: "2" },
    ]);
  });
});

describe("A write whose earlier result may be forgotten", () => {
  const old = put("old", "k", 0);

  async function afterWholeWindow(): Promise<DriverHarness> {
    const bench = new DriverHarness({ voters: ["1"] });
    bench.driver.campaign();
    await bench.settle();
    await bench.driver.writes.write([put("first", "first", 0)]);
    const fillers = Array.from({ length: dedupWindowSize }, (_, i) => put(`f${i}`, "f", 1));
    await bench.driver.writes.write(fillers);
    expect(bench.driver.machine.state.sequence).toBe(dedupWindowSize + 1);
    return bench;
  }

  test("is rejected without a log entry; the other commands of its batch are not", async () => {
    const bench = await afterWholeWindow();
    const { index } = bench.driver.raft.log.last;
    expect(await bench.driver.writes.write([old])).toEqual([{ type: "expired" }]);
    expect(bench.driver.raft.log.last.index).toBe(index);
    expect(
      await bench.driver.writes.write([put("x", "k", 1), old, put("y", "k", 1)]),
    ).toMatchObject([{ type: "put", created: true }, { type: "expired" }, { type: "expired" }]);
    // The last one was in time on arrival, and expired because of the commands before it in the
    // same batch.
    expect(bench.storage.state.table.get("k")?.version).toBe(1);
  });

  test("returns the recorded result if there is one", async () => {
    const bench = await afterWholeWindow();
    const [again] = await bench.driver.writes.write([{ ...put("f0", "f", 1), floor: 0 }]);
    expect(again).toMatchObject({ type: "put", created: true, revision: 2 });
    expect(await bench.driver.writes.write([put("first", "first", 0)])).toEqual([
      { type: "expired" },
    ]);
  });

  test("is referred to the leader by other replicas", async () => {
    const full = await afterWholeWindow();
    const bench = new DriverHarness({ disk: full.disk });
    expect(await bench.driver.writes.write([old])).toEqual([{ type: "notLeader", leader: null }]);
  });
});
