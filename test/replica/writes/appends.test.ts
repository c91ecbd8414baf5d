/** The leader's numbers for appends, while its clock stands still and earlier commands are not applied yet. */
import { expect, test } from "vitest";
import { keyOfAppend } from "../../../src/kv/appends.ts";
import type { ClientCommand, TransactionOperation } from "../../../src/kv/command.ts";
import type { ClientResult } from "../../../src/protocol/client.ts";
import { addsData } from "../../../src/replica/writes/growth.ts";
import { DriverHarness, put } from "../../support/replica/driver-harness.ts";

const value = { value: new Uint8Array(), contentType: null };
const append = { type: "append", key: "log/", ...value } as const;
const futureKey = "log/0000000009000000";

let ids = 0;

const transaction = (...then: TransactionOperation[]): ClientCommand => ({
  type: "transaction",
  requestId: `t${++ids}`,
  floor: 0,
  if: [],
  then,
  else: [],
});

/** Writes a batch, and lets a follower acknowledge all entries. Returns the key of each last append, or else the type of the result. */
async function write(bench: DriverHarness, ...commands: ClientCommand[]): Promise<string[]> {
  const results: ClientResult[] = [];
  void bench.driver.writes.write(commands).then((all) => results.push(...all));
  await bench.settle();
  while (results.length === 0) {
    bench.accept("2", bench.driver.raft.log.last.index);
    await bench.settle();
  }
  return results.map((result, i) => {
    const command = commands[i]!;
    const branch = command.type === "transaction" ? command.then : [];
    const at = branch.lastIndexOf(append);
    return result.type === "transaction" && at >= 0
      ? keyOfAppend(branch, at, result.results)
      : result.type;
  });
}

async function leading(): Promise<DriverHarness> {
  const bench = new DriverHarness();
  await bench.lead();
  return bench;
}

/** More appends than two milliseconds have numbers. */
const manyAppends = (): ClientCommand[] =>
  Array.from({ length: 16 }, () => transaction(...Array.from({ length: 128 }, () => append)));

const trim = { type: "deleteRange", range: { from: "log/", to: "log0" } } as const;

test("[Z2] Numbers rise after a restart, although the log is empty and the clock is behind", async () => {
  const bench = await leading();
  const commands = Array.from({ length: 20 }, () =>
    transaction(...Array.from({ length: 127 }, () => append), trim),
  );
  const last = (await write(bench, ...commands)).at(-1)!;
  expect(last).toBe("log/0000000001002539");
  const next = new DriverHarness({ disk: bench.disk, nowMs: 500 });
  await next.lead();
  await next.settle();
  expect(await write(next, transaction(append))).toEqual(["log/0000000001003000"]);
});

test("[Z2] A new leader numbers after the entries that it has not applied yet", async () => {
  const bench = await leading();
  void bench.driver.writes.write(manyAppends());
  await bench.settle();
  const next = new DriverHarness({ disk: bench.disk, nowMs: 500 });
  await next.lead({ commit: false });
  expect(await write(next, transaction(append))).toEqual(["log/0000000001002048"]);
});

test("[Z2] A leader that is elected again numbers after the entries of the leaders in between", async () => {
  const bench = await leading();
  await write(bench, transaction(append));
  bench.depose();
  await bench.lead();
  await bench.settle();
  expect(await write(bench, transaction(append))).toEqual(["log/0000000001001000"]);
});

test("[Z3] An append is refused after a put of a later entry: pending, in its batch, or in its transaction", async () => {
  const bench = await leading();
  void bench.driver.writes.write([put("future", futureKey)]);
  expect(await write(bench, transaction(append))).toEqual(["refused"]);

  const batch = [put("future", futureKey), transaction(append)];
  expect(await write(await leading(), ...batch)).toEqual(["put", "refused"]);

  const both = transaction({ type: "put", key: futureKey, ...value }, append);
  expect(await write(await leading(), both)).toEqual(["refused"]);
});

test("[Z3] No key of a client can turn a refusal into a success", async () => {
  const bench = await leading();
  await write(bench, put("5", "\0"), put("future", futureKey));
  expect(await write(bench, transaction(append))).toEqual(["refused"]);
});

test("An append adds data, even if its transaction deletes the key that equals its prefix", () => {
  const stored = { table: { get: () => null }, keepsHistory: false };
  expect(addsData(transaction(append, { type: "delete", key: append.key }), stored)).toBe(true);
});

test("[Z3] Other keys neither refuse an append nor hide a later entry", async () => {
  const bench = await leading();
  const others = Array.from({ length: 100 }, (_, i) => put(`other ${i}`, `log/${i + 1}/title`));
  await write(bench, ...others.slice(1), put("text", "log/title"), put("long", `${futureKey}0`));
  expect(await write(bench, transaction(append))).toEqual(["log/0000000001000000"]);

  await write(bench, put("future", futureKey));
  expect(await write(bench, transaction(append))).toEqual(["refused"]);
  await write(bench, others[0]!);
  expect(await write(bench, transaction(append))).toEqual(["refused"]);
});

/** More keys than one scan returns. */
const manyKeys = (prefix: string): ClientCommand[] =>
  Array.from({ length: 101 }, (_, i) => put(`${prefix}${i}`, `${prefix}${i}`));

test("[Z3] Many other keys refuse no append, and hide no later entry from one side", async () => {
  const bench = await leading();
  await write(bench, ...manyKeys("log/1/"));
  expect(await write(bench, transaction(append))).toEqual(["log/0000000001000000"]);
  await write(bench, put("last", "log/2000000000000000"));
  expect(await write(bench, transaction(append))).toEqual(["refused"]);
});

test("[Z3] An append never overwrites an entry, even if other keys surround it", async () => {
  const bench = await leading();
  const entry = put("entry", "log/0000000001000001");
  await write(bench, ...manyKeys("log/0000000001000000/"), entry, ...manyKeys("log/9/"));
  expect(await write(bench, transaction(append), transaction(append))).toEqual([
    "log/0000000001000000",
    "refused",
  ]);
});

test("[Z3] An append waits for a pending restore, which can bring a later entry", async () => {
  const bench = await leading();
  const step = { session: "s", floor: 0 };
  const keys = [{ key: futureKey, ...value }];
  await write(
    bench,
    { type: "openPiece", restore: "r", piece: 1, requestId: "open", ...step },
    { type: "stageKeys", keys, progress: { lines: 1, digest: "" }, requestId: "stage", ...step },
  );
  const counts = { imported: 1, leased: 0, expired: 0 };
  const end = { type: "endPiece", counts, total: 1, requestId: "end", ...step } as const;
  const late = transaction(append);
  expect(await write(bench, end, late)).toEqual(["keysReplaced", "dropped"]);
  expect(await write(bench, late)).toEqual(["refused"]);
});

test("[Z4] A retry gets the first key, even if its own number is refused", async () => {
  const bench = await leading();
  const command = transaction(append, append);
  const first = await write(bench, command);
  bench.nowMs += 1000;
  expect(await write(bench, command)).toEqual(first);
  await write(bench, put("future", futureKey));
  expect(await write(bench, command)).toEqual(first);
  expect(bench.driver.storage.state.table.count(trim.range, 10)).toBe(3);
});

test("[Z2] An append that has waited for a sweep gets a number after those that have overtaken it", async () => {
  const bench = await leading();
  const expiry = { type: "ttl", ttlMs: 1000 } as const;
  await write(bench, ...Array.from({ length: 1100 }, (_, i) => ({ ...put(`z${i}`), expiry })));
  bench.nowMs += 1000;
  const range = { type: "deleteRange", range: { from: "z", to: null } } as const;
  const waiting = write(bench, transaction(range, append));
  const [overtaking] = await write(bench, transaction(append));
  expect((await waiting)[0]! > overtaking!).toBe(true);
});
