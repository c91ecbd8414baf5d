import { beforeAll, describe, expect, test } from "vitest";
import benchmarks from "../../docs/internals/benchmarks.md?raw";
import mainPage from "../../docs/reference/cost.md?raw";
import details from "../../docs/reference/details/cost.md?raw";
import type { Expiry, PutCommand } from "../../src/kv/command.ts";
import { allKeys } from "../../src/kv/key-range.ts";
import type { StateRead } from "../../src/protocol/client.ts";
import type { UsageCounts } from "../../src/protocol/management.ts";
import { dollarsOf, workerDollars } from "../../src/protocol/prices.ts";
import { freePerDay, logGigabyteDollars, peers } from "./prices.ts";
import { QuietGroup } from "./quiet-group.ts";

/**
 * The operations of all replicas of a group of three. An increase raises the bill: change a number
 * only if the reason is known, and correct the manual, where the next tests fail.
 */
const table = `
| | requests | between replicas | rows written | rows read | alarms set | alarms fired | bytes |
|---|--:|--:|--:|--:|--:|--:|--:|
| 256 deletes, one after the other | 528 | 272 | 587 | 633 | 0 | 0 | 297063 |
| 4 deletes of 1,000 keys each, and their compaction | 12 | 8 | 119 | 290 | 9 | 4 | 6688 |
| the erasure of these deletes, after eviction | 0 | 0 | 45 | 1082 | 3 | 3 | 0 |
| 256 puts, one after the other | 528 | 272 | 555 | 588 | 0 | 0 | 342221 |
| the same, with \`ttl\` | 528 | 272 | 555 | 574 | 0 | 0 | 377088 |
| the same, reported by a follower | 784 | 272 | 556 | 590 | 0 | 0 | 429312 |
| 64 batches of 64 puts | 132 | 68 | 400 | 616 | 0 | 0 | 2364288 |
| 1 get | 3 | 0 | 0 | 0 | 0 | 0 | 970 |
| 8 gets in a batch | 3 | 0 | 0 | 0 | 0 | 0 | 2496 |
| 64 gets in a batch | 3 | 0 | 0 | 0 | 0 | 0 | 16556 |
| 1 get at level \`any\` | 1 | 0 | 0 | 0 | 0 | 0 | 431 |
| one hour asleep | 0 | 0 | 0 | 0 | 0 | 0 | 0 |
| 1 get while the group is asleep in memory | 3 | 0 | 0 | 0 | 0 | 0 | 796 |
| the same after eviction from memory | 3 | 0 | 0 | 88 | 0 | 0 | 796 |
| the same from an edge that knows no leader | 3 | 0 | 0 | 94 | 0 | 0 | 1456 |
| 1 scrape of \`/metrics\` after eviction | 3 | 0 | 0 | 85 | 0 | 0 | 3429 |
| a request that wakes the group, until it sleeps again | 10 | 8 | 2 | 1 | 7 | 2 | 3833 |
| a request that wakes the group after eviction | 10 | 8 | 2 | 96 | 7 | 2 | 3863 |
| 1 get that the leader confirms, after eviction | 3 | 2 | 0 | 93 | 0 | 0 | 839 |
| 98 puts, each while the group is asleep in memory | 294 | 196 | 404 | 350 | 0 | 0 | 157345 |
| 98 puts, each after eviction from memory | 490 | 196 | 404 | 19063 | 0 | 0 | 208768 |
| 49 of them from an edge that knows no leader | 294 | 98 | 202 | 9536 | 0 | 0 | 113631 |
| 1 put with an \`Idempotency-Key\` after eviction | 5 | 2 | 4 | 134 | 0 | 0 | 2416 |
| 49 of them with \`ttl\` | 245 | 98 | 199 | 10517 | 0 | 0 | 116493 |
| 1 put after eviction, from an isolate that was idle for over a minute | 6 | 2 | 4 | 290 | 0 | 0 | 2432 |
| the same, with \`SLEEP_AFTER_MS\` at 10000 | 46 | 44 | 2 | 96 | 31 | 26 | 17684 |
| 15 seconds awake without requests | 60 | 60 | 0 | 0 | 40 | 40 | 23040 |
| 32 puts in a batch | 2 | 1 | 2 | 2 | 0 | 0 | 12878 |
| 32 puts and 32 gets in a batch | 3 | 2 | 3 | 3 | 0 | 0 | 38499 |
`;

/** The settings of wrangler.toml. */
const deployed = { HEARTBEAT_MS: "500", ELECTION_MIN_MS: "2000", ELECTION_MAX_MS: "4000" };

const awakeWithoutRequests = "15 seconds awake without requests";
/** Enough for several checkpoints, whose rows many puts share. */
const repetitions = 256;
const oneByOne = `${repetitions} puts, one after the other`;
const expiring = "the same, with `ttl`";
const besideFollower = "the same, reported by a follower";
const batched = "64 batches of 64 puts";

const counted = new Map<string, UsageCounts>();

beforeAll(async () => {
  await countDeletions();
  [written, read] = [0, 0];
  const busy = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "0" });
  const series: readonly (readonly [string, number, () => Promise<void>])[] = [
    [oneByOne, repetitions, () => busy.putOneByOne(puts(1))],
    [expiring, repetitions, () => busy.putOneByOne(puts(1, aMonth))],
    [besideFollower, repetitions, () => busy.putBesideFollower(puts(1))],
    [batched, 64, () => busy.send("1", puts(64))],
  ];
  for (const [what, times, put] of series) {
    const repeat = async (): Promise<void> => {
      for (let n = 0; n < times; n++) await put();
    };
    await repeat();
    await count(busy, what, repeat);
  }
  [written, read] = [0, 0];
  const group = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "1000" });
  await group.send("1", puts(100));
  // Replicas cache keys that they have just written, so the reads need an empty cache.
  await group.evict();
  await group.wake();
  for (const size of [1, 8, 64]) {
    await count(group, nameOf("get", size), () => group.read(gets(size)));
  }
  const any = gets(1).map((get) => Object.assign(get, { level: { type: "any" } }));
  await count(group, "1 get at level `any`", () => group.send("2", any));
  await group.pass(minuteMs);
  await count(group, "one hour asleep", () => group.pass(60 * minuteMs));
  await count(group, "1 get while the group is asleep in memory", async () => {
    await group.read(gets(1));
    await group.pass(minuteMs);
  });
  const thenSleep = (work: () => Promise<unknown>) => async (): Promise<void> => {
    await work();
    await group.pass(minuteMs);
  };
  const countCold = async (what: string, work: () => Promise<unknown>, times = 1): Promise<void> =>
    void counted.set(what, await group.afterEviction(thenSleep(work), times));
  await countCold(coldGet, () => group.read(gets(1)));
  await countCold("the same from an edge that knows no leader", () =>
    group.readAtMembers({ type: "get", key: keyOf(read++), metadataOnly: false }),
  );
  await countCold(coldScrape, async () => expect(await group.scrape()).toBe(3));
  await group.wake();
  await group.pass(minuteMs);
  await count(
    group,
    "a request that wakes the group, until it sleeps again",
    thenSleep(() => group.wake()),
  );
  await countCold(coldWake, () => group.wake());
  await countCold("1 get that the leader confirms, after eviction", () => group.send("1", gets(1)));
  const rarePut = (): Promise<void> => group.send("1", puts(1));
  await count(group, asleepPuts, async () => {
    for (let n = 0; n < rareRepetitions; n++) await thenSleep(rarePut)();
  });
  await countCold(coldPuts, () => group.putFromEdge(puts(1)[0]!, "floor"), rareRepetitions);
  await countCold(
    coldEdgePuts,
    () => group.putFromEdge(puts(1)[0]!, "nothing"),
    rareRepetitions / 2,
  );
  const idempotency = { name: "once", fingerprint: "f" };
  await countCold(coldIdempotentPut, () =>
    group.putFromEdge({ ...puts(1)[0]!, idempotency }, "floor"),
  );
  await thenSleep(() => group.send("1", puts(1, aMonth)))();
  await countCold(
    coldExpiringPuts,
    () => group.putFromEdge(puts(1, aMonth)[0]!, "floor"),
    rareRepetitions / 2,
  );
  await group.pass(minuteMs);
  await countCold(idleEdgePut, () => group.putFromEdge(puts(1)[0]!, "leader"));
  const patient = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "10000" });
  read = written;
  await patient.send("1", puts(1));
  await patient.pass(minuteMs);
  const patientWake = await patient.afterEviction(async () => {
    await patient.wake();
    await patient.pass(minuteMs);
  });
  counted.set("the same, with `SLEEP_AFTER_MS` at 10000", patientWake);
  const awake = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "0" });
  await awake.pass(6000);
  await count(awake, awakeWithoutRequests, () => awake.pass(15_000));
  read = written;
  await awake.send("1", puts(32));
  await awake.evict();
  await awake.wake();
  await awake.send("1", puts(32));
  await count(awake, nameOf("put", 32), () => awake.send("1", puts(32)));
  await count(awake, mixed, () => awake.send("1", [...puts(32), ...gets(32)]));
}, 600_000);

async function countDeletions(): Promise<void> {
  const group = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "1000" });
  for (let n = 0; n < 70; n++) await group.send("1", puts(64));
  const request = () => ({ requestId: `request ${written++}`, floor: 0 });
  await count(group, singleDeletes, async () => {
    for (let n = 0; n < repetitions; n++)
      await group.putOneByOne([{ type: "delete", key: keyOf(read++), ...request() }]);
  });
  await count(group, rangeDeletes, async () => {
    for (let n = 0; n < 4; n++)
      await group.send("1", [{ type: "deleteRange", range: allKeys, limit: 1000, ...request() }]);
    await group.pass(minuteMs);
  });
  counted.set(erasure, await group.afterEviction(() => group.pass(24 * 60 * minuteMs)));
}

const singleDeletes = `${repetitions} deletes, one after the other`;
const rangeDeletes = "4 deletes of 1,000 keys each, and their compaction";
const erasure = "the erasure of these deletes, after eviction";
const minuteMs = 60_000;
const coldGet = "the same after eviction from memory";
const coldScrape = "1 scrape of `/metrics` after eviction";
const coldWake = "a request that wakes the group after eviction";
/** So many share two checkpoints. */
const rareRepetitions = 98;
const asleepPuts = `${rareRepetitions} puts, each while the group is asleep in memory`;
const coldPuts = `${rareRepetitions} puts, each after eviction from memory`;
const coldEdgePuts = `${rareRepetitions / 2} of them from an edge that knows no leader`;
const coldExpiringPuts = `${rareRepetitions / 2} of them with \`ttl\``;
const coldIdempotentPut = "1 put with an `Idempotency-Key` after eviction";
const idleEdgePut = "1 put after eviction, from an isolate that was idle for over a minute";
const aMonth: Expiry = { type: "ttl", ttlMs: 30 * 24 * 60 * minuteMs };
const mixed = "32 puts and 32 gets in a batch";

/** Puts of 100 bytes to new keys. */
const puts = (size: number, expiry?: Expiry): PutCommand[] =>
  Array.from({ length: size }, () => ({
    ...(expiry && { expiry }),
    type: "put",
    requestId: `request ${String(written).padStart(6, "0")}`,
    floor: 0,
    key: keyOf(written++),
    value: new Uint8Array(100),
    contentType: null,
  }));

/** Gets of existing keys that were not read before. */
const gets = (size: number): StateRead[] =>
  Array.from({ length: size }, () => ({ type: "get", key: keyOf(read++), metadataOnly: false }));

const keyOf = (n: number): string => `key ${String(n).padStart(6, "0")}`;
let written = 0;
let read = 0;

const nameOf = (what: string, size: number): string =>
  size === 1 ? `1 ${what}` : `${size} ${what}s in a batch`;

async function count(group: QuietGroup, what: string, work: () => Promise<void>): Promise<void> {
  counted.set(what, await group.during(work));
}

test("The operations of a group are the same in every run", () => {
  const rows = [...counted].map(([what, each]) => [
    what,
    each.requests,
    each.peerRequests,
    each.rowsWritten,
    each.rowsRead,
    each.alarmsSet,
    each.alarmsRung,
    each.bytes,
  ]);
  const [, head, rule] = table.split("\n");
  expect(`\n${head}\n${rule}\n${linesOf(rows)}`).toBe(table);
});

test("docs/internals/benchmarks.md has the operations that users count most", () => {
  const rows = [
    oneByOne,
    batched,
    coldPuts,
    idleEdgePut,
    singleDeletes,
    rangeDeletes,
    erasure,
    "1 get",
    "1 get at level `any`",
    coldWake,
    awakeWithoutRequests,
  ].map((what) => {
    const { requests, rowsWritten, alarmsSet, alarmsRung } = counted.get(what)!;
    return [what, requests, rowsWritten, alarmsSet, alarmsRung];
  });
  expect(benchmarks).toContain(linesOf(rows));
});

test("A million puts cost less than those of Workers KV", () => {
  const dollars = (what: string, size = repetitions): number => {
    const { requests, rows, time } = dollarsOf(counted.get(what)!);
    return workerDollars + (requests + rows + time) / size;
  };
  expect(dollars(oneByOne)).toBeLessThan(4.6);
  expect(dollars(expiring) / dollars(oneByOne)).toBeLessThan(1.1);
  expect(dollars(batched, 64 * 64)).toBeLessThan(0.6);
  expect(dollars(asleepPuts, rareRepetitions)).toBeLessThanOrEqual(5.3);
});

test("A million puts after eviction cost at most 6 % more than those of Workers KV", () => {
  const [, price] = priced("", coldPuts, 1e6 / rareRepetitions, 1e6);
  expect(Number(price)).toBeLessThanOrEqual(1.06 * peers["Workers KV"]!.put);
});

test("Gets in a batch with puts need no requests besides those that carry the entry", () => {
  expect(counted.get(mixed)).toMatchObject({ requests: 3, peerRequests: 2, rowsWritten: 3 });
});

describe("The pages about the cost have the prices", () => {
  const doc = mainPage + details;
  const million = 1e6;

  test("of bulk requests", () => {
    const rows = [
      priced("puts, 64 in a request", batched, million / 64 / 64, million / 64),
      priced(
        "keys deleted 1,000 at a time, with their compaction",
        rangeDeletes,
        million / 4000,
        million / 1000,
      ),
      priced("gets, 64 in a request", nameOf("get", 64), million / 64),
    ];
    expect(doc).toContain(linesOf(rows));
  });

  test("of a group per month", () => {
    const hours = 30 * 24;
    const patient = "the same, with `SLEEP_AFTER_MS` at 10000";
    const rows = [
      priced("no requests", "one hour asleep", hours, 0),
      priced("one get a minute", coldGet, 60 * hours),
      priced("one scrape of `/metrics` a minute", coldScrape, 60 * hours),
      priced("one request a minute that wakes it", coldWake, 60 * hours),
      priced(
        "one request a minute that wakes it, with `SLEEP_AFTER_MS` at 10000",
        patient,
        60 * hours,
      ),
      priced("always awake, without requests", awakeWithoutRequests, 240 * hours, 0),
    ];
    expect(doc).toContain(linesOf(rows));
  });

  test("of the erasures of a month", () => {
    const { requests, rows, time } = dollarsOf(counted.get(erasure)!);
    const dollars = ((requests + rows + time) * 30 * 24) / 18 / million;
    expect(doc.replaceAll(/\s+/g, " ")).toContain(`at least $${dollars.toFixed(3)} a month`);
  });

  test("of logs, and the limits of the free plan", () => {
    const { requests, alarmsRung, rowsWritten, alarmsSet } = counted.get(awakeWithoutRequests)!;
    const invocationsAnHour = 240 * (requests + alarmsRung);
    const rowsAnHour = 240 * (rowsWritten + alarmsSet);
    const millions = (30 * 24 * invocationsAnHour) / 1e6;
    // A million lines have a GB.
    const price = inDollars(millions * logGigabyteDollars);
    const text = doc.replaceAll(/\s+/g, " ");
    expect(text).toContain(`${millions.toFixed(1)} million lines a month, which cost $${price}`);
    const hours = (anHour: number): string => `${(freePerDay / anHour).toFixed(1)} hours`;
    expect(text).toContain(`the daily limit on requests after ${hours(invocationsAnHour)}`);
    expect(text).toContain(`the limit on rows written after ${hours(rowsAnHour)}`);
  });

  test("of other stores", () => {
    const others = Object.entries(peers).map(([name, { put, get, idleMonth }]) => {
      return [name, inDollars(put), inDollars(get), inDollars(idleMonth)];
    });
    expect(doc).toContain(linesOf(others));
  });
});

/** A line: the cost of an operation that occurs so many times, for so many client requests. */
function priced(name: string, what: string, times: number, clients = times): [string, string] {
  const { requests, rows, time } = dollarsOf(counted.get(what)!);
  const all = workerDollars * clients + (requests + rows + time) * times;
  return [name, inDollars(all / 1e6)];
}

const linesOf = (rows: readonly (readonly (string | number)[])[]): string =>
  rows.map((cells) => `| ${cells.join(" | ")} |\n`).join("");

const inDollars = (dollars: number): string => dollars.toFixed(2);
