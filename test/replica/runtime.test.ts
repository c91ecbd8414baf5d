/** Replicas with the production transport, alarm and storage code, connected in memory. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { ClientBatch, ClientRequest, ClientResult } from "../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../src/protocol/codec.ts";
import type { PeerRequest, PeerResponse } from "../../src/protocol/peer.ts";
import { replicaPaths, type ReplicaCall } from "../../src/protocol/replica-call.ts";
import { parseSettings } from "../../src/protocol/settings.ts";
import { contactWith } from "../../src/raft/follower/leader-contact.ts";
import type { Message } from "../../src/raft/messages.ts";
import { asTerm } from "../../src/raft/types.ts";
import { executeBatch, memberOf } from "../support/replica/active-member.ts";
import { MonotonicClock } from "../../src/replica/time/clock.ts";
import { createDriverCounters } from "../../src/replica/object/counters.ts";
import { saveIdentity } from "../../src/replica/object/identity.ts";
import { type ReplicaRuntime, startRuntime } from "../../src/replica/runtime.ts";
import { describeServer } from "../../src/replica/status.ts";
import { DurableStorage } from "../../src/replica/storage/storage.ts";
import { MemoryDatabase } from "../support/storage/sqlite.ts";
import { get } from "../support/replica/driver-harness.ts";

const settings = parseSettings({ REPLICAS: "3", REGIONS: "wnam,enam,weur" });
const replicas = new Map<string, ReplicaRuntime>();
let calls = 0;
let openCalls = 0;

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  for (const { id } of settings.members) replicas.set(id, start(id));
  replicas.get("1")!.driver.campaign(true);
  await settle();
});

afterEach(() => void vi.useRealTimers());

function start(id: string): ReplicaRuntime {
  const sql = new MemoryDatabase();
  const identity = { namespace: "test", id, members: settings.members };
  const done = (): Promise<void> => Promise.resolve();
  const alarms = { getAlarm: () => Promise.resolve(null), setAlarm: done, deleteAlarm: done };
  const objectStorage = { sql, sync: done, ...alarms };
  const storage = new DurableStorage(objectStorage);
  saveIdentity(sql, identity);
  return startRuntime(identity, {
    settings,
    clock: new MonotonicClock(() => Date.now()),
    objectStorage,
    storage,
    counters: createDriverCounters(),
    watches: { hasWatchers: false, isWatched: false },
    callPeer,
    isLoaded: () => false,
    scheduleAlarm: () => {},
    onOutdated: () => {},
    onRemoved: () => {},
    abort: (reason) => expect.fail(reason),
  });
}

async function callPeer(to: string, { path, body }: ReplicaCall): Promise<Response> {
  calls++;
  openCalls++;
  await new Promise(setImmediate);
  const { driver } = replicas.get(to)!;
  const bytes = body as Uint8Array;
  openCalls--;
  if (path === replicaPaths.peer) {
    const { version, from, messages } = fromBytes<PeerRequest>(bytes);
    return new Response(toBytes({ version, messages: driver.receiveRequest(from, messages) }));
  }
  const { version, requests } = fromBytes<ClientBatch>(bytes);
  const results = await executeBatch(driver, requests);
  return new Response(toBytes({ version, results, servedBy: describeServer(to, driver) }));
}

/** Waits until all calls have ended and their responses are handled. */
async function settle(): Promise<void> {
  for (let calm = 0; calm < 10; calm++) {
    if (openCalls > 0) calm = 0;
    await new Promise(setImmediate);
  }
}

const put = (key: string): ClientRequest => {
  const value = new Uint8Array(100);
  return { type: "put", requestId: key, floor: 0, key, value, contentType: null };
};
/** A follower waits for the revision first, and then asks the leader. */
const sessionRead = (revision: number): ClientRequest => {
  const level = { type: "session", epoch: 1, revision, maxWaitMs: 50 } as const;
  return Object.assign({}, get(), { level });
};

test.each([
  ["a put", "1", () => put("b"), "put", 1],
  ["a get", "1", () => get(), "value", 2],
  ["a session read at a follower", "2", () => sessionRead(1), "value", 1],
])("After %s, no timer and no call keeps a replica active", async (_, id, request, type, least) => {
  // The followers do not know yet that this entry is committed.
  await executeBatch(replicas.get("1")!.driver, [put("a")]);
  await settle();
  const before = calls;
  const timeouts = vi.spyOn(AbortSignal, "timeout");
  const pending = executeBatch(replicas.get(id)!.driver, [request()]);
  await settle();
  if (id === "2") await vi.advanceTimersByTimeAsync(50);
  const [result] = (await pending) as [ClientResult];
  await settle();
  expect(result.type).toBe(type);
  expect(calls - before).toBeGreaterThanOrEqual(least);
  expect([openCalls, vi.getTimerCount()]).toEqual([0, 0]);
  expect(timeouts).not.toHaveBeenCalled();
});

describe("[E28] A contact", () => {
  /** Sends a contact of replica 2, which follows replica 1. */
  function hasSteppedDown(to: string, changes: Partial<Message> = {}): boolean {
    const message = { ...contactWith(to, replicas.get("2")!.driver.raft), ...changes } as Message;
    const { members } = settings;
    const request = { version: 9, namespace: "test", from: "2", to, members, messages: [message] };
    const response = memberOf(replicas.get(to)!).receive(request as PeerRequest) as PeerResponse;
    expect(response.messages).toBeDefined();
    return response.hasSteppedDown === true;
  }

  function stepDown(): void {
    const { driver } = replicas.get("1")!;
    for (const id of ["2", "3"]) driver.peerUnreachable(id, [], true);
    expect(driver.raft).toMatchObject({ role: "follower", term: 1, leader: null });
  }

  afterEach(() => settle());

  test("shows that the leader has stepped down, and not before", () => {
    expect(hasSteppedDown("1")).toBe(false);
    stepDown();
    expect(hasSteppedDown("1")).toBe(true);
  });

  test("of an earlier term does not show it, and neither does a campaign", () => {
    stepDown();
    const { last } = replicas.get("2")!.driver.raft.log;
    const term = asTerm(0);
    expect(hasSteppedDown("1", { term, last: { ...last, term } })).toBe(false);
    expect(hasSteppedDown("1", { term: asTerm(2) })).toBe(false);
  });

  test("does not show it at a replica that knows no leader, but has voted for another", () => {
    const { driver } = replicas.get("3")!;
    driver.campaign();
    expect(driver.raft).toMatchObject({ term: 1, vote: "1", leader: null });
    expect(hasSteppedDown("3")).toBe(false);
  });
});
