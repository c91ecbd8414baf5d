import { describe, expect, test } from "vitest";
import type { ClientCommand, Command } from "../../../src/kv/command.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { asIndex, asTerm } from "../../../src/raft/types.ts";
import { ExpiredKeys } from "../../../src/replica/writes/expired-keys.ts";
import type { ExpirySweeper } from "../../../src/replica/writes/expiry.ts";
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

    // In a leader, `LockedKeys.guard` cuts the batch at the same place, which would hide a mistake here.
    test("whose end is in the same batch, even if nothing has cut that batch", async () => {
      const { driver, nowMs } = await staged();
      const sweeper: Partial<ExpirySweeper> = {
        nowMs,
        latestMs: nowMs,
        aheadMs: 0,
        expiredKeys: () => [],
      };
      const expiredKeys = new ExpiredKeys({
        machine: driver.machine,
        sweeper: sweeper as ExpirySweeper,
        hasInheritedTick: () => false,
      });
      expect(expiredKeys.planEntry([end, command])).toMatchObject({ length: 1 });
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

describe.each([
  ["key", deletion("z299"), false],
  ["range", rangeDeletion, 0],
])("[X1] A write with a %s does not find", (_, command, deleted) => {
  // In the order of keys, z299 is behind those that a revocation or a tick deletes.
  const keys = [...keysOf("z0", 299), "z299"];
  const attach = (lease: string, names: readonly string[]): ClientCommand[] =>
    names.map((key) => ({ ...put(key), expiry: { type: "lease", lease } }));
  const revocation = (lease: string): ClientCommand => ({
    type: "revoke",
    lease,
    requestId: "revoke",
    floor: 0,
  });

  async function withLease(names: readonly string[]): Promise<[DriverHarness, string]> {
    const bench = await leading();
    const [granted] = await write(bench, { type: "grant", ttlMs: 1000, requestId: "g", floor: 0 });
    const { lease } = granted as { readonly lease: string };
    await write(bench, ...attach(lease, names));
    return [bench, lease];
  }

  test("a key of a lease that is revoked in the same batch", async () => {
    const [bench, lease] = await withLease(keys);
    const results = await write(bench, revocation(lease), command);
    expect(results).toMatchObject([{ type: "revoked" }, { deleted }]);
  });

  test("a key of a lease whose revocation is in flight", async () => {
    const [bench, lease] = await withLease(keys);
    void bench.driver.writes.write([revocation(lease)]);
    expect(await write(bench, command)).toMatchObject([{ deleted }]);
  });

  test("a key of a revoked lease whose last keys were attached just before", async () => {
    const [bench, lease] = await withLease(keys.slice(0, 200));
    const results = await write(
      bench,
      ...attach(lease, keys.slice(200)),
      revocation(lease),
      command,
    );
    expect(results.at(-1)).toMatchObject({ deleted });
  });

  test("a key of the lease of a lock that is released in the same batch", async () => {
    const bench = await leading();
    const lock = { key: "job", lock: "l", floor: 0 };
    const content = { value: new Uint8Array(1), contentType: null, ttlMs: 60_000, holder: "h" };
    const [locked] = await write(bench, {
      type: "acquireLock",
      ...lock,
      ...content,
      requestId: "a",
    });
    const { lease, revision: token } = locked as {
      readonly lease: string;
      readonly revision: number;
    };
    await write(bench, ...attach(lease, keys));
    const release = { ...lock, token, keepsOtherKeys: false, requestId: "r" };
    const results = await write(bench, { type: "releaseLock", ...release }, command);
    expect(results).toMatchObject([{ deleted: true }, { deleted }]);
  });

  test("a key whose lease expires while its put is in flight", async () => {
    const [bench, lease] = await withLease(keys.slice(0, -1));
    // A longer pause would count as an outage, which prolongs the lease.
    for (let i = 0; i < 19; i++) {
      bench.nowMs += 50;
      await write(bench, put(`a${i}`));
    }
    void bench.driver.writes.write(attach(lease, ["z299"]));
    bench.nowMs += 50;
    expect(await write(bench, command)).toMatchObject([{ deleted }]);
  });

  test("a value whose TTL ends while its put is in flight", async () => {
    const bench = await leading();
    const expiry = { type: "ttl", ttlMs: 1000 } as const;
    void bench.driver.writes.write(keys.map((key) => ({ ...put(key), expiry })));
    bench.nowMs += 1000;
    expect(await write(bench, command)).toMatchObject([{ deleted }]);
  });

  test("a key of a lease whose revocation overtakes it during a sweep", async () => {
    const [bench, lease] = await withLease([...keysOf("y", 1200), ...keys]);
    await write(bench, ...keysOf("a", 1100).map((key) => until(bench.nowMs + 10, key)));
    bench.nowMs += 10;
    const waiting = bench.driver.writes.write([
      { ...rangeDeletion, range: { from: "a", to: "b" }, requestId: "first" },
      command,
    ]);
    bench.nowMs += 1;
    const [revoked] = await write(bench, revocation(lease));
    const [, result] = await committed(bench, waiting);
    expect(result).toMatchObject({ deleted });
    expect(revoked).toMatchObject({ type: "revoked" });
  });
});

test("[X1] The revocation of a small lease shares its entry, and other keys are found", async () => {
  const bench = await leading();
  const [granted] = await write(
    bench,
    { type: "grant", ttlMs: 1000, requestId: "g", floor: 0 },
    put("z"),
  );
  const { lease } = granted as { readonly lease: string };
  const before = bench.driver.raft.log.last.index;
  const results = await write(
    bench,
    { ...put("a"), expiry: { type: "lease", lease } },
    { type: "revoke", lease, requestId: "revoke", floor: 0 },
    deletion("a"),
    rangeDeletion,
  );
  expect(results.slice(1)).toMatchObject([{ deleted: 1 }, { deleted: false }, { deleted: 1 }]);
  expect(bench.driver.raft.log.last.index).toBe(before + 1);
});

test("[X1] A range does not wait for the end of a steady flow of revocations", async () => {
  const bench = await leading();
  const { writes, raft } = bench.driver;
  const grant = (requestId: string): ClientCommand => ({
    type: "grant",
    ttlMs: 60_000,
    requestId,
    floor: 0,
  });
  const [large, ...small] = (await write(bench, ...keysOf("g", 9).map(grant))).map(
    (granted) => (granted as { readonly lease: string }).lease,
  );
  const leasedPut = (key: string): ClientCommand => ({
    ...put(key),
    expiry: { type: "lease", lease: large! },
  });
  // While so many keys are getting a lease, the leader cannot tell that a revoked lease is small.
  const revokeBehindPuts = (lease: string): Promise<unknown> =>
    writes.write([
      ...keysOf(`${lease}/`, 256).map(leasedPut),
      { type: "revoke", lease, requestId: `revoke ${lease}`, floor: 0 },
    ]);
  const flow = [revokeBehindPuts(small.pop()!)];
  const deleting = writes.write([rangeDeletion]);
  for (const lease of small) {
    await bench.settle();
    const { index } = raft.log.last;
    flow.push(revokeBehindPuts(lease));
    await bench.settle();
    bench.accept("2", index);
  }
  await bench.settle();
  expect(await promiseState(deleting)).toMatchObject([{ deleted: 0 }]);
  for (const results of await committed(bench, Promise.all(flow)))
    expect(results).toContainEqual(expect.objectContaining({ type: "revoked" }));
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
