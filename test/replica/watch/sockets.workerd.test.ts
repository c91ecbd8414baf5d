import { reset } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, describe, expect, test } from "vitest";
import { allKeys, prefixRange } from "../../../src/kv/key-range.ts";
import { readGrants } from "../../../src/protocol/grants.ts";
import { maxKeyBytes, watchWindowBytes, watchWindowEvents } from "../../../src/protocol/limits.ts";
import { Replica } from "../../../src/replica/replica.ts";
import { eventually } from "../../support/eventually.ts";
import { evict } from "../evict.ts";
import {
  GroupUnderTest,
  keepLeader,
  keepWatches,
  putRequest,
  sleepSoon,
} from "../group-under-test.ts";
import { TestSocket } from "../watch-under-test.ts";

sleepSoon();
keepWatches();

// Otherwise the groups would send heartbeats for ever.
afterEach(() => reset());

/** Returns a group with these keys, and its leader. */
async function newGroup(...keys: string[]): Promise<{ group: GroupUnderTest; leader: string }> {
  const group = new GroupUnderTest();
  for (const key of keys) await group.put(key, key);
  return { group, leader: (await group.settled()).id };
}

/** Puts one key `count` times, 500 times in each batch. */
async function putMany(group: GroupUnderTest, count: number, key = "k"): Promise<void> {
  for (let left = count; left > 0; left -= 500) {
    const requests = Array.from({ length: Math.min(left, 500) }, () => putRequest(key, "x"));
    await group.serve(...requests);
  }
}

const openSockets = (group: GroupUnderTest, id: string): Promise<number> =>
  group.inside(id, (_, state) => state.getWebSockets().length);

describe("A socket", () => {
  test("gets the events after a revision, and then new ones", async () => {
    const { group, leader } = await newGroup("a", "b", "c");
    const socket = await TestSocket.open(group, leader, { after: 1 });
    await socket.reaches(3);
    await group.put("d", "x");
    await socket.reaches(4);
    expect(socket.messages.slice(0, 2)).toEqual([
      { type: "progress", revision: 1 },
      {
        type: "put",
        key: "b",
        revision: 2,
        version: 1,
        content_type: null,
        metadata: null,
        value: "b",
        last: true,
      },
    ]);
    expect(socket.events).toEqual(["2 put b", "3 put c", "4 put d"]);
  });

  test("gets only new events by default", async () => {
    const { group, leader } = await newGroup("a", "b");
    const socket = await TestSocket.open(group, leader);
    await group.put("c", "x");
    await socket.reaches(3);
    expect(socket.messages[0]).toEqual({ type: "progress", revision: 2 });
    expect(socket.events).toEqual(["3 put c"]);
  });

  test("gets the events of its range on any replica", async () => {
    const { group } = await newGroup("a/1", "b/1");
    const sockets = await Promise.all(
      group.ids.map((id) => TestSocket.open(group, id, { after: 0, range: prefixRange("a/") })),
    );
    for (const key of ["b/2", "a/2", "b/1", "a/1"]) await group.put(key, "x");
    for (const socket of sockets) {
      await socket.reaches(6);
      expect(socket.events).toEqual(["1 put a/1", "4 put a/2", "6 put a/1"]);
    }
  });

  test("watches the longest keys, also after eviction from memory", async () => {
    const { group, leader } = await newGroup("a");
    // Three bytes of UTF-8 each, and two in the attachment of the socket.
    const key = "\u6f22".repeat(maxKeyBytes / 3);
    const socket = await TestSocket.open(group, leader, { range: prefixRange(key) });
    await evict(group.stub(leader));
    await group.put(key, "x");
    await socket.reaches(2);
    expect(socket.events).toEqual([`2 put ${key}`]);
  });

  test("is refused if some of its changes are compacted", async () => {
    const { group, leader } = await newGroup("a", "b");
    await group.put("c", "x");
    await compact(group, leader, 2);
    const response = await TestSocket.request(group, leader, { after: 1 });
    expect([response.status, await response.json()]).toEqual([410, { compact_revision: 2 }]);
    const socket = await TestSocket.open(group, leader, { after: 2 });
    await socket.reaches(3);
  });

  test("is refused by an uninitialised replica, and for an invalid request", async () => {
    const group = new GroupUnderTest();
    expect((await TestSocket.request(group, "2")).status).toBe(503);
    for (const watched of ["", "AAAA", "!", btoa("{}")]) {
      const headers = { Upgrade: "websocket", "KV-Watch": watched };
      const response = await group.stub("2").fetch("https://replica/watch", { headers });
      expect([watched, response.status]).toEqual([watched, 400]);
      await response.text();
    }
  });
});

describe("A socket without acknowledgements", () => {
  test("gets one window of events, and more after an acknowledgement", async () => {
    keepLeader();
    const { group, leader } = await newGroup();
    const socket = await TestSocket.open(group, leader, { after: 0 });
    await putMany(group, watchWindowEvents + 150);
    await socket.reaches(watchWindowEvents);
    await group.put("k", "x");
    const count = socket.events.length;
    // Pages are sent whole, so there may be a few more.
    expect(count).toBeGreaterThanOrEqual(watchWindowEvents);
    expect(count).toBeLessThan(watchWindowEvents + 150);
    socket.ack(5);
    await socket.reaches(watchWindowEvents + 151);
    socket.expectAll(1, watchWindowEvents + 151);
    await putMany(group, watchWindowEvents);
    await socket.reaches(2 * watchWindowEvents + 151 - count);
  });

  test("gets one window of bytes", async () => {
    keepLeader();
    const { group, leader } = await newGroup();
    const socket = await TestSocket.open(group, leader, { after: 0 });
    const each = 32 * 1024;
    const fitting = watchWindowBytes / each;
    for (let i = 0; i < fitting + 3; i++) await group.put("k", "v".repeat(each));
    await socket.reaches(fitting);
    await group.put("other", "x");
    expect(socket.events).toHaveLength(fitting);
    socket.ack(1);
    await socket.reaches(fitting + 4);
    socket.expectAll(1, fitting + 4);
  });

  test("is at most two windows ahead, however many acknowledgements it gets", async () => {
    keepLeader();
    const { group, leader } = await newGroup();
    const socket = await TestSocket.open(group, leader, { after: 0 });
    await putMany(group, 6 * watchWindowEvents);
    await socket.reaches(watchWindowEvents);
    // A slow client that acknowledges each event.
    for (let revision = 1; revision <= 5; revision++) socket.ack(revision);
    await socket.reaches(2 * watchWindowEvents);
    await group.settled();
    expect(socket.events.length).toBeLessThan(3 * watchWindowEvents);
    for (let window = 1; window < 6; window++) {
      socket.ack(window * watchWindowEvents);
      await socket.reaches((window + 1) * watchWindowEvents);
    }
    socket.expectAll(1, 6 * watchWindowEvents);
  });

  test("is closed after a compacted message if the missed changes are compacted", async () => {
    const { group, leader } = await newGroup();
    const socket = await TestSocket.open(group, leader, { after: 0 });
    await putMany(group, 1.5 * watchWindowEvents);
    await putMany(group, 0.5 * watchWindowEvents);
    await socket.reaches(watchWindowEvents);
    await compact(group, leader, 1.5 * watchWindowEvents);
    socket.ack(1);
    expect(await socket.closed).toEqual({ code: 4410, reason: "compacted" });
    const compact_revision = 1.5 * watchWindowEvents;
    expect(socket.messages.at(-1)).toEqual({ type: "compacted", compact_revision });
    await eventually("the socket is gone", async () => (await openSockets(group, leader)) === 0);
  });

  test("gets progress messages if nothing changes in its range", async () => {
    keepLeader();
    const { group, leader } = await newGroup("a");
    const socket = await TestSocket.open(group, leader, { range: prefixRange("quiet") });
    await putMany(group, 2300);
    await socket.reaches(2001);
    const revisions = socket.messages.map(({ type, revision }) => `${type} ${revision}`);
    expect(revisions[0]).toBe("progress 1");
    // One for about every 1,000 revisions.
    expect(revisions.length).toBeGreaterThanOrEqual(3);
    expect(revisions.length).toBeLessThanOrEqual(4);
    await group.put("quiet", "x");
    await socket.reaches(2302);
    expect(socket.events).toEqual(["2302 put quiet"]);
  });
});

describe("A socket is closed", () => {
  test.each([
    ["text that is not JSON", "hello"],
    ["an invalid revision", '{"ack":"x"}'],
    ["null", "null"],
    ["bytes", new Uint8Array([1, 2])],
    ["a longer message", `{"ack":1,"more":"${"x".repeat(64)}"}`],
  ])("when its client sends %s", async (_, message) => {
    const { group, leader } = await newGroup("a");
    const socket = await TestSocket.open(group, leader);
    socket.send(message);
    expect(await socket.closed).toEqual({
      code: 1008,
      reason: 'expected an acknowledgement like {"ack": 42}',
    });
    await eventually("the socket is gone", async () => (await openSockets(group, leader)) === 0);
    await group.put("b", "x");
  });

  test.each([
    ["with a code", 1000, 1000],
    ["with an application code", 4321, 4321],
    ["without one", undefined, 1005],
  ])("when its client closes it %s", async (_, code, answered) => {
    const { group, leader } = await newGroup("a");
    const socket = await TestSocket.open(group, leader);
    socket.close(code);
    const end = await socket.closed;
    expect([answered, 1000]).toContain(end.code);
    await eventually("the socket is gone", async () => (await openSockets(group, leader)) === 0);
    await group.put("b", "x");
    expect(await group.get("b")).toBe("x");
  });

  test("when its replica leaves the group", async () => {
    const { group, leader } = await newGroup("a");
    const gone = group.ids.find((id) => id !== leader)!;
    const socket = await TestSocket.open(group, gone);
    await group.remove(gone);
    expect(await socket.closed).toMatchObject({ code: 1012 });
    expect((await TestSocket.request(group, gone)).status).toBe(503);
  });

  test("when its replica is aborted, and another one can continue", async () => {
    const { group, leader } = await newGroup("a");
    const socket = await TestSocket.open(group, leader, { after: 0 });
    await socket.reaches(1);
    await group.crash(leader);
    expect(await socket.closed).toMatchObject({ code: 1006 });
    await group.put("b", "x");
    const again = await TestSocket.open(group, (await group.settled()).id, { after: 1 });
    await again.reaches(2);
    expect(again.events).toEqual(["2 put b"]);
  });
});

describe("A socket whose replica is evicted from memory", () => {
  test("stays open and gets later events once", async () => {
    const { group, leader } = await newGroup("a", "b");
    const sockets = await Promise.all(
      [allKeys, prefixRange("b"), prefixRange("quiet")].map((range) =>
        TestSocket.open(group, leader, { after: 0, range }),
      ),
    );
    await sockets[0]!.reaches(2);
    for (let round = 0; round < 3; round++) {
      await evict(group.stub(leader));
      await group.put("c", "x");
      await evict(group.stub(leader));
      await group.put("b", "x");
    }
    await Promise.all(sockets.slice(0, 2).map((socket) => socket.reaches(8)));
    sockets[0]!.expectAll(1, 8);
    expect(sockets[1]!.events).toEqual(["2 put b", "4 put b", "6 put b", "8 put b"]);
    expect(sockets[2]!.messages).toEqual([{ type: "progress", revision: 0 }]);
    expect(await openSockets(group, leader)).toBe(3);
  });

  test("is closed if it was opened with a secret that the store no longer has", async () => {
    const { group, leader } = await newGroup("a");
    const [older, newer] = ["o".repeat(32), "n".repeat(32)];
    const { ofRootTokens, ofScopedTokens } = (await readGrants({
      KV_ROOT_TOKEN: `${newer},${older}`,
    }))!;
    const open = (grant?: string): Promise<TestSocket> =>
      TestSocket.open(group, leader, grant === undefined ? {} : { grant });
    const kept = [
      await open(ofRootTokens[0]),
      await open(ofScopedTokens[0]),
      await open("binding"),
    ];
    // The last one was opened while the store was open.
    const ended = [await open(ofRootTokens[1]), await open(ofScopedTokens[1]), await open()];
    await evict(group.stub(leader));
    // The runtime of the tests starts objects only with its own secrets.
    await group.inside(leader, (_, state) => {
      const restarted = new Replica(state, { ...env, KV_ROOT_TOKEN: newer });
      expect(restarted).toBeInstanceOf(Replica);
    });
    for (const socket of ended) expect(await socket.closed).toMatchObject({ code: 1012 });
    await group.put("b", "x");
    for (const socket of kept) await socket.reaches(2);
    for (const socket of ended) expect(socket.events).toEqual([]);
  });

  test("does not depend on changes outside its range that were too large to store", async () => {
    const { group, leader } = await newGroup("a");
    const socket = await TestSocket.open(group, leader, { range: prefixRange("quiet") });
    await group.put("b", "x");
    await group.written([leader]);
    await group.inside(leader, (_, { storage }) => {
      storage.sql.exec("UPDATE machine SET changes = NULL WHERE revision = 2");
    });
    await evict(group.stub(leader));
    await group.put("quiet", "x");
    await socket.reaches(3);
    expect(socket.events).toEqual(["3 put quiet"]);
  });

  test("wakes it with an acknowledgement", async () => {
    const { group, leader } = await newGroup();
    const socket = await TestSocket.open(group, leader, { after: 0 });
    await putMany(group, watchWindowEvents + 200);
    await socket.reaches(watchWindowEvents);
    // Long enough for messages in flight to arrive.
    await group.settled();
    const { length } = socket.events;
    await evict(group.stub(leader));
    await group.put("k", "x");
    await group.settled();
    expect(socket.events).toHaveLength(length);
    await evict(group.stub(leader));
    socket.ack(length);
    await socket.reaches(watchWindowEvents + 201);
    socket.expectAll(1, watchWindowEvents + 201);
  });

  test("can be closed by the client", async () => {
    const { group, leader } = await newGroup("a");
    const socket = await TestSocket.open(group, leader);
    await evict(group.stub(leader));
    socket.close(1000);
    expect(await socket.closed).toMatchObject({ code: 1000 });
    await eventually("the socket is gone", async () => (await openSockets(group, leader)) === 0);
  });

  test("is closed at its next message if the state has diverged", async () => {
    const { group, leader } = await newGroup("a");
    const id = group.ids.find((each) => each !== leader)!;
    const socket = await TestSocket.open(group, id);
    // As if the replica had died after it found the divergence and before it closed its sockets.
    await group.inside(id, (_, { storage }) => {
      const audit = { digests: [], verifiedIndex: 0, divergedIndex: 1_000_000, changes: 1 };
      storage.sql.exec("INSERT OR REPLACE INTO meta VALUES ('audit', ?)", JSON.stringify(audit));
    });
    await evict(group.stub(id));
    socket.ack(1);
    expect(await socket.closed).toMatchObject({ code: 1012 });
  });
});

/** Deletes the changes up to a revision in storage and memory, as many later writes would. */
async function compact(group: GroupUnderTest, id: string, revision: number): Promise<void> {
  await group.written([id]);
  await group.deleteChanges(id, revision);
  await evict(group.stub(id));
}
