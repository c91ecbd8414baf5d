/** Commands that replicas of the previous release cannot apply. The features are made up. */
import { beforeEach, expect, test, vi } from "vitest";
import type {
  BeginPieceCommand,
  ClientCommand,
  TransactionOperation,
} from "../../../src/kv/command.ts";
import { DriverHarness, put } from "../../support/replica/driver-harness.ts";
import { maxWaitMs } from "../../support/eventually.ts";
import {
  nextVersion as next,
  presentVersion as older,
  pretendNextRelease,
} from "../../support/replica/next-release.ts";

beforeEach(() =>
  pretendNextRelease({
    commands: ["beginPiece", "createNamespace"],
    operations: ["touch"],
    conditions: ["range", "value"],
  }),
);

const begin: BeginPieceCommand = {
  type: "beginPiece",
  requestId: "r",
  floor: 0,
  restore: "monday",
  piece: 1,
  session: "s",
};

async function leader(versions: Record<string, number>): Promise<DriverHarness> {
  const bench = new DriverHarness();
  bench.versionOf = (id) => versions[id] ?? null;
  await bench.lead();
  return bench;
}

test.each<ClientCommand>([
  begin,
  {
    type: "delete",
    requestId: "r",
    floor: 0,
    key: "a",
    condition: { type: "value", value: new Uint8Array() },
  },
])("A $type command is refused while a member is older, and others are not", async (command) => {
  const bench = await leader({ 2: next, 3: older });
  const results = bench.driver.writes.write([put("a"), command, put("b")]);
  await bench.settle();
  bench.accept("2", 2);
  await bench.settle();
  bench.accept("2", 3);
  expect(await results).toMatchObject([{ type: "put" }, { type: "olderMembers" }, { type: "put" }]);
  expect(bench.storage.state.restores.get()).toBeNull();
  expect(bench.storage.state.table.get("a")).not.toBeNull();
});

test("A transaction with an operation is refused while a member does not know it", async () => {
  const operation: TransactionOperation = { type: "touch", key: "a" };
  const versions: Record<string, number> = { 2: next, 3: older };
  const bench = await leader(versions);
  const commands = (["then", "else"] as const).map((branch): ClientCommand => ({
    type: "transaction",
    requestId: branch,
    floor: 0,
    if: [],
    then: [],
    else: [],
    [branch]: [operation],
  }));
  expect(await bench.driver.writes.write(commands)).toEqual([
    { type: "olderMembers" },
    { type: "olderMembers" },
  ]);
  versions["3"] = next;
  const results = bench.driver.writes.write(commands);
  await bench.settle();
  bench.accept("2", bench.driver.raft.log.last.index);
  expect(await results).toMatchObject([{ type: "transaction" }, { type: "transaction" }]);
});

test("A transaction with a condition is refused while a member does not know it", async () => {
  const versions: Record<string, number> = { 2: next, 3: older };
  const bench = await leader(versions);
  const command: ClientCommand = {
    type: "transaction",
    requestId: "r",
    floor: 0,
    if: [{ key: "a", condition: { type: "range", of: "version", max: 0 } }],
    then: [],
    else: [],
  };
  expect(await bench.driver.writes.write([command])).toEqual([{ type: "olderMembers" }]);
  versions["3"] = next;
  const results = bench.driver.writes.write([command]);
  await bench.settle();
  bench.accept("2", bench.driver.raft.log.last.index);
  expect(await results).toMatchObject([{ type: "transaction", succeeded: true }]);
});

test.each([
  ["is unknown while its result is recorded", 0, "unknown"],
  ["has expired once its result is forgotten", 4, "expired"],
])(
  "A repeated command that was applied before a member was older %s",
  async (_, puts, expected) => {
    const versions: Record<string, number> = { 2: next, 3: next };
    const bench = new DriverHarness({ dedupWindow: 2 });
    bench.versionOf = (id) => versions[id] ?? null;
    await bench.lead();
    const write = async (command: ClientCommand): Promise<unknown> => {
      const results = bench.driver.writes.write([command]);
      await bench.settle();
      bench.accept("2", bench.driver.raft.log.last.index);
      return (await results)[0];
    };
    const create = { type: "createNamespace", requestId: "c", floor: 0 } as const;
    await write(create);
    for (let n = 0; n < puts; n++)
      await write(put(`p${n}`, "a", bench.driver.machine.state.sequence));
    versions["3"] = older;
    expect(await write(create)).toEqual({ type: expected });
  },
);

test("A new leader learns the versions with an entry that all members know", async () => {
  const versions: Record<string, number> = {};
  const bench = await leader(versions);
  const results = bench.driver.writes.write([begin]);
  await bench.settle();
  expect(bench.driver.raft.log.last.index, "the noop and a tick").toBe(2);
  versions["2"] = next;
  bench.accept("2", 2);
  await vi.waitFor(() => expect(bench.driver.raft.log.last.index).toBe(3), maxWaitMs);
  bench.accept("2", 3);
  expect(await results).toMatchObject([{ type: "pieceBegun" }]);
});

test("A new leader waits for a member that responds later than a quorum", async () => {
  const versions: Record<string, number> = { 2: next };
  const bench = await leader(versions);
  const results = bench.driver.writes.write([begin]);
  await bench.settle();
  bench.accept("2", 2);
  setTimeout(() => (versions["3"] = older), 30);
  expect(await results).toMatchObject([{ type: "olderMembers" }]);
});

test("A member that is out of reach delays the first command of a restore only", async () => {
  const bench = await leader({ 2: next });
  const results = bench.driver.writes.write([begin]);
  await bench.settle();
  bench.accept("2", 2);
  const last = (): number => bench.driver.raft.log.last.index;
  await vi.waitFor(() => expect(last()).toBe(3), maxWaitMs);
  bench.accept("2", 3);
  expect(await results).toMatchObject([{ type: "pieceBegun" }]);
  void bench.driver.writes.write([{ ...begin, requestId: "again" }]);
  await bench.settle();
  expect(last()).toBe(4);
});

test("A refused command makes the members show their present versions, also in a quiescent group", async () => {
  const versions: Record<string, number> = { 2: next, 3: older };
  const bench = await leader(versions);
  const last = (): number => bench.driver.raft.log.last.index;
  const before = last();
  expect(await bench.driver.writes.write([begin])).toMatchObject([{ type: "olderMembers" }]);
  expect(last(), "an entry for all members").toBe(before + 1);
  bench.accept("2", last());
  await bench.settle();
  versions["3"] = next;
  const results = bench.driver.writes.write([{ ...begin, requestId: "again" }]);
  await bench.settle();
  bench.accept("2", last());
  expect(await results).toMatchObject([{ type: "pieceBegun" }]);
});

test("Other commands get all fields of the leader, whichever versions it knows", async () => {
  const bench = await leader({ 2: 3 });
  const { machine, writes, raft } = bench.driver;
  const source = 4_000_000_000_000_007;
  machine.restore({ ...machine.state, revision: source });
  const counts = { imported: 0, leased: 0, expired: 0 };
  const results = writes.write([
    { ...begin, type: "openPiece", source },
    { type: "endPiece", requestId: "end", floor: 0, session: "s", counts, total: 0 },
  ]);
  for (let i = 0; i < 3; i++) {
    await bench.settle();
    bench.accept("2", raft.log.last.index);
  }
  expect(await results).toMatchObject([
    { type: "pieceBegun" },
    { type: "keysReplaced", revision: 4_000_000_100_000_001 },
  ]);
  expect(machine.state.restores).toMatchObject([{ source }]);
});
