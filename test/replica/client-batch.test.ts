import { describe, expect, test } from "vitest";
import type { ClientCommand, PutCommand } from "../../src/kv/command.ts";
import type { ClientRequest } from "../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { maxBatchBytes, maxKeyBytes, maxValueBytes } from "../../src/protocol/limits.ts";
import { asIndex } from "../../src/raft/types.ts";
import { activeMember, executeBatch } from "../support/replica/active-member.ts";
import { get, DriverHarness, put } from "../support/replica/driver-harness.ts";

/** An upper bound of the requests that an edge sends in one call. */
const largestBatch = 1024;

/** The only replica of its group. */
async function leader(): Promise<DriverHarness> {
  const bench = new DriverHarness({ voters: ["1"] });
  bench.driver.campaign();
  await bench.settle();
  bench.takeTrace();
  return bench;
}

/** The request ids in each log entry after the term's noop. */
function entriesOf({ storage }: DriverHarness): string[][] {
  const { last } = storage.log;
  if (last.index < 2) return [];
  return storage.log
    .slice(asIndex(2), last.index, Number.MAX_SAFE_INTEGER)
    .map(({ data }) => fromBytes<ClientCommand[]>(data).map(({ requestId }) => requestId));
}

const large = (requestId: string, bytes: number): PutCommand => ({
  ...put(requestId),
  type: "put",
  value: new Uint8Array(bytes),
  contentType: null,
});

test("An empty batch has no results and no effects", async () => {
  const bench = await leader();
  expect(await executeBatch(bench.driver, [])).toEqual([]);
  expect(bench.takeTrace()).toEqual([]);
});

test("The results of mixed reads and writes are in the order of their requests", async () => {
  const bench = await leader();
  await executeBatch(bench.driver, [put("0", "a"), put("1", "b")]);
  const results = await executeBatch(bench.driver, [
    get("a"),
    put("2", "c"),
    get("nothing"),
    { type: "delete", requestId: "3", floor: 0, key: "d" },
    get("b"),
    put("4", "d"),
  ]);
  expect(results).toMatchObject([
    { type: "value", modRevision: 1 },
    { type: "put", created: true, revision: 3 },
    { type: "absent" },
    { type: "deleted", deleted: false },
    { type: "value", modRevision: 2 },
    { type: "put", created: true, revision: 4 },
  ]);
});

test("Reads share one round, and writes one log entry", async () => {
  const bench = new DriverHarness();
  await bench.lead();
  void executeBatch(bench.driver, [put("1"), get("a"), put("2"), get("b"), put("3")]);
  expect(entriesOf(bench)).toEqual([["1", "2", "3"]]);
  const rounds = bench.sent.flatMap((m) => (m.type === "appendEntriesRequest" ? [m.round] : []));
  expect(rounds, "one message to each reachable follower").toEqual([1, 1]);
});

test("Reads begin a round at once if the writes beside them have to wait", async () => {
  const bench = new DriverHarness({ maxInFlightEntries: 1 });
  await bench.lead();
  void executeBatch(bench.driver, [put("1")]);
  bench.sent.length = 0;
  void executeBatch(bench.driver, [put("2"), get("a")]);
  const rounds = bench.sent.flatMap((m) => (m.type === "appendEntriesRequest" ? [m.round] : []));
  expect(rounds).toContain(1);
  expect(entriesOf(bench)).toEqual([["1"]]);
});

test("A replica that does not lead rejects every request", async () => {
  const bench = new DriverHarness();
  const results = await executeBatch(bench.driver, [put("1"), get("a"), put("2")]);
  expect(results).toEqual(Array(3).fill({ type: "notLeader", leader: null }));
});

test("A full batch of small requests fits in one entry", async () => {
  const bench = await leader();
  const batch = Array.from({ length: largestBatch }, (_, i) => put(`${i}`));
  const results = await executeBatch(bench.driver, batch);
  expect(results.map((result) => result.type === "put" && result.revision)).toEqual(
    batch.map((_, i) => i + 1),
  );
  expect(entriesOf(bench)).toHaveLength(1);
});

describe("Writes that are too large for one entry are split over several:", () => {
  const third = Math.floor(maxBatchBytes / 3);

  test.each([
    ["three thirds with what comes on top", [third, third, third], [["0", "1"], ["2"]]],
    ["three that just fit", [third - 200, third - 200, third - 200], [["0", "1", "2"]]],
    ["one of the largest, alone", [maxValueBytes], [["0"]]],
    ["two of the largest", [maxValueBytes, maxValueBytes], [["0"], ["1"]]],
    ["a small one before a large one", [1, maxValueBytes], [["0"], ["1"]]],
    ["a small one after a large one", [maxValueBytes, 1, 1], [["0"], ["1", "2"]]],
  ])("%s, with the results in order", async (_, sizes, entries) => {
    const bench = await leader();
    const results = await executeBatch(
      bench.driver,
      sizes.map((size, i) => large(`${i}`, size)),
    );
    expect(results).toEqual(
      sizes.map((_s, i) => ({ type: "put", created: true, revision: i + 1 })),
    );
    expect(entriesOf(bench)).toEqual(entries);
  });

  test("no entry is larger than a row of the log may be, whatever the characters of keys and ids", async () => {
    const bench = await leader();
    const worst = (i: number): ClientCommand => ({
      type: "put",
      requestId: `${i} ${"\u{ffff}".repeat(80)}`,
      floor: 0,
      key: `${i}${"\u{ffff}".repeat(Math.floor(maxKeyBytes / 3) - 8)}`,
      value: new Uint8Array(600),
      contentType: "\u{ffff}".repeat(85),
    });
    await executeBatch(
      bench.driver,
      Array.from({ length: largestBatch }, (_, i) => worst(i)),
    );
    const { last } = bench.storage.log;
    const sizes = bench.storage.log
      .slice(asIndex(2), last.index, Number.MAX_SAFE_INTEGER)
      .map(({ data }) => data.byteLength);
    expect(sizes.length).toBeGreaterThan(1);
    expect(Math.max(...sizes)).toBeLessThanOrEqual(maxBatchBytes);
  });

  test("a write that is not proposed fails alone", async () => {
    const bench = new DriverHarness({ config: { maxUncommittedBytes: maxBatchBytes } });
    await bench.lead();
    const answer = executeBatch(bench.driver, [
      large("0", maxValueBytes),
      get("a"),
      large("1", maxValueBytes),
    ]);
    bench.accept("2", 2, 1);
    expect(await answer).toMatchObject([
      { type: "put", revision: 1 },
      { type: "absent" },
      { type: "dropped" },
    ]);
  });
});

describe("The values that the transactions of a batch return", () => {
  const reading = (requestId: string, key: string): ClientCommand => ({
    type: "transaction",
    requestId,
    floor: 0,
    if: [],
    then: [
      { type: "increment", key: "count", by: 1 },
      { type: "get", key },
    ],
    else: [],
  });
  const readings = (count: number, key: string): ClientCommand[] =>
    Array.from({ length: count }, (_, i) => reading(`reading ${i}`, key));
  const typesOf = (results: readonly { type: string }[]): string[] =>
    results.map(({ type }) => type);
  const longPut = { ...large("long", maxValueBytes), key: "long" };
  const fourOfSix = [...Array(4).fill("transaction"), "dropped", "dropped"];

  test("may be many if they are small", async () => {
    const results = await executeBatch((await leader()).driver, readings(256, "count"));
    expect(typesOf(results)).toEqual(Array(256).fill("transaction"));
  });

  test("are limited if the same batch puts a long one, and other writes still succeed", async () => {
    const bench = await leader();
    const results = await executeBatch(bench.driver, [
      longPut,
      ...readings(6, "long"),
      put("last"),
    ]);
    expect(typesOf(results)).toEqual(["put", ...fourOfSix, "put"]);
    expect(bench.storage.state.table.get("count")?.version).toBe(4);
  });

  test("are limited if a long one of an earlier batch is still queued", async () => {
    const bench = new DriverHarness({ maxInFlightEntries: 1 });
    await bench.lead();
    for (const command of [put("first"), longPut]) void executeBatch(bench.driver, [command]);
    const results = executeBatch(bench.driver, readings(6, "long"));
    await acceptAll(bench);
    expect(typesOf(await results)).toEqual(fourOfSix);
  });

  test("may be many at a new leader", async () => {
    const bench = new DriverHarness();
    await bench.lead({ commit: false });
    const results = executeBatch(bench.driver, readings(256, "count"));
    await acceptAll(bench);
    expect(typesOf(await results)).toEqual(Array(256).fill("transaction"));
  });

  test("do not keep a follower from referring each write to the leader", async () => {
    const bench = await leader();
    await executeBatch(bench.driver, [longPut]);
    bench.depose();
    const results = await executeBatch(bench.driver, readings(6, "long"));
    expect(typesOf(results)).toEqual(Array(6).fill("notLeader"));
  });

  test("do not make the retry of an applied write seem not applied", async () => {
    const bench = await leader();
    const applied = reading("applied", "long");
    await executeBatch(bench.driver, [longPut, applied]);
    const results = await executeBatch(bench.driver, [...readings(6, "long"), applied]);
    expect(typesOf(results)).toEqual([...fourOfSix, "unknown"]);
  });

  /** Lets a follower acknowledge the first round of reads, and up to ten entries in turn. */
  async function acceptAll(bench: DriverHarness): Promise<void> {
    for (let i = 0; i < 10; i++) {
      await bench.settle();
      bench.accept("2", bench.driver.raft.log.last.index, 1);
    }
  }
});

test("The encoded size of a command is no more than its estimate", async () => {
  const bench = await leader();
  const tight = large("0", maxBatchBytes - 3 * 2 - 100);
  await executeBatch(bench.driver, [tight]);
  expect(toBytes([tight]).byteLength).toBeLessThanOrEqual(maxBatchBytes);
});

test("A request that occurs twice in a batch takes effect once and has two results", async () => {
  const bench = await leader();
  const results = await executeBatch(bench.driver, [put("1", "a"), put("1", "a"), get("a")]);
  expect(results.slice(0, 2)).toEqual(Array(2).fill({ type: "put", created: true, revision: 1 }));
  expect(bench.storage.state.table.get("a")?.version).toBe(1);
});

describe("An instance that was started for a batch", () => {
  /** The results, and whether the instance has booted. */
  async function execute(
    requests: readonly ClientRequest[],
    hasActiveGroup = false,
    canBoot = true,
  ) {
    const bench = new DriverHarness();
    let isBooted = false;
    const member = activeMember(bench.driver, {
      mayWrite: () => canBoot,
      boot: () => {
        isBooted = true;
        bench.driver.boot();
      },
      hasActiveGroup: () => Promise.resolve(hasActiveGroup),
    });
    const batch = { version: 2, requests, canConfirm: true } as const;
    const { results, claim } = await member.execute(batch, bench.nowMs);
    const isTimed = bench.takeTrace().some((line) => line.startsWith("arm"));
    expect(isTimed, "only an instance that has booted has a timer").toBe(isBooted);
    return [results.map(({ type }) => type).join(), claim !== undefined, isBooted];
  }

  test("serves a batch as a whole or not at all while it may not boot", async () => {
    const part: ClientRequest = { type: "part", upload: "u", part: 0 };
    expect(await execute([get("a")], true, false)).toEqual(["absent", true, false]);
    expect(await execute([part], true, false)).toEqual(["noPart", false, false]);
    const mixed = [part, put("1")];
    expect(await execute(mixed, true, false)).toEqual(["notLeader,notLeader", false, false]);
  });

  const any = { type: "any" } as const;

  test("[R23] stays asleep for what its state can serve, unless its group is active", async () => {
    expect(await execute([get("a"), get("b")])).toEqual(["absent,absent", true, false]);
    expect(await execute([])).toEqual(["", false, false]);
    expect(await execute([{ type: "part", upload: "u", part: 0 }])).toEqual([
      "noPart",
      false,
      false,
    ]);
    expect(await execute([get("a")], true)).toEqual(["notLeader", false, true]);
    expect(await execute([], true)).toEqual(["", false, true]);
  });

  test.each<[string, ClientRequest[]]>([
    ["a write", [put("1")]],
    ["a view", [{ type: "openView" }]],
    ["a read and a write", [get("a"), put("1")]],
    ["a read of a state that it does not have", [{ ...get("a"), level: any }]],
  ])("[R23] boots for %s", async (_, requests) => {
    const [results, hasClaim, isBooted] = await execute(requests);
    expect([hasClaim, isBooted]).toEqual([false, true]);
    expect(results).toMatch(/notLeader$/);
  });
});
