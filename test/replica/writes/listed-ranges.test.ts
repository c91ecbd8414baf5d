/** The leader's decision on a listed range, with a real state machine and a given log. */
import { expect, test } from "vitest";
import type { Command, LoggedCommand } from "../../../src/kv/command.ts";
import { holds, isConditionMet, type KeyCondition } from "../../../src/kv/condition.ts";
import { firstRevisionOfEpoch } from "../../../src/kv/epochs.ts";
import { allKeys, nextKey } from "../../../src/kv/key-range.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { Random } from "../../../src/raft/random.ts";
import { decideListedRanges } from "../../../src/replica/writes/listed-ranges.ts";
import { CommandGenerator } from "../../support/kv/command-generator.ts";
import { StateMachineHarness, utf8 } from "../../support/kv/state-machine-harness.ts";

let requests = 0;
const command = (fields: object) =>
  ({ requestId: `r${requests++}`, floor: 0, ...fields }) as Command;
const put = (key: string, more = {}) =>
  command({ type: "put", key, value: utf8("1"), contentType: null, ...more });
const remove = (key: string) => command({ type: "delete", key });
const txn = (fields: object) =>
  command({ type: "transaction", if: [], then: [], else: [], ...fields });
const tick = (nowMs: number): Command => ({ type: "tick", nowMs });

class Leader extends StateMachineHarness {
  rows(from: string, to: string): string[] {
    const rows = this.storage.state.table.scan({ from, to }, "ascending", 10_000);
    return rows.map(([key, row]) => `${key}@${row.modRevision}`);
  }

  list(key: string, to = `${key}~`): KeyCondition {
    const [count, { revision }] = [this.rows(key, to).length, this.state];
    return { key, condition: { type: "listed", to, count, revision } };
  }

  /** @param omitted the number of further unapplied entries, which are beyond the size limit. */
  passes(
    list: KeyCondition,
    unapplied: readonly Command[] = [],
    sameEntry: readonly Command[] = [],
    omitted = 0,
  ): boolean {
    const log = {
      last: { index: this.state.appliedIndex + 1 + omitted },
      slice: () => [{ type: "command", data: toBytes(unapplied) }],
    };
    const commands = [...sameEntry, txn({ if: [list] })];
    const raft = { role: "leader", log } as never;
    const logged = decideListedRanges(commands, raft, this.machine, this.storage.state.table).at(
      -1,
    )!;
    return logged.type === "transaction" && isConditionMet(logged.if[0]!.condition, null);
  }
}

/** The keys under `ttl/` and `leased/` expire at 2000. */
function start(): Leader {
  const leader = new Leader();
  const [grant] = leader.apply(tick(1000), command({ type: "grant", ttlMs: 1000 }));
  leader.apply(
    put("r/a"),
    put("ttl/a", { expiry: { type: "ttl", ttlMs: 1000 } }),
    put("leased/a", { expiry: { type: "lease", lease: (grant as { lease: string }).lease } }),
  );
  return leader;
}

test("[P10] The log gets a comparison in place of the condition", () => {
  const leader = start();
  const log = { last: { index: leader.state.appliedIndex }, slice: () => [] };
  const raft = { role: "leader", log } as never;
  const commands = [txn({ if: [leader.list("r/")] })];
  expect(
    decideListedRanges(commands, raft, leader.machine, leader.storage.state.table),
  ).toMatchObject([{ if: [{ key: "r/", condition: { type: "range" } }] }]);
});

test("[P10] A command that may have the condition does not compile as a logged one", () => {
  // @ts-expect-error Only the leader's decision converts it.
  const logged: LoggedCommand = txn({});
  expect(logged.type).toBe("transaction");
});

test.each([
  ["a write elsewhere", [put("r/~"), put("r")], true],
  ["an insert", [put("r/b")], false],
  ["an update", [put("r/a")], false],
  ["a deletion", [remove("r/a")], false],
  ["a swap", [remove("r/a"), put("r/b")], false],
])("[P11] Reads and writes compare a range after %s", (_, applied, expected) => {
  const leader = start();
  const list = leader.list("r/");
  leader.apply(...applied);
  expect(leader.passes(list)).toBe(expected);
  expect(holds(list, leader.storage.state.table, leader.state.revision)).toBe(expected);
});

test("[P11] Only an empty range matches in an earlier state, or in another epoch", () => {
  const leader = start();
  for (const revision of [leader.state.revision - 1, firstRevisionOfEpoch(2)]) {
    expect(holds(leader.list("r/"), leader.storage.state.table, revision)).toBe(false);
    expect(holds(leader.list("none/"), leader.storage.state.table, revision)).toBe(true);
  }
});

test.each([
  ["a put into it", "r/", put("r/b"), false],
  ["a put at its end", "r/", put("r/~"), true],
  ["a deletion of all keys", "r/", command({ type: "deleteRange", range: allKeys }), false],
  [
    "a deletion of other keys",
    "r/",
    command({ type: "deleteRange", range: { from: "", to: "r/" } }),
    true,
  ],
  ["a write in then", "r/", txn({ then: [put("r/b")] }), false],
  ["a write in else", "r/", txn({ else: [put("r/b")] }), false],
  ["a tick before its expiry", "ttl/", tick(1999), true],
  ["its expiry", "ttl/", tick(2000), false],
  ["the expiry of its lease", "leased/", tick(2000), false],
  ["an expiry elsewhere", "r/", tick(2000), true],
  ["a revocation", "leased/", command({ type: "revoke" }), false],
  ["a revocation elsewhere", "r/", command({ type: "revoke" }), true],
  ["a lock in it", "r/", command({ type: "acquireLock", key: "r/b" }), false],
  ["a lock that may have its lease", "leased/", command({ type: "releaseLock", key: "x" }), false],
  ["a restore", "r/", command({ type: "endPiece" }), false],
  ["the namespace's deletion", "r/", command({ type: "deleteNamespace" }), false],
])("[P12] The leader decides on a range while %s is pending", (_, prefix, pending, expected) => {
  const leader = start();
  expect(leader.passes(leader.list(prefix), [pending])).toBe(expected);
  expect(leader.passes(leader.list(prefix), [], [pending])).toBe(expected);
});

test("[P12] A range fails if the leader has not decoded all unapplied entries", () => {
  const leader = start();
  expect(leader.passes(leader.list("r/"), [], [], 1)).toBe(false);
});

test("[P12] The leader limits its comparisons for one entry", () => {
  const leader = start();
  const name = (i: number) => `${"p".repeat(300)}/${i}/`;
  const pending = Array.from({ length: 1000 }, (_, i) => remove(name(i)));
  const lists = (length: number) =>
    Array.from({ length }, (_, i) => txn({ if: [leader.list(name(1000 + i))] }));
  expect(leader.passes(leader.list("r/"), pending, lists(10))).toBe(true);
  expect(leader.passes(leader.list("r/"), pending, lists(1000))).toBe(false);
});

test("[P12] The loser of a conflict does not fail the next transaction", () => {
  const leader = start();
  const loser = txn({ if: [leader.list("r/")], then: [put("r/c")] });
  leader.apply(put("r/b"));
  expect(leader.passes(leader.list("r/"), [], [loser])).toBe(true);
});

const seeds = Array.from(
  { length: Math.ceil(Number(process.env["SEARCHES"] ?? 20) / 10) },
  (_, i) => i + 1,
);

test.each(seeds)("[P12] Random pending commands change no range that passes: seed %i", (seed) => {
  const leader = new Leader();
  const generator = new CommandGenerator(new Random(seed), leader);
  let passed = 0;
  for (let i = 0; i < 200; i++) {
    const pending = generator.nextEntry(3).slice(0, 10);
    // The ranges are single keys, and the gaps between them.
    const keys = leader.storage.state.table.scan(allKeys, "ascending", 8);
    const bounds = ["", ...keys.flatMap(([key]) => [key, nextKey(key)]), "\u{10ffff}"];
    const ranges = bounds
      .slice(1)
      .map((to, at) => [bounds[at]!, to] as const)
      .filter((range) => leader.passes(leader.list(...range), [], pending));
    const before = ranges.map((range) => leader.rows(...range));
    leader.apply(...pending);
    expect(ranges.map((range) => leader.rows(...range))).toEqual(before);
    passed += before.flat().length;
  }
  expect(passed).toBeGreaterThan(50);
});
