/** The admission of watches at a replica: their limit, and the secrets that they depend on. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { allKeys } from "../../../src/kv/key-range.ts";
import * as grants from "../../../src/protocol/grants.ts";
import { maxWatchers } from "../../../src/protocol/limits.ts";
import { type WatchRequest, watchVersion } from "../../../src/protocol/watch/messages.ts";
import { WatchReader } from "../../../src/protocol/watch/reader.ts";
import { respondToWatch } from "../../../src/protocol/watch/response.ts";
import { Watches } from "../../../src/replica/watch/watches.ts";
import { put } from "../../support/replica/driver-harness.ts";
import { maxWaitMs } from "../../support/eventually.ts";
import { stateWithSockets } from "../../support/replica/memory-sockets.ts";
import { RealStore } from "../../support/edge/real-store.ts";

let store: RealStore;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  store = new RealStore("limited");
});

afterEach(() => {
  vi.useRealTimers();
  expect(store.faults).toEqual([]);
});

const requestWith = (more: Partial<WatchRequest>): WatchRequest => ({
  version: watchVersion,
  range: allKeys,
  after: null,
  waitMs: null,
  ...more,
});

const client = new AbortController().signal;

async function watch(waitMs: number | null): Promise<Response> {
  const request = requestWith({ waitMs, isStream: true });
  const socket = store.watches.open(store.driver.feed, request);
  return socket instanceof Response
    ? socket
    : respondToWatch(new WatchReader(socket, client), waitMs);
}

test("The oldest long poll makes room for a new watch once it has waited for a second", async () => {
  const polls = Array.from({ length: maxWatchers }, () => watch(60_000));
  expect((await watch(null)).status).toBe(503);
  await vi.advanceTimersByTimeAsync(1000);
  expect((await watch(null)).status).toBe(200);
  expect(await (await polls[0]!).json()).toEqual({ events: [], revision: 0 });
  expect(store.watches.counts).toEqual({ stream: 1, poll: maxWatchers - 1, socket: 0 });
});

/** Opens as many streams as there is room for. Each has sent its first events. */
async function openStreams(): Promise<ReadableStreamDefaultReader<Uint8Array>[]> {
  const streams = await Promise.all(Array.from({ length: maxWatchers }, () => watch(null)));
  const readers = streams.map(({ body }) => body!.getReader());
  for (let part = 0; part < 2; part++) await Promise.all(readers.map((reader) => reader.read()));
  return readers;
}

test("Streams are sent something when there is no room, so that closed connections fail", async () => {
  const [reader] = await openStreams();
  let count = 0;
  const reading = (async () => {
    while (!(await reader!.read()).done) count++;
  })();
  for (const expected of [1, 1, 2]) {
    expect((await watch(null)).status).toBe(503);
    await vi.advanceTimersByTimeAsync(500);
    // But not twice in a second.
    expect(count).toBe(expected);
  }
  store.driver.feed.interrupt("test");
  await reading;
});

test("Streams whose clients have read nothing for a minute make room for others", async () => {
  const [reader] = await openStreams();
  const next = reader!.read();
  await vi.advanceTimersByTimeAsync(60_000);
  expect((await next).done).toBe(false);
  void reader!.read();
  expect((await watch(null)).status).toBe(503);
  await vi.advanceTimersByTimeAsync(0);
  expect(store.watches.counts.stream).toBe(1);
});

test("A WebSocket of an edge that still has a replaced secret ends", async () => {
  const [older, newer] = ["o".repeat(32), "n".repeat(32)];
  const { ofRootTokens } = (await grants.readGrants({ KV_ROOT_TOKEN: `${newer},${older}` }))!;
  const state = stateWithSockets({ onMessage: () => {}, onClose: () => {} });
  const updated = new Watches(state, { KV_ROOT_TOKEN: newer });
  const closed: (number | null)[] = [null, null];
  for (const [i, grant] of ofRootTokens.entries()) {
    const socket = updated.open(store.driver.feed, requestWith({ grant })) as WebSocket;
    socket.addEventListener("close", ({ code }) => (closed[i] = code));
    socket.accept();
  }
  await vi.waitFor(() => expect(vi.getTimerCount()).toBe(1), maxWaitMs);
  // Until then, the object may be the one that still has the older secrets.
  await vi.advanceTimersByTimeAsync(300_000);
  expect(closed).toEqual([null, null]);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(closed).toEqual([null, 1012]);
});

test("Sockets with a replaced secret share one check, and a socket after it gets another", async () => {
  const state = stateWithSockets({ onMessage: () => {}, onClose: () => {} });
  const watches = new Watches(state, { KV_ROOT_TOKEN: "n".repeat(32) });
  using reads = vi.spyOn(grants, "readGrants");
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < 3; i++) {
      watches.open(store.driver.feed, requestWith({ grant: "replaced" }));
      await reads.mock.results.at(-1)!.value;
      await vi.advanceTimersByTimeAsync(100_000);
    }
    expect([vi.getTimerCount(), watches.counts.socket]).toEqual([1, 3]);
    await vi.advanceTimersByTimeAsync(60_000);
    expect([vi.getTimerCount(), watches.counts.socket]).toEqual([0, 0]);
  }
});

test("Changes outside the range of a stream do not pile up while its client reads nothing", async () => {
  const range = { from: "x", to: "y" };
  const socket = store.watches.open(store.driver.feed, requestWith({ range, isStream: true }));
  const reader = new WatchReader(socket as WebSocket, client);
  await vi.advanceTimersByTimeAsync(0);
  await reader.take(0);
  for (let round = 0; round < 3; round++) {
    await store.driver.writes.write(
      Array.from({ length: 1000 }, (_, i) => put(`${round} ${i}`, "other")),
    );
    await vi.advanceTimersByTimeAsync(1000);
  }
  expect(await reader.take(0)).toHaveLength(1);
});

test.each([
  ["returns the events before them", ["put"], 200, { events: [{ type: "put", revision: 8 }] }],
  ["says so", [], 410, { compact_revision: 30 }],
])("A long poll that meets compacted changes %s", async (_, types, status, body) => {
  const { 0: edge, 1: replica } = new WebSocketPair();
  replica.accept();
  for (const type of types) replica.send(JSON.stringify({ type, revision: 8, last: true }));
  replica.send(JSON.stringify({ type: "compacted", compact_revision: 30 }));
  replica.close(4410, "compacted");
  const response = await respondToWatch(new WatchReader(edge, client), 0);
  expect(response.status).toBe(status);
  expect(await response.json()).toMatchObject(body);
});
