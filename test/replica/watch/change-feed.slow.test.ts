import { beforeEach, describe, expect, test } from "vitest";
import type {
  ClientCommand,
  NewValue,
  TransactionOperation,
  TransactionCommand,
} from "../../../src/kv/command.ts";
import { allKeys, nextKey, prefixRange } from "../../../src/kv/key-range.ts";
import type { ClientResult } from "../../../src/protocol/client.ts";
import { maxWatchPageBytes, maxWatchedValueBytes } from "../../../src/protocol/limits.ts";
import type { WatchEvent } from "../../../src/protocol/watch/messages.ts";
import { Random } from "../../../src/raft/random.ts";
import type { EventsPage } from "../../../src/replica/watch/change-feed.ts";
import { utf8 } from "../../support/kv/state-machine-harness.ts";
import { nothing } from "../../support/raft/persist.ts";
import { RealStore } from "../../support/edge/real-store.ts";

let store: RealStore;

/** Replaces the store by an empty one. */
async function begin(): Promise<void> {
  store = new RealStore("feed");
  // The replica leads once its vote is durable.
  await new Promise((resolve) => setImmediate(resolve));
}

beforeEach(begin);

/** A command without its request id. */
type CommandDraft = ClientCommand extends infer C
  ? C extends ClientCommand
    ? Omit<C, "requestId" | "floor">
    : never
  : never;

let requests = 0;

const withRequestId = (command: CommandDraft): ClientCommand => ({
  ...command,
  requestId: `${requests++}`,
  floor: 0,
});

/** Writes commands in a single log entry. */
async function write(...commands: CommandDraft[]): Promise<ClientResult[]> {
  const commandsWithIds = commands.map(withRequestId);
  const results = await store.driver.writes.write(commandsWithIds);
  expect(store.faults).toEqual([]);
  return results;
}

const valued = (value: string, more: Partial<NewValue> = {}): NewValue => ({
  value: utf8(value),
  contentType: null,
  ...more,
});

const put = (key: string, value: string, more: Partial<NewValue> = {}) =>
  ({ type: "put", key, ...valued(value, more) }) as const;

const remove = (key: string) => ({ type: "delete", key }) as const;

const increment = (key: string, by = 1) => ({ type: "increment", key, by }) as const;

const touch = (key: string) =>
  ({ type: "touch", key, expiry: { type: "ttl", ttlMs: 60_000 } }) as const;

const transaction = (
  then: readonly TransactionOperation[],
  more: Partial<Pick<TransactionCommand, "if" | "else">> = {},
) => ({ type: "transaction", if: [], then, else: [], ...more }) as const;

/** A condition that is false. */
const never = [{ key: "nobody", condition: { type: "exists" } }] as const;

function pageAfter(revision: number, range = allKeys): Extract<EventsPage, { type: "events" }> {
  const page = store.driver.feed.eventsAfter(revision, range);
  if (page.type !== "events") throw new Error(`all up to ${page.revision} is compacted`);
  return page;
}

/** Returns all events after a revision, page by page. */
function allAfter(revision: number, range = allKeys): readonly WatchEvent[] {
  const { events, upTo } = pageAfter(revision, range);
  return upTo === store.driver.feed.revision ? events : [...events, ...allAfter(upTo, range)];
}

/**
 * Formats an event like `5 put a=x v2`, with its content type and metadata, and `.` after the last
 * of a revision.
 */
function describeEvent(event: WatchEvent): string {
  const { type, key, revision, version, value, contentType, metadata, isLast } = event;
  const head = `${revision} ${type} ${key}`;
  const last = isLast ? "." : "";
  if (type !== "put") {
    expect({ version, value, contentType, metadata }).toEqual(valueless);
    return `${head}${last}`;
  }
  const text = value === null ? "?" : new TextDecoder().decode(value);
  return [`${head}=${text} v${version}`, contentType, metadata].filter(Boolean).join(" ") + last;
}

const valueless = { version: 0, value: null, contentType: null, metadata: null };

const eventsAfter = (revision: number, range = allKeys): string[] =>
  allAfter(revision, range).map(describeEvent);

/** Compacts the whole log. */
function compactLog(): void {
  const { log } = store.storage;
  store.storage.persist({ ...nothing, compactTo: log.last });
  expect(log.base).toEqual(log.last);
}

/** Returns the event of a put while only the log has the value, and after the log is compacted. */
async function fromRowAndLog(after: number, key: string): Promise<string[]> {
  const range = { from: key, to: nextKey(key) };
  const fromRow = eventsAfter(after, range);
  // Without the row, only the log has the value.
  await write(remove(key));
  const [fromLog] = eventsAfter(after, range);
  expect(fromLog).toBe(fromRow[0]);
  compactLog();
  const [compacted] = eventsAfter(after, range);
  return [fromLog!, compacted!];
}

describe("The event", () => {
  test("of a put has the value, content type and metadata while they are stored", async () => {
    await write(put("a", "x", { contentType: "text/plain", metadata: '{"m":1}' }));
    expect(await fromRowAndLog(0, "a")).toEqual([
      '1 put a=x v1 text/plain {"m":1}.',
      "1 put a=? v1.",
    ]);
  });

  test("of an empty value differs from that of an omitted one", async () => {
    await write(put("a", ""));
    expect(await fromRowAndLog(0, "a")).toEqual(["1 put a= v1.", "1 put a=? v1."]);
  });

  test("of a value that was uploaded in parts omits the value", async () => {
    await write({ type: "stage", upload: "u", part: 0, data: new Uint8Array(10) });
    const large = { upload: "u", size: 10 };
    await write(put("a", "", { large, contentType: "text/plain", metadata: "7" }));
    expect(eventsAfter(0)).toEqual(["1 put a=? v1 text/plain 7."]);
    await write(put("a", "x"));
    expect(eventsAfter(0)).toEqual(["1 put a=? v1 text/plain 7.", "2 put a=x v2."]);
  });

  test("of a value over the size limit omits the value", async () => {
    const [most, more] = ["x".repeat(maxWatchedValueBytes), "x".repeat(maxWatchedValueBytes + 1)];
    await write(put("a", most, { contentType: "text/plain" }));
    await write(put("a", more, { contentType: "text/plain" }));
    const expected = [`1 put a=${most} v1 text/plain.`, "2 put a=? v2 text/plain."];
    expect(eventsAfter(0)).toEqual(expected);
    await write(remove("a"));
    expect(eventsAfter(0).slice(0, 2)).toEqual(expected);
  });

  test("of each put to the same key has its own value", async () => {
    for (const value of ["x", "y", "z"]) await write(put("a", value));
    expect(eventsAfter(0)).toEqual(["1 put a=x v1.", "2 put a=y v2.", "3 put a=z v3."]);
    compactLog();
    expect(eventsAfter(0)).toEqual(["1 put a=? v1.", "2 put a=? v2.", "3 put a=z v3."]);
    await write(put("a", "!"));
    expect(eventsAfter(2)).toEqual(["3 put a=? v3.", "4 put a=! v4."]);
  });

  test("of a delete is missing if the key had no value", async () => {
    await write(put("a", "x"));
    await write(remove("a"));
    await write(remove("a"));
    await write(put("a", "y"));
    expect(eventsAfter(0)).toEqual(["1 put a=x v1.", "2 delete a.", "3 put a=y v1."]);
  });

  test("of each command in a log entry has its own revision", async () => {
    await write(put("a", "1"), put("b", "2"), remove("a"), put("a", "3"), put("b", "4"));
    expect(eventsAfter(0)).toEqual([
      "1 put a=1 v1.",
      "2 put b=2 v1.",
      "3 delete a.",
      "4 put a=3 v1.",
      "5 put b=4 v2.",
    ]);
  });

  test("of a refused write is missing", async () => {
    await write(put("a", "x"));
    const condition = { type: "absent" } as const;
    await write({ ...put("a", "y"), condition }, put("b", "z"));
    await write(put("a", "!"));
    expect(eventsAfter(0)).toEqual(["1 put a=x v1.", "2 put b=z v1.", "3 put a=! v2."]);
  });

  test("of a deleted range comes for each key", async () => {
    await write(put("a", "1"), put("b", "2"), put("c", "3"), put("d", "4"));
    await write({ type: "deleteRange", range: { from: "b", to: "d" }, limit: 9 });
    expect(eventsAfter(4)).toEqual(["5 delete b", "5 delete c."]);
  });

  test("of an expired value is `expire`", async () => {
    const { driver } = store;
    await write(put("a", "x", { expiry: { type: "ttl", ttlMs: 1000 } }), put("b", "y"));
    expect(eventsAfter(0)).toEqual(["1 put a=x v1.", "2 put b=y v1."]);
    // A leader proposes a tick in the same entry before the next write.
    const nowMs = driver.machine.state.nowMs + 1000;
    await driver.writes.write([
      { type: "tick", nowMs } as never,
      { ...put("c", "z"), requestId: "c", floor: 0 },
      { ...put("c", "!"), requestId: "d", floor: 0 },
    ]);
    expect(eventsAfter(2)).toEqual(["3 expire a.", "4 put c=z v1.", "5 put c=! v2."]);
  });

  test("of a lock has its value, and the end of its lease deletes the keys", async () => {
    const [locked] = await write({
      type: "acquireLock",
      key: "l",
      lock: "lock",
      holder: "holder",
      ...valued("me", { contentType: "text/plain" }),
      ttlMs: 5000,
    });
    const { lease } = locked as { readonly lease: string };
    await write(put("m", "mine", { expiry: { type: "lease", lease } }));
    await write({ type: "revoke", lease });
    expect(eventsAfter(0)).toEqual([
      "1 put l=me v1 text/plain.",
      "2 put m=mine v1.",
      "3 delete l",
      "3 delete m.",
    ]);
    compactLog();
    expect(eventsAfter(0)[0]).toBe("1 put l=? v1.");
  });
});

describe("The events of a transaction", () => {
  test("have one revision", async () => {
    await write(put("a", "x"), put("b", "y"));
    await write(
      transaction([
        { type: "get", key: "a" },
        put("c", "1", { contentType: "text/plain" }),
        remove("a"),
        put("b", "2"),
        remove("nobody"),
      ]),
    );
    expect(eventsAfter(2)).toEqual(["3 put c=1 v1 text/plain", "3 delete a", "3 put b=2 v2."]);
  });

  test.each<[string, TransactionOperation[], string]>([
    ["puts: the last", [put("k", "1"), put("k", "2")], "=2 v1"],
    ["puts with others between", [put("k", "1"), put("o", "!"), put("k", "2")], "=2 v1"],
    [
      "puts, of which the last has no metadata",
      [put("k", "1", { contentType: "text/plain", metadata: "7" }), put("k", "2")],
      "=2 v1",
    ],
    ["a put, a delete and a put", [put("k", "1"), remove("k"), put("k", "2")], "=2 v1"],
    ["a put and a get", [put("k", "1"), { type: "get", key: "k" }], "=1 v1"],
    ["a deleted range and a put", [put("k", "1"), rangeOf("k"), put("k", "2")], "=2 v1"],
    ["a put and an increment", [put("k", "1"), increment("k")], "=2 v1"],
    [
      "a put with metadata and an increment",
      [put("k", "1", { contentType: "text/plain", metadata: "7" }), increment("k")],
      "=2 v1 text/plain 7",
    ],
    ["an increment and a put", [increment("k"), put("k", "9")], "=9 v1"],
    ["increments", [increment("k", 2), increment("k", 3)], "=5 v1"],
    [
      "a put with metadata and a touch",
      [put("k", "1", { contentType: "text/plain", metadata: "7" }), touch("k")],
      "=1 v1 text/plain 7",
    ],
    ["a put, a touch and a put", [put("k", "1"), touch("k"), put("k", "2")], "=2 v1"],
    ["a deleted range and an increment", [put("k", "1"), rangeOf("k"), increment("k")], "=1 v1"],
  ])("contain one key once, after %s", async (_, operations, expected) => {
    for (const command of [
      transaction(operations),
      transaction([put("k", "wrong")], { if: never, else: operations }),
      transaction([remove("k"), put("k", "other")], { if: never, else: operations }),
    ]) {
      await begin();
      await write(command);
      const change = allAfter(0).find(({ key }) => key === "k")!;
      const event = describeEvent(change).replace(/\.$/, "");
      expect(event).toBe(`1 put k${expected}`);
      const [fromLog] = await fromRowAndLog(0, "k");
      expect(fromLog!.replace(/\.$/, "")).toBe(event);
    }
  });

  test.each<[string, TransactionOperation[]]>([
    ["a put and a delete", [put("k", "1"), remove("k")]],
    ["a put and a deleted range", [put("k", "1"), rangeOf("k")]],
    ["an increment and a delete", [increment("k"), remove("k")]],
  ])("do not contain a key that had no value, after %s", async (_, operations) => {
    await write(transaction(operations));
    expect(store.driver.feed.revision).toBe(0);
    await write(put("k", "1"));
    await write(transaction(operations));
    expect(eventsAfter(1)).toEqual(["2 delete k."]);
  });

  test("are those of the branch that was executed", async () => {
    await write(transaction([put("k", "then"), put("a", "1")], { else: [put("k", "else")] }));
    await write(
      transaction([put("k", "then"), put("a", "2")], { if: never, else: [put("k", "else")] }),
    );
    expect(eventsAfter(0)).toEqual(["1 put k=then v1", "1 put a=1 v1.", "2 put k=else v2."]);
    await write(remove("k"));
    expect(eventsAfter(0).slice(0, 3)).toEqual([
      "1 put k=then v1",
      "1 put a=1 v1.",
      "2 put k=else v2.",
    ]);
  });

  test("have each value of a counter, even after the log is compacted", async () => {
    await write(put("n", "40", { contentType: "text/plain", metadata: "[1]" }));
    for (let i = 0; i < 3; i++) await write(transaction([increment("n")]));
    const expected = [41, 42, 43].map((n, i) => `${i + 2} put n=${n} v${i + 2} text/plain [1].`);
    expect(eventsAfter(1)).toEqual(expected);
    compactLog();
    expect(eventsAfter(1)).toEqual(expected);
  });

  test("have the touched value unless it is long, even after the log is compacted", async () => {
    const long = "long".repeat(1025);
    await write(put("a", "x", { contentType: "text/plain", metadata: "[1]" }), put("b", long));
    await write(transaction([touch("a"), touch("b"), touch("nobody")]));
    await write(put("a", "y"));
    const present = `3 put b=${long} v2.`;
    const short = "3 put a=x v2 text/plain [1]";
    expect(eventsAfter(2)).toEqual([short, present, "4 put a=y v3."]);
    compactLog();
    await write(put("b", "z"));
    expect(eventsAfter(2).slice(0, 2)).toEqual([short, "3 put b=? v2."]);
  });

  test("are not mixed with those of other commands in the entry", async () => {
    await write(
      put("k", "1"),
      transaction([put("k", "2")]),
      transaction([put("k", "wrong")], { if: never, else: [put("k", "3")] }),
      put("k", "4"),
    );
    expect(eventsAfter(0)).toEqual([
      "1 put k=1 v1.",
      "2 put k=2 v2.",
      "3 put k=3 v3.",
      "4 put k=4 v4.",
    ]);
  });
});

test("No watch continues across a restore", async () => {
  await write(put("a", "x"), put("b", "y"));
  await write({ type: "restore" });
  const restored = store.driver.feed.revision;
  const compacted = { type: "compacted", revision: restored };
  expect(restored).toBeGreaterThan(2);
  expect(eventsAfter(restored)).toEqual([]);
  for (const revision of [0, 1]) expect(pageAfter(revision).upTo).toBe(2);
  expect(store.driver.feed.eventsAfter(2, allKeys)).toEqual(compacted);
  // Even if the restore shares an entry with writes before and after it.
  await write(put("c", "1"), { type: "restore" }, put("d", "2"));
  const last = store.driver.feed.revision;
  expect(pageAfter(restored)).toMatchObject({ events: [{ key: "c" }], upTo: restored + 1 });
  expect(store.driver.feed.eventsAfter(restored + 1, allKeys)).toEqual({
    ...compacted,
    revision: last - 1,
  });
  expect(eventsAfter(last - 1)).toEqual([`${last} put d=2 v1.`]);
});

test.each([1, 2, 3, 4, 5])("The cached changes have no gap (seed %i)", async (seed) => {
  const random = new Random(seed);
  const revisions = new Set([0]);
  for (let turn = 0; turn < 40; turn++) {
    const commands = Array.from({ length: random.between(1, 4) }, (): CommandDraft => {
      if (random.between(0, 11) === 0) return { type: "restore" };
      return random.between(0, 3) === 0 ? remove("absent") : put("k", String(turn));
    });
    await write(...commands);
    if (random.between(0, 9) === 0) store.restart();
    await new Promise((resolve) => setImmediate(resolve));
    const newest = store.driver.feed.revision;
    revisions.add(newest);
    for (const revision of revisions) {
      for (let at = revision; ;) {
        const page = store.driver.feed.eventsAfter(at, allKeys);
        if (page.type === "compacted") {
          expect(page.revision).toBeGreaterThan(at);
          at = page.revision;
          continue;
        }
        const { events, upTo } = page;
        expect(events.map((event) => event.revision)).toEqual(
          Array.from({ length: upTo - at }, (_, i) => at + i + 1),
        );
        for (const event of events) revisions.add(event.revision);
        if (upTo === newest) break;
        at = upTo;
      }
    }
  }
});

describe("A watched range", () => {
  test("gets only its own events, the last of each revision marked", async () => {
    await write(put("a/1", "1"), put("b/1", "2"));
    await write(transaction([put("a/1", "3"), put("b/2", "4"), put("a/2", "5"), put("c", "6")]));
    expect(eventsAfter(0, prefixRange("a/"))).toEqual([
      "1 put a/1=1 v1.",
      "3 put a/1=3 v2",
      "3 put a/2=5 v1.",
    ]);
    expect(eventsAfter(0, prefixRange("b/"))).toEqual(["2 put b/1=2 v1.", "3 put b/2=4 v1."]);
    expect(eventsAfter(0, { from: "a/1", to: nextKey("a/1") })).toEqual([
      "1 put a/1=1 v1.",
      "3 put a/1=3 v2.",
    ]);
  });

  test("without changes is read up to the newest revision", async () => {
    for (let i = 0; i < 20; i++) await write(put("a", `${i}`));
    let at = 0;
    for (let asked = 0; at < 20; asked++) {
      const { events, upTo } = pageAfter(at, prefixRange("b"));
      expect(events).toEqual([]);
      expect(upTo).toBeGreaterThan(at);
      expect(asked).toBeLessThan(20);
      at = upTo;
    }
    expect(at).toBe(20);
    expect(pageAfter(20, prefixRange("b"))).toMatchObject({ events: [], upTo: 20 });
    expect(pageAfter(33, prefixRange("b"))).toMatchObject({ events: [], upTo: 33 });
  });
});

describe("A page of events", () => {
  test("contains whole revisions, and is little over the size limit", async () => {
    const value = "v".repeat(10_000);
    for (let i = 0; i < 10; i++) {
      await write(transaction(["a", "b", "c"].map((key) => put(key, `${i} ${value}`))));
    }
    let at = 0;
    while (at < 10) {
      const { events, upTo } = pageAfter(at);
      const bytes = events.reduce((sum, event) => sum + event.value!.byteLength, 0);
      expect(bytes).toBeLessThan(maxWatchPageBytes + 31_000);
      expect(events).toHaveLength(3 * (upTo - at));
      expect(events.filter(({ isLast }) => isLast)).toHaveLength(upTo - at);
      at = upTo;
    }
  });

  test("exceeds the size limit if a single revision does", async () => {
    const value = "v".repeat(maxWatchPageBytes / 3);
    await write(transaction(["a", "b", "c", "d"].map((key) => put(key, value))));
    await write(put("e", "x"));
    expect(pageAfter(0)).toMatchObject({ upTo: 1, events: { length: 4 } });
    expect(pageAfter(1)).toMatchObject({ upTo: 2, events: { length: 1 } });
  });

  test("decodes each log entry once", async () => {
    await write(...Array.from({ length: 200 }, (_, i) => put("k", `${i}`)));
    const { log } = store.storage;
    const slice = log.slice.bind(log);
    let slices = 0;
    log.slice = (...which) => {
      slices++;
      return slice(...which);
    };
    expect(pageAfter(0).events.map(describeEvent)).toEqual(
      Array.from({ length: 200 }, (_, i) => `${i + 1} put k=${i} v${i + 1}.`),
    );
    expect(slices).toBe(1);
  });
});

function rangeOf(key: string): TransactionOperation {
  return { type: "deleteRange", range: { from: key, to: nextKey(key) } };
}
