/**
 * The memory of a replica above its storage. The table of these tests keeps all long values in one buffer, and
 * returns a new copy for each read, as SQLite does.
 */
import { expect, test } from "vitest";
import type {
  ClientCommand,
  Command,
  Expiry,
  PutCommand,
  TransactionCommand,
  TransactionOperation,
} from "../../src/kv/command.ts";
import { allKeys, prefixRange } from "../../src/kv/key-range.ts";
import type { KvTable } from "../../src/kv/table.ts";
import type { ClientRequest, ClientResult } from "../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import { asIndex, asTerm, type Entry } from "../../src/raft/types.ts";
import { Applier } from "../../src/replica/applier.ts";
import type { Driver } from "../../src/replica/driver.ts";
import type { Storage } from "../../src/replica/ports.ts";
import { logLimits } from "../../src/replica/storage/log-compaction.ts";
import { DurableStorage } from "../../src/replica/storage/storage.ts";
import { executeBatch } from "../support/replica/active-member.ts";
import { DriverHarness, withMembers } from "../support/replica/driver-harness.ts";
import { MemoryDisk } from "../support/replica/memory-storage.ts";
import { RetainedMemory } from "../support/measuring/retained-memory.ts";
import { MemoryDatabase } from "../support/storage/sqlite.ts";
import { startDriver } from "../support/replica/start-driver.ts";

const longValue = new Uint8Array(1024 * 1024).fill(7);
const shortValue = new Uint8Array(1);

const times = <T>(count: number, create: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => create(i));

let requestCount = 0;
const newId = () => ({ requestId: `r${requestCount++}`, floor: 0 });

const put = (key: string, value: Uint8Array, expiry?: Expiry): PutCommand => ({
  type: "put",
  ...newId(),
  key,
  value,
  contentType: null,
  ...(expiry && { expiry }),
});

const transaction = (then: TransactionOperation[]): TransactionCommand => ({
  type: "transaction",
  ...newId(),
  if: [],
  then,
  else: [],
});

const getOf = (key: string): TransactionCommand => transaction([{ type: "get", key }]);

const deleteRange = (prefix: string): ClientCommand => ({
  type: "deleteRange",
  ...newId(),
  range: prefixRange(prefix),
  limit: 1000,
});

const revoke = (lease: string): ClientCommand => ({ type: "revoke", ...newId(), lease });

class Store {
  readonly storage: Storage;
  /** The number of changed keys in each call of `save`. */
  readonly savedKeys: number[] = [];
  /** The revisions after which changes were read from the storage. */
  readonly changeReads: number[] = [];
  #memory: RetainedMemory | null = null;

  constructor() {
    const storage = new MemoryDisk().found(["1"]).open();
    const { table, machine } = storage.state;
    const copying: KvTable = {
      ...table,
      get: (key) => {
        this.#memory?.sample();
        const row = table.get(key);
        return row && { ...row, value: row.value.slice() };
      },
      put: (key, row) => {
        const isLong = row.value.byteLength === longValue.byteLength;
        table.put(key, isLong ? { ...row, value: longValue } : row);
      },
    };
    const counting = withMembers(machine, {
      save: (state, records, changes) => {
        this.savedKeys.push(changes.flatMap(({ keys }) => keys).length);
        machine.save(state, records, changes);
      },
      changesAfter: (revision) => {
        this.changeReads.push(revision);
        return machine.changesAfter(revision);
      },
    });
    const state = withMembers(storage.state, { table: copying, machine: counting });
    this.storage = withMembers<Storage>(storage, { state });
  }

  /** Returns the most memory that was reachable at a read of the table, in MB. */
  peakMbOf(work: () => unknown): number {
    const memory = new RetainedMemory(8);
    this.#memory = memory;
    work();
    this.#memory = null;
    return memory.peakMb;
  }
}

class Follower extends Store {
  readonly applier = new Applier(
    this.storage,
    { dedupWindow: 32_768, entriesPerConsistencyCheck: 256 },
    () => {},
  );

  /** Applies entries in one batch. */
  apply(...entries: (readonly Command[])[]): void {
    const first = this.applier.machine.state.appliedIndex + 1;
    const toEntry = (commands: readonly Command[], i: number): Entry => ({
      index: asIndex(first + i),
      term: asTerm(1),
      type: "command",
      data: toBytes(commands),
    });
    this.applier.apply(entries.map(toEntry), []);
  }

  fill(keys: readonly string[], value: Uint8Array, expiry?: Expiry): void {
    for (const key of keys) this.apply([put(key, value, expiry)]);
  }
}

class Leader extends Store {
  readonly driver: Driver = startDriver({
    storage: this.storage,
    limits: { maxInFlightEntries: 1, log: logLimits(2 ** 30) },
    clock: { nowMs: () => 1000, wallMs: () => 1000 },
    abort: (error) => {
      throw error;
    },
  });

  static async start(): Promise<Leader> {
    const leader = new Leader();
    leader.driver.campaign();
    await leader.send([put("first", shortValue)]);
    return leader;
  }

  /** Sends each command in a call of its own, all at once. */
  async send(commands: readonly ClientCommand[]): Promise<ClientResult[]> {
    return (await Promise.all(commands.map((each) => this.driver.writes.write([each])))).flat();
  }

  /** Returns the number of these commands in each entry. All but the first wait for an entry in flight. */
  async entrySizesOf(commands: readonly ClientCommand[]): Promise<number[]> {
    // An earlier entry counts as in flight until a few microtasks after its results.
    await new Promise((resolve) => setImmediate(resolve));
    const { log } = this.storage;
    const first = asIndex(log.last.index + 1);
    const results = await this.send(commands);
    expect(
      results.filter((result) => !("revision" in result) && result.type !== "replayed"),
    ).toEqual([]);
    return log
      .slice(first, log.last.index, Infinity)
      .map(({ data }) => fromBytes<Command[]>(data).filter(({ type }) => type !== "tick").length);
  }
}

const keys = times(48, (i) => `k/${i}`);
const ttl: Expiry = { type: "ttl", ttlMs: 1000 };
const lease: Expiry = { type: "lease", lease: "1" };

test.each<[string, Expiry | undefined, () => Command, number]>([
  ["range delete", undefined, () => deleteRange("k/"), 0],
  ["tick that expires keys", ttl, () => ({ type: "tick", nowMs: 2000 }), 0],
  ["revoked lease", lease, () => revoke("1"), 0],
  [
    "transaction of touches",
    undefined,
    () => transaction(keys.map((key) => ({ type: "touch", key, expiry: ttl }))),
    keys.length,
  ],
  [
    "transaction with conditions and gets",
    undefined,
    () => ({
      ...transaction(keys.map((key) => ({ type: "get", key }))),
      if: keys.map((key) => ({ key, condition: { type: "exists" } })),
    }),
    keys.length,
  ],
])("A %s holds few of the long values that it reads at a time", (_, expiry, command, left) => {
  const follower = new Follower();
  follower.apply([{ type: "grant", ...newId(), ttlMs: 60_000 }]);
  follower.fill(keys, longValue, expiry);
  expect(follower.peakMbOf(() => follower.apply([command()]))).toBeLessThan(8);
  expect(follower.storage.state.table.count(allKeys, 1000)).toBe(left);
});

test("Long values that a command does not hold reach the hash and the results", () => {
  const follower = new Follower();
  const { machine } = follower.applier;
  const values = times(6, (i) => new Uint8Array(600_000).fill(i));
  const ids = times(8, (i) => ({ requestId: `fixed ${i}`, floor: 0 }));
  machine.apply(
    1,
    values.map((value, i) => ({ ...put(`k/${i}`, value), ...ids[i] })),
  );
  const touches = times(5, (i) => ({ type: "touch", key: `k/${i}`, expiry: ttl }) as const);
  const [result] = machine.apply(2, [
    {
      ...transaction([...touches, { type: "get", key: "k/4" }, { type: "delete", key: "k/3" }]),
      ...ids[6],
      if: [{ key: "k/5", condition: { type: "value", value: values[5]! } }],
    },
  ]);
  const got = result?.type === "transaction" ? result.results[5] : null;
  const found = got?.type === "get" ? got.found : null;
  expect({ ...found, value: found?.value?.at(-1) }).toMatchObject({ value: 4, version: 2 });
  expect(follower.storage.state.table.get("k/2")?.value.at(-1)).toBe(2);
  machine.apply(3, [{ ...deleteRange("k/"), ...ids[7] }]);
  // Replicas of all releases with formula 2 compare this hash.
  expect(machine.state.hash).toBe("2.5ab097448b1b6e51");
});

test.each<[string, () => Command[][]]>([
  ["one entry", () => [times(48, () => getOf("k"))]],
  ["many entries", () => times(48, () => [getOf("k")])],
])("A replica keeps no results of %s for which nobody waits", (_, entries) => {
  const follower = new Follower();
  follower.fill(["k"], longValue);
  expect(follower.peakMbOf(() => follower.apply(...entries()))).toBeLessThan(8);
});

test("A replica saves its state between entries that change much", () => {
  const follower = new Follower();
  const prefixes = times(4, (i) => `${i}/`);
  for (const prefix of prefixes)
    follower.apply(times(300, (i) => put(`${prefix}${i}`.padEnd(2048, "x"), shortValue)));
  follower.savedKeys.length = 0;
  follower.apply(...prefixes.map((prefix) => [deleteRange(prefix)]));
  expect(follower.savedKeys).toEqual([300, 300, 300, 300]);
});

test("A replica saves its state between entries that record long results", () => {
  const follower = new Follower();
  follower.fill(["k"], longValue);
  follower.savedKeys.length = 0;
  follower.apply(
    ...times(3, (i) => [{ ...getOf("k"), idempotency: { name: `n${i}`, fingerprint: "f" } }]),
  );
  expect(follower.savedKeys).toHaveLength(3);
});

test("An entry has the writes of about a thousand keys", async () => {
  const leader = await Leader.start();
  const puts = times(1501, (i) => put(`k/${i}`, shortValue));
  expect(await leader.entrySizesOf(puts)).toEqual([1, 1024, 476]);
  const touches = times(128, (i) => ({ type: "touch", key: `k/${i}` }) as const);
  expect(await leader.entrySizesOf(times(13, () => transaction(touches)))).toEqual([1, 8, 4]);
});

test("Range deletes share an entry only if their ranges have few keys", async () => {
  const leader = await Leader.start();
  const prefixes = times(4, (i) => `${i}/`);
  const fill = (count: number): Promise<unknown> =>
    leader.send(prefixes.flatMap((each) => times(count, (i) => put(`${each}${i}`, shortValue))));
  await fill(600);
  expect(await leader.entrySizesOf(prefixes.map(deleteRange))).toEqual([1, 1, 1, 1]);
  await fill(600);
  const inTransactions = prefixes.map((each) =>
    transaction([{ type: "deleteRange", range: prefixRange(each) }]),
  );
  expect(await leader.entrySizesOf(inTransactions)).toEqual([1, 1, 1, 1]);
  await fill(10);
  expect(await leader.entrySizesOf(prefixes.map(deleteRange))).toEqual([1, 3]);
});

test.each([
  [250, [1, 4, 1]],
  [1, [1, 5]],
])("Revoked leases with %i keys each take the entries %j", async (count, sizes) => {
  const leader = await Leader.start();
  const granted = await leader.send(times(6, () => ({ type: "grant", ...newId(), ttlMs: 60_000 })));
  const leases = granted.map((result) => (result.type === "lease" ? result.lease : ""));
  await leader.send(
    leases.flatMap((id) =>
      times(count, (i) => put(`${id}/${i}`, shortValue, { type: "lease", lease: id })),
    ),
  );
  const revokes = leases.map(revoke);
  expect(await leader.entrySizesOf(revokes)).toEqual(sizes);
});

test("Transactions share an entry only if they return few bytes", async () => {
  const leader = await Leader.start();
  await leader.send([put("long", longValue), put("short", shortValue)]);
  expect(await leader.entrySizesOf(times(6, () => getOf("long")))).toEqual([1, 2, 2, 1]);
  expect(await leader.entrySizesOf(times(100, () => getOf("short")))).toEqual([1, 99]);
});

test("The limit of returned bytes counts values that are not applied yet", async () => {
  const leader = await Leader.start();
  const commands = [put("first", shortValue), put("k", new Uint8Array(800_000))];
  const sizes = await leader.entrySizesOf([...commands, ...times(6, () => getOf("k"))]);
  expect(sizes).toEqual([1, 3, 2, 2]);
});

test("The limit of returned bytes counts the values that a transaction puts itself", async () => {
  const leader = await Leader.start();
  const putAndGet = (i: number): TransactionCommand =>
    transaction([
      { type: "put", key: `k/${i}`, value: new Uint8Array(50_000), contentType: null },
      ...times(20, () => ({ type: "get", key: `k/${i}` }) as const),
    ]);
  expect(await leader.entrySizesOf(times(6, putAndGet))).toEqual([1, 2, 2, 1]);
});

test("A new leader assumes that the entries of earlier terms have put long values", async () => {
  const harness = new DriverHarness({ maxInFlightEntries: 1 });
  await harness.lead({ commit: false });
  void harness.driver.writes.write(times(4, () => getOf("k")));
  await harness.settle();
  const { log } = harness.storage;
  const [entry] = log.slice(log.last.index, log.last.index, Infinity);
  expect(fromBytes<Command[]>(entry!.data)).toHaveLength(2);
});

test("The limit of returned bytes counts the recorded results of retries", async () => {
  const leader = await Leader.start();
  const retry = () => ({ ...getOf("k"), idempotency: { name: "n", fingerprint: "f" } });
  for (const command of [put("k", longValue), retry(), put("k", shortValue)])
    await leader.send([command]);
  expect(await leader.entrySizesOf(times(6, retry))).toEqual([1, 2, 2, 1]);
});

test.each<[string, () => ClientRequest]>([
  [
    "lists",
    () => ({
      type: "list",
      range: prefixRange("k"),
      order: "ascending",
      limit: 9,
      fold: null,
      values: true,
    }),
  ],
  ["queries", () => ({ type: "query", if: [], then: [{ type: "get", key: "k" }], else: [] })],
  ["stale reads", () => ({ type: "get", key: "k", metadataOnly: false, level: { type: "any" } })],
  ["transactions", () => getOf("k")],
])("The response to a batch of %s has a few long values", async (_, request) => {
  const leader = await Leader.start();
  await leader.send([put("k", longValue)]);
  const results = await executeBatch(leader.driver, times(20, request));
  expect(toBytes(results).byteLength).toBeGreaterThan(longValue.byteLength);
  expect(toBytes(results).byteLength).toBeLessThan(5 * longValue.byteLength);
  expect(results.at(-1)).toEqual({ type: "dropped" });
});

test("An event does not keep the log entry of its value in memory", async () => {
  const leader = await Leader.start();
  const { feed } = leader.driver;
  const { revision } = feed;
  await leader.driver.writes.write([put("k", shortValue), put("other", new Uint8Array(500_000))]);
  await leader.send([put("k", shortValue)]);
  const page = feed.eventsAfter(revision, prefixRange("k"));
  const events = page.type === "events" ? page.events : [];
  expect(events.map(({ value }) => value?.buffer.byteLength)).toEqual([1, 1]);
});

test("The events of a revision have at most 1 MiB of values that were only touched", () => {
  const follower = new Follower();
  const { feed } = follower.applier;
  const value = new Uint8Array(64 * 1024);
  follower.fill(keys, value);
  const { revision } = feed;
  follower.apply([
    transaction([
      ...keys.map((key) => ({ type: "touch", key }) as const),
      { type: "put", key: "last", value, contentType: null },
    ]),
  ]);
  const page = feed.eventsAfter(revision, allKeys);
  const events = page.type === "events" ? page.events : [];
  expect(events).toHaveLength(keys.length + 1);
  const withValues = events.filter((event) => event.value !== null).map(({ key }) => key);
  expect(withValues).toEqual([...keys.slice(0, 16), "last"]);
});

test("The feed keeps a revision that is too large to store while a few writes follow", () => {
  const follower = new Follower();
  follower.fill(
    times(1000, (i) => String(i).padEnd(2048, "x")),
    shortValue,
  );
  const { feed } = follower.applier;
  const { revision } = feed;
  follower.apply([
    { type: "deleteRange", range: allKeys, limit: 1000, requestId: "all", floor: 0 },
  ]);
  follower.fill(["later"], shortValue);
  expect(feed.eventsAfter(revision, allKeys).type).toBe("events");
});

test("The feed keeps fewer recent changes in memory if they are large", () => {
  const follower = new Follower();
  follower.fill(
    times(500, (i) => String(i).padEnd(2048, "x")),
    shortValue,
  );
  for (const revision of [1, 450]) follower.applier.feed.eventsAfter(revision, allKeys);
  expect(follower.changeReads).toEqual([1]);
});

test("Replaced values leave the memory while the rows in use fit into their cache", () => {
  const storage = new DurableStorage({ sql: new MemoryDatabase(), sync: () => Promise.resolve() });
  const limits = { dedupWindow: 32_768, entriesPerConsistencyCheck: 256 };
  const applier = new Applier(storage, limits, () => {});
  const value = new Uint8Array(10_000);
  const overwrite = (rounds: number): void => {
    for (let round = 0; round < rounds; round++) {
      const index = asIndex(applier.machine.state.appliedIndex + 1);
      const data = toBytes(times(50, (i) => put(`k/${i}`, value)));
      applier.apply([{ index, term: asTerm(1), type: "command", data }], []);
    }
  };
  overwrite(10);
  const memory = new RetainedMemory();
  overwrite(60);
  memory.sample();
  expect(memory.peakMb, "MB after 30 MB of values").toBeLessThan(4);
  // The caches are reachable until here.
  expect(storage.state.table.get("k/0")?.version).toBe(70);
});
