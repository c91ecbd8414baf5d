import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { TransactionCommand } from "../../../src/kv/command.ts";
import { allKeys, type KeyRange, prefixRange } from "../../../src/kv/key-range.ts";
import { watchProgressIntervalMs, watchWindowEvents } from "../../../src/protocol/limits.ts";
import { ping, pong, watchVersion } from "../../../src/protocol/watch/messages.ts";
import { WatchReader } from "../../../src/protocol/watch/reader.ts";
import { respondToWatch } from "../../../src/protocol/watch/response.ts";
import type { ChangeFeed } from "../../../src/replica/watch/change-feed.ts";
import { put } from "../../support/replica/driver-harness.ts";
import { RealStore } from "../../support/edge/real-store.ts";

let store: RealStore;
let requests = 0;

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  store = new RealStore("watched");
  await settle();
});

afterEach(() => {
  vi.useRealTimers();
  expect(store.faults).toEqual([]);
});

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const feed = (): ChangeFeed => store.driver.feed;

/** Puts keys, each in its own log entry. */
async function write(...keys: string[]): Promise<void> {
  for (const key of keys) await store.driver.writes.write([put(`${requests++}`, key)]);
}

/** Puts keys at one revision. */
async function writeTogether(...keys: string[]): Promise<void> {
  const puts = keys.map((key) => put(key));
  const requestId = `${requests++}`;
  const command: TransactionCommand = {
    type: "transaction",
    requestId,
    floor: 0,
    if: [],
    then: puts,
    else: [],
  };
  await store.driver.writes.write([command]);
}

/** Restarts the replica, so that changes are only in storage. */
async function restart(): Promise<void> {
  store.restart();
  await settle();
}

/** Deletes the stored changes up to a revision, as many later writes would. */
function compact(revision: number): void {
  store.storage.tamper((state) => {
    state.batches = state.batches.filter(({ state: after }) => after.revision > revision);
  });
}

interface WatchOptions {
  readonly after?: number | null;
  readonly range?: KeyRange;
  readonly waitMs?: number | null;
  /** Aborts when the client disconnects. */
  readonly client?: AbortSignal;
}

async function watch({
  after = null,
  range = allKeys,
  waitMs = null,
  client = new AbortController().signal,
}: WatchOptions): Promise<Response> {
  const request = { version: watchVersion, range, after, waitMs, isStream: true } as const;
  const socket = store.watches.open(feed(), request);
  return socket instanceof Response
    ? socket
    : respondToWatch(new WatchReader(socket, client), waitMs);
}

/** The open watches and the pending timers. */
function open(): number[] {
  const { stream, poll } = store.watches.counts;
  return [stream, poll, vi.getTimerCount()];
}

/** Reads a stream chunk by chunk. */
class Reader {
  readonly response: Response;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;

  constructor(response: Response) {
    this.response = response;
    this.#reader = response.body!.getReader();
  }

  static async open(options: WatchOptions = {}): Promise<Reader> {
    const response = await watch(options);
    expect(response.status).toBe(200);
    expect(response.headers.get("Content-Type")).toBe("text/event-stream; charset=utf-8");
    const reader = new Reader(response);
    expect(await reader.take()).toEqual(["retry 1000"]);
    return reader;
  }

  /** Returns the next chunk as lines like `put a id 3`; "end" at the end. */
  async take(): Promise<string[]> {
    const { done, value } = await this.#reader.read();
    return done ? ["end"] : linesOf(new TextDecoder().decode(value));
  }

  /**
   * Like `take`, but returns "nothing" if there is no chunk yet; the next call continues the read.
   */
  async poll(): Promise<string[]> {
    this.#taking ??= this.take();
    const lines = await Promise.race([this.#taking, settle().then(() => ["nothing"])]);
    if (lines[0] !== "nothing") this.#taking = null;
    return lines;
  }
  #taking: Promise<string[]> | null = null;

  cancel(): Promise<void> {
    return this.#reader.cancel();
  }
}

/** Formats server-sent events as their type, key or revision, and id. */
function linesOf(text: string): string[] {
  expect(text.endsWith("\n\n")).toBe(true);
  return text
    .slice(0, -2)
    .split("\n\n")
    .map((block) => {
      const fields = new Map(
        block.split("\n").map((line) => line.split(": ", 2) as [string, string]),
      );
      if (fields.has("retry")) return `retry ${fields.get("retry")}`;
      const data = JSON.parse(/^data: (.*)$/m.exec(block)![1]!) as Record<string, unknown>;
      expect(data["type"]).toBe(fields.get("event"));
      const what = data["key"] ?? data["compact_revision"] ?? data["revision"];
      const id = fields.has("id") ? [`id ${fields.get("id")}`] : [];
      return [fields.get("event"), what, ...id].join(" ");
    });
}

describe("A stream", () => {
  test("begins with the past events and a progress event, and continues with each change", async () => {
    await write("a", "b");
    const reader = await Reader.open({ after: 0 });
    expect(await reader.take()).toEqual(["put a id 1", "put b id 2", "progress 2 id 2"]);
    expect(await reader.poll()).toEqual(["nothing"]);
    await write("c");
    expect(await reader.poll()).toEqual(["put c id 3"]);
    await write("d");
    expect(await reader.take()).toEqual(["put d id 4"]);
  });

  test("begins at the newest revision by default", async () => {
    await write("a", "b");
    const reader = await Reader.open();
    expect(await reader.take()).toEqual(["progress 2 id 2"]);
    await write("c");
    expect(await reader.take()).toEqual(["put c id 3"]);
  });

  test("sends no event up to a revision in the future at which it begins", async () => {
    await write("a");
    const reader = await Reader.open({ after: 3 });
    expect(await reader.take()).toEqual(["progress 3 id 3"]);
    await write("b", "c");
    expect(await reader.poll()).toEqual(["nothing"]);
    await write("d");
    expect(await reader.poll()).toEqual(["put d id 4"]);
  });

  test("has an id only in the last event of a revision in the range", async () => {
    const reader = await Reader.open({ range: prefixRange("a") });
    await reader.take();
    await writeTogether("a1", "b1", "a2", "b2");
    expect(await reader.take()).toEqual(["put a1", "put a2 id 1"]);
  });

  test("loses no change that is applied while it sends", async () => {
    const reader = await Reader.open({ after: 0 });
    await reader.take();
    const taken: string[] = [];
    const taking = (async () => {
      while (taken.length < 60) taken.push(...(await reader.take()));
    })();
    for (let i = 0; i < 60; i++) {
      await write(`k${i}`);
      if (i % 7 === 0) await settle();
    }
    await taking;
    expect(taken).toEqual(Array.from({ length: 60 }, (_, i) => `put k${i} id ${i + 1}`));
  });

  test("sends a progress event after an interval without events", async () => {
    const reader = await Reader.open();
    await reader.take();
    expect(await reader.poll()).toEqual(["nothing"]);
    await vi.advanceTimersByTimeAsync(watchProgressIntervalMs - 1);
    expect(await reader.poll()).toEqual(["nothing"]);
    await vi.advanceTimersByTimeAsync(1);
    expect(await reader.poll()).toEqual(["progress 0 id 0"]);
    expect(await reader.poll()).toEqual(["nothing"]);
    await write("a");
    expect(await reader.poll()).toEqual(["put a id 1"]);
    expect(await reader.poll()).toEqual(["nothing"]);
    await vi.advanceTimersByTimeAsync(watchProgressIntervalMs);
    expect(await reader.poll()).toEqual(["progress 1 id 1"]);
  });

  test("sends progress events while only other keys change, so that a client that reconnects is not compacted", async () => {
    const reader = await Reader.open({ range: prefixRange("quiet") });
    await reader.take();
    await store.driver.writes.write(Array.from({ length: 1000 }, (_, i) => put(`busy ${i}`)));
    expect(await reader.poll()).toEqual(["nothing"]);
    await vi.advanceTimersByTimeAsync(watchProgressIntervalMs);
    expect(await reader.poll()).toEqual(["progress 1000 id 1000"]);
  });

  test("learns the revision while failed writes displace the stored changes", async () => {
    const reader = await Reader.open({ range: prefixRange("quiet") });
    await reader.take();
    await write("busy");
    const condition = { type: "exists" } as const;
    await store.driver.writes.write(
      Array.from({ length: 1000 }, (_, i) => ({ ...put(`refused ${i}`), condition })),
    );
    expect(await reader.poll()).toEqual(["nothing"]);
    await vi.advanceTimersByTimeAsync(watchProgressIntervalMs);
    expect(await reader.poll()).toEqual(["progress 1 id 1"]);
  });

  test("costs nothing for a write of another key, and shares the events of its range", async () => {
    const ranges = ["a", "ab", "b", "c"].map(prefixRange);
    for (let i = 0; i < 40; i++) await Reader.open({ range: ranges[i % 4]! });
    const socket = Object.getPrototypeOf(new WebSocketPair()[0]) as WebSocket;
    const spies = [
      vi.spyOn(socket, "send"),
      vi.spyOn(socket, "serializeAttachment"),
      vi.spyOn(feed(), "eventsAfter"),
    ];
    const counts = () => spies.map(({ mock }) => mock.calls.length);
    for (let i = 0; i < 3; i++) {
      await write("other");
      await vi.advanceTimersByTimeAsync(2000);
    }
    expect(counts()).toEqual([0, 0, 0]);
    await write("abc");
    expect(counts()).toEqual([20, 20, 2]);
    for (const spy of spies) spy.mockRestore();
  });

  test("sends nothing for writes that change nothing", async () => {
    const reader = await Reader.open({ after: 0 });
    await reader.take();
    const condition = { type: "exists" } as const;
    for (let i = 0; i < 5; i++) {
      await store.driver.writes.write([{ ...put(`refused ${i}`), condition }]);
      expect(await reader.poll()).toEqual(["nothing"]);
    }
  });

  test("is refused if some of its changes are compacted", async () => {
    await write("a", "b", "c");
    await restart();
    compact(2);
    for (const waitMs of [null, 0, 1000]) {
      const response = await watch({ after: 1, waitMs });
      expect([response.status, await response.json()]).toEqual([410, { compact_revision: 2 }]);
    }
    expect(open()).toEqual([0, 0, 0]);
    const reader = await Reader.open({ after: 2 });
    expect(await reader.take()).toEqual(["put c id 3", "progress 3 id 3"]);
  });

  test("ends when its replica stops", async () => {
    const reader = await Reader.open();
    await reader.take();
    expect(await reader.poll()).toEqual(["nothing"]);
    store.driver.stop();
    expect(await reader.poll()).toEqual(["end"]);
    expect(open()).toEqual([0, 0, 0]);
  });

  test("ends when the feed is interrupted", async () => {
    await write("a");
    const reader = await Reader.open();
    await write("b");
    feed().interrupt("test");
    expect(await reader.take()).toEqual(["progress 1 id 1", "put b id 2"]);
    expect(await reader.take()).toEqual(["end"]);
  });

  test("leaves nothing behind when its client disconnects", async () => {
    const reader = await Reader.open();
    await reader.take();
    expect(await reader.poll()).toEqual(["nothing"]);
    expect(open()).toEqual([1, 0, 1]);
    await reader.cancel();
    expect(open()).toEqual([0, 0, 0]);
    const client = new AbortController();
    await Reader.open({ client: client.signal });
    expect(open()).toEqual([1, 0, 0]);
    client.abort();
    await settle();
    expect(open()).toEqual([0, 0, 0]);
  });
});

describe("A stream from a replica that sends nothing any more", () => {
  test.each([
    ["ends within two intervals", 1],
    ["ends after one interval if the replica never responds to a ping", 0],
  ])("%s", async (_, responses) => {
    const { 0: edge, 1: replica } = new WebSocketPair();
    let left = responses;
    replica.addEventListener("message", ({ data }) => {
      if (data === ping && left-- > 0) replica.send(pong);
    });
    replica.accept();
    replica.send('{"type":"progress","revision":3}');
    const reader = new Reader(
      await respondToWatch(new WatchReader(edge, new AbortController().signal), null),
    );
    expect(await reader.take()).toEqual(["retry 1000"]);
    for (const expected of [...Array<string>(responses + 1).fill("progress 3 id 3"), "end"]) {
      expect(await reader.poll()).toEqual([expected]);
      void reader.poll();
      await vi.advanceTimersByTimeAsync(watchProgressIntervalMs);
    }
    await reader.cancel();
  });
});

test("A stream with proofs of age still pings its replica, and ends without a response", async () => {
  const { 0: edge, 1: replica } = new WebSocketPair();
  const messages: unknown[] = [];
  replica.addEventListener("message", ({ data }) => messages.push(data));
  replica.accept();
  replica.send('{"type":"progress","revision":3}');
  const reader = new WatchReader(edge, new AbortController().signal);
  for (let ms = 1000; ms <= 2 * watchProgressIntervalMs; ms += 1000) {
    await vi.advanceTimersByTimeAsync(1000);
    expect(reader.isOpen).toBe(true);
    reader.reportCurrent(ms);
  }
  expect([messages, reader.isOpen]).toEqual([[ping], false]);
  // A client that reads nothing gets only the last proof.
  expect((await reader.take(0))!.map(({ data }) => JSON.parse(data))).toEqual([
    { type: "progress", revision: 3, current_ms: 2 * watchProgressIntervalMs },
  ]);
});

describe("A stream with a slow client", () => {
  test("gets all events, of which at most two windows are read ahead", async () => {
    const read = vi.spyOn(feed(), "eventsAfter");
    const reader = await Reader.open({ after: 0 });
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
    const count = (3 * watchWindowEvents) / keys.length;
    for (let i = 0; i < count; i++) await writeTogether(...keys);
    await settle();
    const { length } = read.mock.calls;
    await writeTogether(...keys);
    expect(read.mock.calls).toHaveLength(length);
    const lines: string[] = [];
    while (lines.at(-1) !== `put k99 id ${count + 1}`) lines.push(...(await reader.take()));
    expect(lines.filter((line) => line.startsWith("put"))).toHaveLength(100 * (count + 1));
  });

  test("ends with a compacted event if the missed changes are compacted", async () => {
    const reader = await Reader.open({ after: 0 });
    const keys = Array.from({ length: 128 }, (_, i) => `k${i}`);
    // More than a window, and than the feed keeps in memory.
    for (let i = 0; i < 20; i++) await writeTogether(...keys);
    compact(12);
    const lines: string[] = [];
    while (lines.at(-1) !== "end") lines.push(...(await reader.take()));
    expect(lines.slice(-2)).toEqual(["compacted 12", "end"]);
  });
});

describe("A long poll", () => {
  /** Returns the keys and the revision of a response; "open" if there is none yet. */
  async function outcome(poll: Promise<Response>): Promise<unknown> {
    const response = await Promise.race([poll, settle().then(settle)]);
    if (response === undefined) return "open";
    const text = await response.text();
    expect(text.endsWith("\n")).toBe(true);
    const { events, revision } = JSON.parse(text) as {
      readonly events: readonly { readonly key: string }[];
      readonly revision: number;
    };
    return [events.map(({ key }) => key).join(" "), revision];
  }

  test("responds at once with past events", async () => {
    await write("a", "b", "c");
    expect(await outcome(watch({ after: 1, waitMs: 60_000 }))).toEqual(["b c", 3]);
    expect(await outcome(watch({ after: 1, waitMs: 0 }))).toEqual(["b c", 3]);
    expect(open()).toEqual([0, 0, 0]);
  });

  test("responds with the first event", async () => {
    await write("a");
    const poll = watch({ waitMs: 1000 });
    expect(await outcome(poll)).toBe("open");
    expect(open()).toEqual([0, 1, 1]);
    await write("b");
    expect(await outcome(poll)).toEqual(["b", 2]);
    expect(open()).toEqual([0, 0, 0]);
  });

  test("does not end with changes of other keys, but returns their revision", async () => {
    const poll = watch({ after: 0, range: prefixRange("a"), waitMs: 1000 });
    await write("b1", "b2", "b3");
    expect(await outcome(poll)).toBe("open");
    await vi.advanceTimersByTimeAsync(1000);
    expect(await outcome(poll)).toEqual(["", 3]);
  });

  test("reads up to the newest revision, however short its wait is", async () => {
    for (let i = 0; i < 50; i++) await write("b");
    await restart();
    expect(await outcome(watch({ after: 0, range: prefixRange("a"), waitMs: 0 }))).toEqual([
      "",
      50,
    ]);
    await write("a");
    expect(await outcome(watch({ after: 0, range: prefixRange("a"), waitMs: 0 }))).toEqual([
      "a",
      51,
    ]);
  });

  test("ends without events after its wait", async () => {
    await write("a");
    const poll = watch({ after: 1, waitMs: 1000 });
    await vi.advanceTimersByTimeAsync(999);
    expect(await outcome(poll)).toBe("open");
    await vi.advanceTimersByTimeAsync(1);
    expect(await outcome(poll)).toEqual(["", 1]);
  });

  test("that begins at a revision in the future gets the events after it", async () => {
    const poll = watch({ after: 2, waitMs: 1000 });
    await write("a", "b");
    expect(await outcome(poll)).toBe("open");
    await write("c");
    expect(await outcome(poll)).toEqual(["c", 3]);
  });

  test("ends with its last revision when its replica stops or the feed is interrupted", async () => {
    await write("a");
    for (const end of [() => feed().interrupt("test"), () => store.driver.stop()]) {
      const poll = watch({ after: 1, waitMs: 1000 });
      expect(await outcome(poll)).toBe("open");
      end();
      expect(await outcome(poll)).toEqual(["", 1]);
    }
    expect(open()).toEqual([0, 0, 0]);
  });

  test("ends at once when its client disconnects, also before it waits", async () => {
    const client = new AbortController();
    const poll = watch({ waitMs: 60_000, client: client.signal });
    expect(await outcome(poll)).toBe("open");
    client.abort();
    await settle();
    expect(open()).toEqual([0, 0, 0]);
    await poll;
    await watch({ waitMs: 60_000, client: client.signal });
    await settle();
    expect(open()).toEqual([0, 0, 0]);
  });

  test("after another returns each event once", async () => {
    const keys: string[] = [];
    let at = 0;
    const polling = (async () => {
      while (at < 60) {
        const response = await watch({ after: at, waitMs: 10_000 });
        const polled = await response.json<{ events: { key: string }[]; revision: number }>();
        keys.push(...polled.events.map(({ key }) => key));
        at = polled.revision;
        await settle();
      }
    })();
    for (let i = 0; i < 60; i++) {
      await write(`k${i}`);
      if (i % 5 === 0) await settle();
    }
    await polling;
    expect(keys).toEqual(Array.from({ length: 60 }, (_, i) => `k${i}`));
  });
});
