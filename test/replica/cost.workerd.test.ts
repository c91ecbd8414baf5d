import { beforeAll, describe, expect, test } from "vitest";
import doc from "../../docs/cost.md?raw";
import type { Expiry, PutCommand } from "../../src/kv/command.ts";
import type { ClientRequest } from "../../src/protocol/client.ts";
import type { UsageCounts } from "../../src/protocol/management.ts";
import { dollarsOf, workerDollars } from "../../src/protocol/prices.ts";
import { freePerDay, logGigabyteDollars, peers } from "./prices.ts";
import { QuietGroup } from "./quiet-group.ts";

/**
 * The operations of all replicas of a group of three. An increase raises the bill: change a number
 * only if the reason is known, and correct docs/cost.md, where the next tests fail.
 */
const table = `
| | requests | between replicas | rows written | rows read | alarms set | alarms fired | bytes |
|---|--:|--:|--:|--:|--:|--:|--:|
| 256 puts, one after the other | 768 | 512 | 801 | 798 | 0 | 0 | 429824 |
| the same, with \`ttl\` | 768 | 512 | 795 | 798 | 0 | 0 | 464640 |
| the same, reported by a follower | 1024 | 512 | 798 | 816 | 0 | 0 | 499456 |
| 64 batches of 64 puts | 192 | 128 | 492 | 714 | 0 | 0 | 2386176 |
| 1 get | 3 | 0 | 0 | 0 | 0 | 0 | 938 |
| 8 gets in a batch | 3 | 0 | 0 | 0 | 0 | 0 | 2464 |
| 64 gets in a batch | 3 | 0 | 0 | 0 | 0 | 0 | 16524 |
| 1 get at level \`any\` | 1 | 0 | 0 | 0 | 0 | 0 | 415 |
| one hour asleep | 0 | 0 | 0 | 0 | 0 | 0 | 0 |
| 1 get while the group is asleep in memory | 3 | 0 | 0 | 0 | 0 | 0 | 764 |
| the same after eviction from memory | 3 | 0 | 0 | 5 | 0 | 0 | 760 |
| the same from an edge that knows no leader | 3 | 0 | 0 | 15 | 0 | 0 | 1356 |
| 1 scrape of \`/metrics\` after eviction | 3 | 0 | 0 | 0 | 0 | 0 | 2808 |
| a request that wakes the group, until it sleeps again | 7 | 6 | 0 | 1 | 5 | 2 | 2515 |
| a request that wakes the group after eviction | 16 | 14 | 6 | 31 | 7 | 2 | 5313 |
| 1 put while the group is asleep in memory | 7 | 6 | 9 | 23 | 5 | 2 | 2897 |
| 1 put after eviction from memory | 16 | 14 | 15 | 48 | 7 | 2 | 5695 |
| the same, with \`SLEEP_AFTER_MS\` at 10000 | 52 | 50 | 6 | 21 | 31 | 26 | 18021 |
| 15 seconds awake without requests | 60 | 60 | 0 | 0 | 40 | 40 | 21180 |
| 32 puts in a batch | 3 | 2 | 3 | 3 | 0 | 0 | 18918 |
| 32 puts and 32 gets in a batch | 3 | 2 | 3 | 3 | 0 | 0 | 26953 |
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
  const busy = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "0" });
  const series: readonly (readonly [string, number, () => Promise<void>])[] = [
    [oneByOne, repetitions, () => busy.putOneByOne(puts(1))],
    [
      expiring,
      repetitions,
      () => busy.putOneByOne(puts(1, { type: "ttl", ttlMs: 30 * 24 * 60 * minuteMs })),
    ],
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
  await group.evict();
  await count(group, coldGet, async () => {
    await group.read(gets(1));
    await group.pass(minuteMs);
  });
  await group.evict();
  await count(group, "the same from an edge that knows no leader", async () => {
    await group.readAtMembers({ type: "get", key: keyOf(read++), metadataOnly: false });
    await group.pass(minuteMs);
  });
  await group.evict();
  await count(group, coldScrape, async () => {
    expect(await group.scrape()).toBe(3);
    await group.pass(minuteMs);
  });
  await group.wake();
  await group.pass(minuteMs);
  await count(group, "a request that wakes the group, until it sleeps again", async () => {
    await group.send("1", gets(1));
    await group.pass(minuteMs);
  });
  await group.evict();
  await count(group, coldWake, () => getFromNothing(group));
  await count(group, asleepPut, async () => {
    await group.send("1", puts(1));
    await group.pass(minuteMs);
  });
  await group.evict();
  await count(group, coldPut, async () => {
    await group.wake();
    await group.send("1", puts(1));
    await group.pass(minuteMs);
  });
  const patient = await QuietGroup.found({ ...deployed, SLEEP_AFTER_MS: "10000" });
  read = written;
  await patient.send("1", puts(1));
  await patient.pass(minuteMs);
  await patient.evict();
  await count(patient, "the same, with `SLEEP_AFTER_MS` at 10000", () => getFromNothing(patient));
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

const minuteMs = 60_000;
const coldGet = "the same after eviction from memory";
const coldScrape = "1 scrape of `/metrics` after eviction";
const coldWake = "a request that wakes the group after eviction";
const asleepPut = "1 put while the group is asleep in memory";
const coldPut = "1 put after eviction from memory";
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
const gets = (size: number): ClientRequest[] =>
  Array.from({ length: size }, () => ({ type: "get", key: keyOf(read++), metadataOnly: false }));

const keyOf = (n: number): string => `key ${String(n).padStart(6, "0")}`;
let written = 0;
let read = 0;

const nameOf = (what: string, size: number): string =>
  size === 1 ? `1 ${what}` : `${size} ${what}s in a batch`;

async function getFromNothing(group: QuietGroup): Promise<void> {
  await group.wake();
  await group.send("1", gets(1));
  await group.pass(minuteMs);
}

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

test("docs/cost.md has the operations that users count most", () => {
  const rows = [
    oneByOne,
    batched,
    "1 get",
    "1 get at level `any`",
    coldWake,
    awakeWithoutRequests,
  ].map((what) => {
    const { requests, rowsWritten, alarmsSet, alarmsRung } = counted.get(what)!;
    return [what, requests, rowsWritten, alarmsSet, alarmsRung];
  });
  expect(doc).toContain(linesOf(rows));
});

test("A million puts cost less than those of Workers KV", () => {
  const dollars = (what: string, size = repetitions): number => {
    const { requests, rows, time } = dollarsOf(counted.get(what)!);
    return workerDollars + (requests + rows + time) / size;
  };
  expect(dollars(oneByOne)).toBeLessThan(4.6);
  expect(dollars(expiring) / dollars(oneByOne)).toBeLessThan(1.1);
  expect(dollars(batched, 64 * 64)).toBeLessThan(0.6);
});

test("Gets in a batch with puts need no requests of their own", () => {
  const alone = counted.get(nameOf("put", 32))!;
  const { requests, peerRequests, rowsWritten } = alone;
  expect(counted.get(mixed)).toMatchObject({ requests, peerRequests, rowsWritten });
});

describe("docs/cost.md has the prices", () => {
  const million = 1e6;

  test("of a million requests", () => {
    const rows = [
      priced("puts, one after the other", oneByOne, million / repetitions, million),
      priced("the same, reported by a follower", besideFollower, million / repetitions, million),
      priced("puts, 64 in a batch", batched, million / 64 / 64, million),
      priced("puts to a namespace that sleeps", asleepPut, million),
      priced("the same, after eviction from memory", coldPut, million),
      priced("single gets", nameOf("get", 1), million),
      priced("gets, 64 in a batch", nameOf("get", 64), million / 64, million),
      priced("gets at level `any`", "1 get at level `any`", million),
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
      priced("one get a minute that wakes it", coldWake, 60 * hours),
      priced(patient, patient, 60 * hours),
      priced("always awake, without requests", awakeWithoutRequests, 240 * hours, 0),
    ];
    expect(doc).toContain(linesOf(rows));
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
    expect(text).toContain(`the limit of requests after ${hours(invocationsAnHour)}`);
    expect(text).toContain(`that of rows after ${hours(rowsAnHour)}`);
  });

  test("of other stores", () => {
    const own = (put: string, writes: number, reads: number): string[] => [
      priced("", put, million / writes, million)[1],
      priced("", nameOf("get", reads), million / reads, million)[1],
      inDollars(0),
    ];
    const others = Object.entries(peers).map(([name, { put, get, idleMonth }]) => {
      return [name, inDollars(put), inDollars(get), inDollars(idleMonth)];
    });
    const rows = [
      ["quorumkv, one after the other", ...own(oneByOne, 256, 1)],
      ["quorumkv, 64 in a batch", ...own(batched, 64 * 64, 64)],
    ];
    expect(doc).toContain(linesOf([...rows, ...others]));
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
