/** Damages a random state twice, and compares its salvage with the truth. */
import { isDeepStrictEqual } from "node:util";
import { afterAll, expect, test } from "vitest";
import type { Command } from "../../../src/kv/command.ts";
import { allKeys, isInRange, nextKey } from "../../../src/kv/key-range.ts";
import { Random } from "../../../src/raft/random.ts";
import { deployedLimits } from "../../../src/replica/storage/lsm/tree.ts";
import { Salvage } from "../../../src/replica/storage/salvage.ts";
import { checkpointLimits } from "../../../src/replica/storage/state.ts";
import type { MemoryDatabase } from "../../support/storage/sqlite.ts";
import { utf8 } from "../../support/kv/state-machine-harness.ts";
import { StoredMachine } from "../../support/storage/stored-machine.ts";
import { resetStorageLimits } from "./random-limits.ts";

afterAll(resetStorageLimits);

const pick = <T>(random: Random, all: readonly T[]): T => all[random.between(0, all.length - 1)]!;

/** Returns a replica with several levels of blocks, whose last writes are only in its log. */
function filled(random: Random): StoredMachine {
  const blocks = { blockBytes: 400, firstLevelBlocks: 2, growth: 3, packedValueBytes: 30 };
  Object.assign(deployedLimits, blocks);
  Object.assign(checkpointLimits, { logRowsPerRow: Infinity });
  const replica = new StoredMachine();
  const apply = (draft: object) => {
    const requestId = `request ${replica.applier.machine.state.sequence}`;
    return replica.apply([{ ...draft, requestId, floor: 0 } as Command])[0]!;
  };
  const key = () => `k${random.between(100, 160)}`;
  const value = () => utf8(`${random.between(0, 1e6)}`.repeat(pick(random, [1, 10])));
  const put = () => ({ type: "put", key: key(), value: value(), contentType: null });
  const unused: object[] = [];
  const writes = [
    () => apply(put()),
    () => apply({ ...put(), ...unused.shift() }),
    () => apply({ type: "delete", key: key() }),
    () => {
      const tested = key();
      const present = replica.storage.state.table.get(tested)?.value ?? value();
      const condition = { type: "value", value: present };
      apply({ type: "transaction", if: [{ key: tested, condition }], then: [put()], else: [] });
    },
  ];
  for (let round = 0; round < 12; round++) {
    for (let i = 0; i < 20; i++) pick(random, writes)();
    const [lease, upload] = [`lease ${round}`, `upload ${round}`];
    if (random.between(0, 1) === 0) {
      const granted = apply({ type: "grant", lease, ttlMs: 60_000 }) as { lease: string };
      unused.push({ expiry: { type: "lease", lease: granted.lease } });
    } else {
      apply({ type: "stage", upload, part: 0, data: utf8("large") });
      unused.push({ value: utf8(""), large: { upload, size: 5 } });
    }
    replica.storage.state.checkpoint();
  }
  for (let i = random.between(0, 12); i > 0; i--) pick(random, writes)();
  replica.storage.saveAsleepRow();
  return replica;
}

/** Returns a statement that deletes a row, or changes one of its columns. */
function drawDamage(random: Random, sql: MemoryDatabase): string {
  const wrongByte = (column: string): string => {
    const at = `(${random.between(0, 999)} % max(1, length(${column})))`;
    return `${column} = CAST(substr(${column}, 1, ${at}) || 'z' || substr(${column}, ${at} + 2) AS BLOB)`;
  };
  const [table, id, changes, newest = 1000] = pick<[string, string, string[], number?]>(random, [
    ["blocks", "id", []],
    ["blocks", "id", ["part_0", "part_1", "starts", "first"].map(wrongByte)],
    ["blocks", "id", ["level = level + 1", "map = map + 1"]],
    ["long_values", "id", [wrongByte("data")]],
    ["parts", "upload", [wrongByte("data")]],
    ["log", "first_index", [wrongByte("entries")], 12],
    ["machine", "applied_index", [wrongByte("records"), "revision = 1", "retention = NULL"], 2],
  ]);
  const query = `SELECT quote(${id}) AS id FROM ${table} ORDER BY ${table}.${id} DESC LIMIT ${newest}`;
  const rows = sql.exec<{ id: string }>(query).toArray();
  if (rows.length === 0) return drawDamage(random, sql);
  const updates = changes.map((change) => `UPDATE OR IGNORE ${table} SET ${change}`);
  return `${pick(random, [`DELETE FROM ${table}`, ...updates])} WHERE ${id} = ${pick(random, rows).id}`;
}

function read(sql: MemoryDatabase) {
  const salvage = new Salvage(sql);
  const rows = [];
  for (let last: string | null = ""; last !== null;) {
    const page = salvage.rows({ from: nextKey(last), to: null }, 2000);
    rows.push(...page.rows);
    last = page.end;
  }
  return { found: new Map(rows), skipped: salvage.skipped };
}

/** .ci/soak runs more of them. */
const seeds = Array.from({ length: Number(process.env["SEARCHES"] ?? 40) / 4 }, (_, i) => i + 1);

test.each(seeds)("[J6] A salvage names each wrong key after two damages, seed %i", (seed) => {
  const random = new Random(seed);
  const { sql, storage } = filled(random);
  const { state } = storage;
  const truth = new Map(state.openView(state.machine.state.revision).rows(allKeys, Infinity).rows);
  expect(read(sql)).toEqual({ found: truth, skipped: [] });
  let bounded = 0;
  for (let trial = 0; trial < 80; trial++) {
    const copy = sql.copy();
    const damages = [drawDamage(random, sql), drawDamage(random, sql)];
    for (const statement of damages) copy.exec(statement);
    const { found, skipped } = read(copy);
    const unnamed = [...new Set([...truth.keys(), ...found.keys()])].filter(
      (key) =>
        !skipped.some((range) => isInRange(key, range)) &&
        !isDeepStrictEqual(found.get(key), truth.get(key)),
    );
    expect(unnamed, damages.join("; ")).toEqual([]);
    if (!isDeepStrictEqual(skipped, [allKeys])) bounded++;
  }
  expect(bounded, "salvages that do not name all keys").toBeGreaterThan(0);
});
