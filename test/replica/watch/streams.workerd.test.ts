/** Streams and long polls, which an edge serves from the sockets of real replicas. */
import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { prefixRange } from "../../../src/kv/key-range.ts";
import { maxWatchers, watchWindowBytes } from "../../../src/protocol/limits.ts";
import { eventually } from "../../support/eventually.ts";
import { evict } from "../evict.ts";
import {
  GroupUnderTest,
  keepLeader,
  keepWatches,
  putRequest,
  sleepSoon,
} from "../group-under-test.ts";
import {
  TestSocket,
  type WatchMessage,
  type WatchOptions,
  summarize,
  requestWatch,
} from "../watch-under-test.ts";

sleepSoon();
keepWatches();

// Otherwise the groups would send heartbeats for ever.
afterEach(() => reset());

/** Reads a stream of events to its end and records them. */
class TestStream {
  readonly events: string[] = [];
  /** Resolves with "closed", or "broken" and the error. */
  readonly ended: Promise<string>;

  private constructor(body: ReadableStream<Uint8Array>) {
    this.ended = this.#read(body).then(
      () => "closed",
      (error: unknown) => `broken: ${String(error)}`,
    );
  }

  static async open(
    group: GroupUnderTest,
    id: string,
    options: WatchOptions = {},
  ): Promise<TestStream> {
    const response = await requestWatch(group, id, options);
    expect(response.status).toBe(200);
    return new TestStream(response.body!);
  }

  async #read(body: ReadableStream<Uint8Array>): Promise<void> {
    let text = "";
    for await (const chunk of body.pipeThrough(new TextDecoderStream())) {
      const blocks = (text + chunk).split("\n\n");
      text = blocks.pop()!;
      for (const block of blocks) this.#note(block);
    }
  }

  #note(block: string): void {
    const data = /^data: (.*)$/m.exec(block)?.[1];
    if (data === undefined) return;
    const event = JSON.parse(data) as WatchMessage & { readonly compact_revision?: number };
    if (event.type === "compacted") this.events.push(`compacted ${event.compact_revision}`);
    else if (event.type !== "progress") this.events.push(summarize(event));
  }
}

async function newGroup(...keys: string[]): Promise<{ group: GroupUnderTest; leader: string }> {
  const group = new GroupUnderTest();
  for (const key of keys) await group.put(key, key);
  return { group, leader: (await group.settled()).id };
}

const receivedEvents = (stream: TestStream, count: number): Promise<boolean> =>
  eventually(`${count} events`, () => stream.events.length >= count);

describe("A watch stream", () => {
  test("is the same on every replica", async () => {
    const { group } = await newGroup("a", "b");
    const streams = await Promise.all(
      group.ids.map((id) => TestStream.open(group, id, { after: 1 })),
    );
    await group.serve(...["c", "d", "c"].map((key) => putRequest(key, "x")));
    for (const stream of streams) {
      await receivedEvents(stream, 4);
      expect(stream.events).toEqual(["2 put b", "3 put c", "4 put d", "5 put c"]);
    }
  });

  test("ends when its replica leaves the group", async () => {
    const { group, leader } = await newGroup("a");
    const gone = group.ids.find((id) => id !== leader)!;
    const stream = await TestStream.open(group, gone, { after: 0 });
    const poll = requestWatch(group, gone, { waitMs: 60_000 });
    await receivedEvents(stream, 1);
    await group.remove(gone);
    expect(await stream.ended).toBe("closed");
    expect(await (await poll).json()).toMatchObject({ events: [] });
    const refusal = await requestWatch(group, gone);
    expect([refusal.status, await refusal.text()]).toEqual([
      503,
      "this replica has no changes to watch",
    ]);
  });

  test("ends when its replica is aborted, and can continue on any replica", async () => {
    const { group, leader } = await newGroup("a");
    const stream = await TestStream.open(group, leader, { after: 0 });
    await receivedEvents(stream, 1);
    await group.crash(leader);
    expect(await stream.ended).toBe("closed");
    await group.put("b", "x");
    await group.settled();
    for (const id of group.ids) {
      const again = await TestStream.open(group, id, { after: 1 });
      await receivedEvents(again, 1);
      expect(again.events).toEqual(["2 put b"]);
    }
  });

  test("can continue after its replica was evicted from memory", async () => {
    const { group, leader } = await newGroup("a", "b");
    await evict(group.stub(leader));
    const stream = await TestStream.open(group, leader, { after: 1 });
    await group.put("c", "x");
    await receivedEvents(stream, 2);
    expect(stream.events).toEqual(["2 put b", "3 put c"]);
  });

  test("that is not read is buffered for two windows at most, and ends with a compacted event", async () => {
    keepLeader();
    const { group, leader } = await newGroup("a");
    const response = await requestWatch(group, leader, { after: 0 });
    for (let i = 0; i < 20; i++) await group.put("b", "v".repeat(60_000));
    await group.written();
    // More than the feed keeps in memory.
    for (let i = 0; i < 3; i++) {
      await group.serve(...Array.from({ length: 500 }, () => putRequest("k", "x")));
    }
    await group.deleteChanges(leader, 21);
    const text = await response.text();
    const events = [...text.matchAll(/^event: (.*)$/gm)].map(([, type]) => type);
    expect(events[0]).toBe("put");
    expect(events.at(-1)).toBe("compacted");
    // Only those that were already sent when the changes were deleted.
    expect(events.length).toBeLessThan((2 * watchWindowBytes) / 60_000 + 3);
    expect(text).toContain('{"type":"compacted","compact_revision":21}');
  });
});

test("A long poll ends with the first change in its range", async () => {
  keepLeader();
  const { group, leader } = await newGroup("a");
  const range = prefixRange("x");
  const polls = group.ids.map((id) => requestWatch(group, id, { range, after: 0, waitMs: 60_000 }));
  await group.put("b", "x");
  await group.put("x1", "x");
  for (const poll of polls) {
    expect(await (await poll).json()).toMatchObject({
      events: [{ type: "put", key: "x1", revision: 3, value: "x" }],
      revision: 3,
    });
  }
  const nothing = await requestWatch(group, leader, { range, after: 3, waitMs: 50 });
  expect(await nothing.json()).toEqual({ events: [], revision: 3 });
});

test("A long poll leaves its replica as soon as its client disconnects", async () => {
  const { group, leader } = await newGroup("a");
  const count = () => group.inside(leader, (_, state) => state.getWebSockets().length);
  const client = new AbortController();
  const poll = requestWatch(group, leader, { after: 1, waitMs: 60_000 }, client.signal);
  await eventually("the replica has the poll", async () => (await count()) === 1);
  client.abort();
  await poll;
  await eventually("the replica has ended the poll", async () => (await count()) === 0);
});

test("The number of watches at a replica is limited, and includes sockets", async () => {
  keepLeader();
  const { group, leader } = await newGroup("a");
  const socket = await TestSocket.open(group, leader);
  const clients = new AbortController();
  const streams = await Promise.all(
    Array.from({ length: maxWatchers - 1 }, () =>
      requestWatch(group, leader, { after: 1 }, clients.signal),
    ),
  );
  expect(streams.filter(({ status }) => status !== 200)).toEqual([]);
  const refused = await requestWatch(group, leader, { after: 1, waitMs: 1 });
  expect([refused.status, await refused.text()]).toEqual([503, "too many watches"]);
  expect((await TestSocket.request(group, leader)).status).toBe(503);
  await group.put("b", "x");
  await socket.reaches(2);
  clients.abort();
  const stream = await eventually("there is room again", () =>
    TestStream.open(group, leader, { after: 1 }),
  );
  await receivedEvents(stream, 1);
});
