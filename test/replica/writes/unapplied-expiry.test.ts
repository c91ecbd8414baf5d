import { describe, expect, test } from "vitest";
import type { ClientCommand, Command } from "../../../src/kv/command.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm } from "../../../src/raft/types.ts";
import { append, DriverHarness, promiseState, put } from "../../support/replica/driver-harness.ts";

const until = (expiresMs: number, key: string): ClientCommand => ({
  ...put(key),
  expiry: { type: "at", expiresMs },
});

const deletion = (key: string): ClientCommand => ({
  type: "delete",
  key,
  requestId: `delete ${key}`,
  floor: 0,
});

/** Deletes the keys that begin with `z`. */
const rangeDeletion: ClientCommand = {
  type: "deleteRange",
  range: { from: "z", to: null },
  limit: 1000,
  requestId: "range",
  floor: 0,
};

const keysOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

/** A leader that is elected at `nowMs`, and has not applied an entry with these commands from the time 1000. */
async function inheriting(commands: readonly Command[], nowMs: number): Promise<DriverHarness> {
  const bench = new DriverHarness();
  const data = toBytes([{ type: "tick", nowMs: 1000 }, ...commands]);
  const entry = { type: "command", term: asTerm(1), index: asIndex(1), data } as const;
  bench.driver.receiveRequest("2", [append({ entries: [entry] })]);
  await bench.settle();
  bench.nowMs = nowMs;
  await bench.lead({ commit: false });
  return bench;
}

async function leading(): Promise<DriverHarness> {
  const bench = new DriverHarness();
  await bench.lead();
  return bench;
}

/** Lets a follower acknowledge all entries until there is a result. */
async function committed<T>(bench: DriverHarness, result: Promise<T>): Promise<T> {
  const state = { isDone: false };
  void result.then(() => (state.isDone = true));
  await bench.settle();
  while (!state.isDone) {
    bench.accept("2", bench.driver.raft.log.last.index);
    await bench.settle();
  }
  return result;
}

const write = (bench: DriverHarness, ...commands: ClientCommand[]) =>
  committed(bench, bench.driver.writes.write(commands));

describe("[X1] A write does not find an expired value that is not applied yet", () => {
  const inherited = [...keysOf("k", 600).map((key) => until(1500, key)), until(2000, "z")];

  test("if a new leader has inherited it behind 600 others", async () => {
    const bench = await inheriting(inherited, 3000);
    expect(await write(bench, deletion("z"))).toMatchObject([{ deleted: false }]);
  });

  test("if a new leader has inherited it behind 600 others, and the write has a range", async () => {
    const bench = await inheriting(inherited, 3000);
    expect(await write(bench, rangeDeletion)).toMatchObject([{ deleted: 0 }]);
  });

  test("if it is one of 600 late values", async () => {
    const bench = await leading();
    const keys = keysOf("z", 600);
    void bench.driver.writes.write(keys.map((key) => until(900, key)));
    const results = await write(bench, ...keys.map(deletion));
    expect(results.filter((each) => each.type !== "deleted" || each.deleted)).toHaveLength(0);
  });

  test("if it is one of 600 late values, and the write has a range", async () => {
    const bench = await leading();
    void bench.driver.writes.write(keysOf("z", 600).map((key) => until(900, key)));
    expect(await write(bench, rangeDeletion)).toMatchObject([{ deleted: 0 }]);
  });

  test("if it has expired only by the group's time, which is 500 ms ahead", async () => {
    const bench = await inheriting([{ type: "tick", nowMs: 3500 }], 3000);
    await write(bench, put("first"));
    const results = await write(bench, until(3200, "z"), deletion("z"));
    expect(results).toMatchObject([{ type: "put" }, { deleted: false }]);
  });

  describe.each([
    ["key", deletion("z"), false],
    ["range", rangeDeletion, 0],
  ])("if it has expired during a restore, and the write has a %s", (_, command, deleted) => {
    const step = (requestId: string) => ({ requestId, floor: 0, session: "s" });
    const counts = { imported: 1, leased: 0, expired: 0 };
    const end: ClientCommand = { type: "endPiece", ...step("end"), counts, total: 1 };

    async function staged(): Promise<DriverHarness> {
      const bench = await leading();
      const keys = [{ key: "z", value: new Uint8Array(1), contentType: null, expiresMs: 1050 }];
      await write(
        bench,
        { type: "openPiece", ...step("open"), restore: "r", piece: 1 },
        { type: "stageKeys", ...step("stage"), keys, progress: { lines: 1, digest: "d" } },
      );
      bench.nowMs = 1100;
      return bench;
    }

    test("whose end is in the same batch", async () => {
      const results = await write(await staged(), end, command);
      expect(results).toMatchObject([{ type: "keysReplaced" }, { deleted }]);
    });

    test("whose end is in flight", async () => {
      const bench = await staged();
      const ending = bench.driver.writes.write([end]);
      await bench.settle();
      expect(await write(bench, command)).toMatchObject([{ deleted }]);
      expect(await ending).toMatchObject([{ type: "keysReplaced" }]);
    });
  });
});

test("The first write of a new leader prolongs a lock whose tick, the first of its namespace, is not applied yet", async () => {
  const content = { value: new Uint8Array(1), contentType: null };
  const lock: Command = {
    type: "acquireLock",
    lock: "n",
    holder: null,
    requestId: "l",
    floor: 0,
    key: "job",
    ttlMs: 3000,
    ...content,
  };
  const bench = await inheriting([lock], 6000);
  await write(bench, put("other"));
  expect(bench.storage.state.table.get("job")).not.toBeNull();
});

test("[X1] A range does not wait for a new leader's own tick", async () => {
  const bench = new DriverHarness();
  await bench.lead({ commit: false });
  void bench.driver.writes.write([until(60_000, "a")]);
  const deleting = bench.driver.writes.write([rangeDeletion]);
  await bench.settle();
  bench.accept("2", bench.driver.raft.log.last.index);
  expect(await promiseState(deleting)).toMatchObject([{ deleted: 0 }]);
});
