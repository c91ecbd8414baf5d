/** The results of writes at a follower that edges ask for them, and at the leader: rules C7 to C9. */
import { describe, expect, test } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import {
  get,
  append,
  DriverHarness,
  entryId,
  promiseState,
  put,
} from "../../support/replica/driver-harness.ts";

const created = {
  type: "outcome",
  result: { type: "put", created: true, revision: 1 },
} as const;

/** A follower that has the entry 1/1 with a put, but does not know that it is committed. */
async function followerWithPut(): Promise<DriverHarness> {
  const bench = new DriverHarness();
  const entry = { ...entryId(1, 1), type: "command", data: toBytes([put("r1", "a")]) } as const;
  bench.driver.receiveRequest("2", [append({ entries: [entry] })]);
  await bench.settle();
  return bench;
}

describe("A follower", () => {
  test("responds as soon as an announced entry is durable here", async () => {
    const bench = await followerWithPut();
    const outcome = bench.driver.outcomeOf("r1");
    expect(await promiseState(outcome)).toBe("open");
    bench.driver.receiveRequest("2", [{ ...append({}), commitWithReceiver: entryId(1, 1).index }]);
    expect(await outcome).toEqual(created);
  });

  test("responds at once, without a result, if it has applied the write before", async () => {
    const bench = await followerWithPut();
    bench.driver.receiveRequest("2", [append({ prev: entryId(1, 1), leaderCommit: 1 })]);
    expect(await bench.driver.outcomeOf("r1")).toEqual({ type: "outcome", result: null });
  });

  test("does not know the outcome of a write that does not arrive in time, or when it stops", async () => {
    const bench = new DriverHarness({ config: { electionMinMs: 100, heartbeatMs: 20 } });
    expect(await bench.driver.outcomeOf("r1")).toEqual({ type: "outcome", result: null });
    const outcome = bench.driver.outcomeOf("r2");
    bench.driver.stop();
    expect(await outcome).toEqual({ type: "outcome", result: null });
  });
});

describe("A leader", () => {
  const awaited = { awaitedAt: ["3"] };
  const announcements = (bench: DriverHarness): unknown[] =>
    bench.sent.flatMap((message) => ("commitWithReceiver" in message ? [message.to] : []));

  test("announces an entry to the follower at which an edge waits", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    void bench.driver.writes.write([put("a")], awaited);
    await bench.settle();
    expect(announcements(bench)).toEqual(["3"]);
  });

  test("announces nothing directly after a read, which others probably follow", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    bench.driver.reads.readWithClaim({ requests: [get()], canConfirm: true });
    void bench.driver.writes.write([put("a")], awaited);
    await bench.settle();
    expect(announcements(bench)).toEqual([]);
    bench.nowMs += 50;
    bench.driver.stepIfDue();
    void bench.driver.writes.write([put("b")], awaited);
    await bench.settle();
    expect(announcements(bench)).toEqual(["3"]);
  });

  test("[C9] shows no state without an announced entry", async () => {
    const bench = new DriverHarness();
    await bench.lead();
    void bench.driver.writes.write([put("r1", "a")], awaited);
    await bench.settle();
    expect(bench.driver.reads.readWithClaim({ requests: [get()], canConfirm: true })).toBeNull();
    const read = bench.driver.reads.readLinearizable([get()]);
    bench.accept("2", 1, 1);
    expect(await promiseState(read)).toBe("open");
    bench.accept("3", 2);
    expect(await read).toMatchObject([{ type: "value", modRevision: 1 }]);
    expect(bench.driver.reads.readWithClaim({ requests: [get()], canConfirm: true })).toMatchObject(
      { results: [{ type: "value" }] },
    );
  });
});
