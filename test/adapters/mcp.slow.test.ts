import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { QuorumKVEvents } from "../../src/adapters/mcp.ts";
import { QuorumKV } from "../../src/client/index.ts";
import { ClientUnderTest } from "../client/client-under-test.ts";
import { onRealStores } from "../edge/store-under-test.ts";

onRealStores();

const message = (id: number): object => ({ jsonrpc: "2.0", method: "progress", params: { id } });

const result = (text = "done"): object => ({ jsonrpc: "2.0", id: 1, result: { text } });

const opened: QuorumKVEvents[] = [];
afterEach(() => {
  for (const server of opened.splice(0)) server.close();
});

/** Two servers of one session. */
function openServers(ttl = "10m") {
  // An aborted watch looks like an outage without a network.
  const client = new ClientUnderTest({ warn: () => {} });
  const other = new QuorumKV({
    url: "http://store.test",
    namespace: client.store.namespace,
    fetch: client.fetch,
    warn: () => {},
  });
  const options = { prefix: "mcp/1/", ttl };
  const servers = [client.kv, other].map((kv) => new QuorumKVEvents(kv, options));
  opened.push(...servers);
  return { client, servers: servers as [QuorumKVEvents, QuorumKVEvents] };
}

async function replay(events: QuorumKVEvents, lastEventId: string) {
  const sent: [id: string, message: object][] = [];
  const streamId = await events.replayEventsAfter(lastEventId, {
    send: async (...event: [string, object]) => void sent.push(event),
  });
  return { streamId, sent };
}

test("A client that continues on another server gets each later event of its stream once", async () => {
  const { servers } = openServers();
  const [one, two] = servers;
  const first = await one.storeEvent("stream", message(0));
  await one.storeEvent("other stream", message(100));
  const { sent, streamId } = await replay(two, first);
  expect({ sent, streamId }).toEqual({ sent: [], streamId: "stream" });

  const stored = await Promise.all(
    Array.from({ length: 40 }, async (_, i) => {
      const id = await servers[i % 2]!.storeEvent("stream", message(i + 1));
      return [id, message(i + 1)] as const;
    }),
  );
  const ordered = stored.toSorted(([a], [b]) => (a < b ? -1 : 1));
  expect(new Set(ordered.map(([id]) => id)).size).toBe(40);
  expect((await replay(two, first)).sent).toEqual(ordered);
  expect((await replay(one, ordered[24]![0])).sent).toEqual(ordered.slice(25));
});

test("A running request resumes as the standalone stream, which SDK 2 keeps open, unless it has a session", async () => {
  const [server] = openServers().servers;
  const head = "01234567-89ab-4cde-8f01-";
  const first = await server.storeEvent(`${head}aaaaaaaaaaaa`, {});
  expect((await replay(server, first)).streamId).toBe(`${head}000000000000`);
  await server.storeEvent(`${head}bbbbbbbbbbbb`, { id: 0, result: { protocolVersion: "1" } });
  expect((await replay(server, first)).streamId).toBe(`${head}aaaaaaaaaaaa`);
});

const patiently = { timeout: 30_000 };

test.each([
  ["another server", 1, result()],
  ["the same server", 0, result()],
  ["another server, with an error", 1, { jsonrpc: "2.0", id: 1, error: { code: 1 } }],
  ["another server, with a long result", 1, result("x".repeat(70_000))],
])("A client that reconnects to %s during a request gets the rest", async (_name, index, last) => {
  const { client, servers } = openServers();
  const first = await servers[0].storeEvent("stream", {});
  const missed = await servers[0].storeEvent("stream", message(1));
  const { sent } = await replay(servers[index]!, first);
  await expect.poll(() => client.store.watches.isWatched, patiently).toBe(true);
  await servers[0].storeEvent("other stream", result());
  const expected = [[missed, message(1)]];
  for (const each of [message(2), last]) {
    expected.push([await servers[0].storeEvent("stream", each), each]);
    // The SDK leaves out an event only if it has passed through `send` before.
    expect(index === 1 || sent.length === expected.length).toBe(true);
  }
  await expect.poll(() => client.store.watches.isWatched, patiently).toBe(false);
  expect(sent).toEqual(expected);
});

test("All watches close together, and a client gets the events that are stored meanwhile", async () => {
  const { client, servers } = openServers();
  await replay(servers[0], await servers[1].storeEvent("earlier stream", {}));
  await new Promise((resolve) => setTimeout(resolve, 1000));
  const first = await servers[0].storeEvent("stream", {});
  const { sent } = await replay(servers[1], first);
  const expected = [[await servers[0].storeEvent("stream", message(1)), message(1)]];
  await expect.poll(() => sent, patiently).toEqual(expected);
  await expect
    .poll(() => client.store.watches.isWatched, { ...patiently, interval: 5 })
    .toBe(false);
  expected.push([await servers[0].storeEvent("stream", result()), result()]);
  await expect.poll(() => sent, patiently).toEqual(expected);
});

test("A Worker keeps its watch, since each new one counts as a subrequest", async () => {
  vi.stubGlobal("navigator", { userAgent: "Cloudflare-Workers" });
  onTestFinished(() => void vi.unstubAllGlobals());
  const { client, servers } = openServers();
  const first = await servers[0].storeEvent("stream", {});
  const { sent } = await replay(servers[1], first);
  await new Promise((resolve) => setTimeout(resolve, 11_000));
  const id = await servers[0].storeEvent("stream", result());
  await expect.poll(() => sent, patiently).toEqual([[id, result()]]);
  expect(client.requests.filter(({ url }) => url.includes("/watch"))).toHaveLength(1);
});

test("Only the last connection of a client gets further events", async () => {
  const { servers } = openServers();
  const first = await servers[0].storeEvent("stream", {});
  const [lost, last] = [await replay(servers[1], first), await replay(servers[1], first)];
  const id = await servers[0].storeEvent("stream", result());
  await expect.poll(() => last.sent, patiently).toEqual([[id, result()]]);
  expect(lost.sent).toEqual([]);
});

test("A replay does not wait for a finished request, an unknown one, or the standalone stream", async () => {
  const { client, servers } = openServers();
  const ids = [
    await servers[0].storeEvent("stream", result()),
    await servers[0].storeEvent("_GET_stream", message(1)),
    "unknown/0000000000000001",
    `${"x".repeat(3000)}/0000000000000001`,
  ];
  for (const id of ids) await replay(servers[1], id);
  await client.kv.get("any");
  expect(client.requests.filter(({ url }) => url.includes("/watch"))).toEqual([]);
});

test("A request without further events is given up after the TTL", async () => {
  const { servers } = openServers();
  const first = await servers[0].storeEvent("stream", {});
  vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"], now: Date.now() });
  const { sent } = await replay(servers[0], first);
  vi.advanceTimersByTime(600_000);
  await servers[0].storeEvent("stream", result());
  expect(sent).toEqual([]);
});

test("Events with a TTL beyond the store's limit do not expire, and an invalid TTL is refused", async () => {
  const { client, servers } = openServers("9999d");
  await servers[0].storeEvent("stream", message(1));
  expect((await client.kv.list()).keys.map(({ expiration }) => expiration)).toEqual([undefined]);
  expect(() => openServers("1 hour")).toThrow("ttl must be at least 1 second");
});

test("The events of a server keep their order, also beside a replay", async () => {
  const { client, servers } = openServers();
  const [events] = servers;
  const first = await events.storeEvent("_GET_stream", message(0));
  // The first attempt fails, so a later event would overtake this one.
  client.faults.push("loseRequest");
  const finished: string[] = [];
  const note = (name: string) => () => void finished.push(name);
  const one = events.storeEvent("_GET_stream", message(1));
  const replayed = replay(events, first);
  const two = events.storeEvent("_GET_stream", message(2));
  await Promise.all([one.then(note("1")), replayed.then(note("replay")), two.then(note("2"))]);
  expect(finished).toEqual(["1", "replay", "2"]);
  expect((await replayed).sent).toEqual([[await one, message(1)]]);
  expect((await one) < (await two)).toBe(true);
});

test("The first event of a process is stored once if its response is lost", async () => {
  const { client, servers } = openServers();
  client.faults.push("loseResponse");
  const id = await servers[0].storeEvent("stream", message(1));
  expect((await replay(servers[1], "stream/0000000000000000")).sent).toEqual([[id, message(1)]]);
});

test("An event that cannot be stored does not stop the later ones", async () => {
  const { client, servers } = openServers();
  client.faults.push(
    Response.json(
      { code: "x", detail: "full", outcome: "not_applied", retryable: false },
      { status: 507 },
    ),
  );
  const stored = [message(1), message(2)].map((each) => servers[0].storeEvent("stream", each));
  const results = await Promise.allSettled(stored);
  expect(results.map(({ status }) => status)).toEqual(["rejected", "fulfilled"]);
});

test("A long stream is replayed as it was at first, since its pages show different states", async () => {
  const { client, servers } = openServers();
  const first = await servers[0].storeEvent("stream", message(0));
  for (let i = 1; i <= 30; i++) await servers[0].storeEvent("stream", message(i));
  const { kv } = client;
  const list = kv.list.bind(kv) as (options: object) => Promise<never>;
  let pages = 0;
  kv.list = async (options) => {
    const page = await list({ ...options, limit: 10 });
    await servers[1].storeEvent("stream", message(31 + pages++));
    return page;
  };
  const { sent } = await replay(servers[0], first);
  servers[0].close();
  expect(sent.map(([, each]) => each)).toEqual(
    Array.from({ length: 30 }, (_, i) => message(i + 1)),
  );
  expect(pages).toBeGreaterThan(3);
});

test("The empty messages with which streams begin are not replayed", async () => {
  const { servers } = openServers();
  const first = await servers[0].storeEvent("stream", {});
  await servers[0].storeEvent("stream", {});
  const id = await servers[0].storeEvent("stream", message(1));
  expect((await replay(servers[1], first)).sent).toEqual([[id, message(1)]]);
});

test("Events expire, and a stream without events continues", async () => {
  const { client, servers } = openServers();
  const first = await servers[0].storeEvent("stream", message(1));
  vi.setSystemTime(Date.now() + 601_000);
  expect((await client.kv.list()).keys).toEqual([]);
  const id = await servers[0].storeEvent("stream", message(2));
  const { streamId, sent } = await replay(servers[1], first);
  expect({ streamId, sent }).toEqual({ streamId: "stream", sent: [[id, message(2)]] });
});

test.each(["", "stream", "stream/7", "/0000000000000001", "%FF/0000000000000001", "a/b/1"])(
  "The invalid event id %j has no stream, so that the SDK responds with 400",
  async (lastEventId) => {
    const { servers } = openServers();
    await servers[0].storeEvent("stream", message(1));
    expect(await replay(servers[0], lastEventId)).toEqual({ streamId: "", sent: [] });
    expect(await servers[0].getStreamIdForEventId(lastEventId)).toBeUndefined();
  },
);

test("A request has no stream once its events have expired, but the standalone stream continues", async () => {
  const { servers } = openServers();
  const streams = ["stream", "_GET_stream", "1b4f0e98-5197-4199-8e73-000000000000"];
  const ids = await Promise.all(streams.map((each) => servers[0].storeEvent(each, message(1))));
  const resumed = streams.map((each) => `${each}/resumed`);
  const find = () => Promise.all(ids.map((id) => servers[1].getStreamIdForEventId(id)));
  expect(await find()).toEqual(resumed);
  vi.setSystemTime(Date.now() + 601_000);
  expect(await find()).toEqual([undefined, ...resumed.slice(1)]);
});

test("Sessions do not see the events of each other, so each needs a prefix", async () => {
  const { kv } = new ClientUnderTest();
  const [ann, bob] = ["mcp/ann/", "mcp/bob/"].map((prefix) => new QuorumKVEvents(kv, { prefix }));
  const first = await ann!.storeEvent("_GET_stream", message(1));
  await ann!.storeEvent("_GET_stream", message(2));
  expect((await replay(bob!, first)).sent).toEqual([]);
  expect(() => new QuorumKVEvents(kv, {} as never)).toThrow("the option prefix is required");
});
