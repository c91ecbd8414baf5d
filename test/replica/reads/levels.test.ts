/**
 * Consistency levels on several replicas, with separate clocks and links that are cut and restored.
 */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { firstRevisionOfEpoch } from "../../../src/kv/epochs.ts";
import { allKeys } from "../../../src/kv/key-range.ts";
import type { ClientResult, ConsistencyLevel } from "../../../src/protocol/client.ts";
import {
  type GroupOptions,
  GroupOfDrivers,
  type Parcel,
  lineOf,
  stateOf,
  utf8,
} from "./driver-group.ts";
import { get } from "../../support/replica/driver-harness.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
});
afterEach(() => {
  vi.useRealTimers();
});

const any: ConsistencyLevel = { type: "any" };
const linearizable: ConsistencyLevel = { type: "linearizable" };
const bounded = (maxStalenessMs: number): ConsistencyLevel => ({ type: "bounded", maxStalenessMs });
const session = (revision: number, maxWaitMs = 0, epoch = 1): ConsistencyLevel => ({
  type: "session",
  epoch,
  revision,
  maxWaitMs,
});

/** A group led by replica 1, in which `a` is "old" everywhere. */
async function group(options: GroupOptions = {}): Promise<GroupOfDrivers> {
  const skewsMs = { "2": 86_400_000, "3": -500_000 };
  const all = new GroupOfDrivers({ skewsMs, ...options });
  await all.elect("1");
  await all.put("a", "old");
  await all.pass(60);
  return all;
}

/** The result of a read at a replica, once all messages have arrived that can. */
async function read(
  all: GroupOfDrivers,
  id: string,
  level: ConsistencyLevel,
  key = "a",
): Promise<string> {
  const answer = all.ask(id, { ...get(key), level });
  await all.settle();
  vi.advanceTimersByTime(0);
  await all.settle();
  // Followers may learn of the commit only with the next heartbeat.
  if ((await stateOf(answer)) === "open") await all.pass(60);
  return lineOf(await answer);
}

describe("a partitioned follower", () => {
  test("serves bounded reads while its last confirmation is recent enough, and then rejects them", async () => {
    const all = await group();
    expect(await read(all, "2", bounded(500))).toBe("old bounded 0");
    all.cutOff("2");
    await all.put("a", "new");
    await all.pass(200);
    expect(await read(all, "2", bounded(500)), "at the maximum staleness").toBe("old bounded 201");
    await all.pass(299);
    expect(await read(all, "2", bounded(500))).toBe("old bounded 500");
    await all.pass(1);
    expect(await read(all, "2", bounded(500))).toMatch(/^not here/);
    await all.pass(60_000);
    expect(await read(all, "2", bounded(3_600_000))).toMatch(/^old bounded 60\d{3}$/);
    expect(await read(all, "2", any)).toMatch(/^old any 60\d{3}$/);
    all.heal();
    await all.pass(1000);
    expect(await read(all, "2", bounded(500))).toBe("new bounded 0");
    expect(all.faults).toEqual([]);
  });

  test("rejects reads that need a confirmation", async () => {
    const all = await group();
    all.cutOff("2");
    for (const level of [linearizable, bounded(500), session(2)]) {
      expect(await read(all, "2", level)).toMatch(/^not here/);
    }
    expect(await read(all, "2", session(1))).toBe("old session unknown");
  });

  test("does not count staleness from the arrival of a delayed response", async () => {
    const all = await group();
    const slow = all.ask("2", { ...get("a"), level: bounded(100) });
    await all.settle(({ type }) => type !== "index");
    // Nothing else arrives meanwhile, or the follower would know of the new value.
    const isLate = ({ to }: Parcel): boolean => to !== "2";
    const written = all.write("a", "new");
    await all.pass(130, isLate);
    await written;
    await all.settle(({ type }) => type === "index");
    expect(lineOf(await slow), "it arrived before the new value was acknowledged").toBe(
      "old bounded 0",
    );
    const next = all.ask("2", { ...get("a"), level: bounded(100) });
    expect(await stateOf(next)).toBe("open");
    await all.pass(60);
    expect(lineOf(await next)).toBe("new bounded 0");
  });
});

describe("a leader", () => {
  test("serves bounded reads without a round while its own last round is recent enough", async () => {
    const all = await group();
    expect(await read(all, "1", bounded(500))).toBe("old linearizable 0");
    await all.pass(300);
    all.sent.length = 0;
    const answer = all.ask("1", { ...get("a"), level: bounded(500) });
    expect(lineOf(await answer)).toBe("old bounded 301");
    expect(all.sent).toEqual([]);
    await all.pass(250);
    expect(await read(all, "1", bounded(500))).toBe("old linearizable 0");
  });

  test("counts staleness from the start of the event that delivered the read, not from its round", async () => {
    const all = await group();
    const beganMs = all.clockOf("1");
    await all.pass(100);
    const answer = all.ask("1", get("a"), beganMs);
    await all.settle();
    await answer;
    expect(await read(all, "1", any)).toBe("old any 101");
  });

  test("learns nothing from a read without a known arrival", async () => {
    const all = await group();
    const answer = all.driver("1").reads.readLinearizable([get("a")]);
    await all.settle();
    await answer;
    expect(await read(all, "1", any)).toBe("old any unknown");
  });

  test("that is deposed without knowing it serves bounded reads no longer than any other replica", async () => {
    const all = await group();
    expect(await read(all, "1", bounded(400))).toBe("old linearizable 0");
    all.cutOff("1");
    // The others have not heard from it for long enough; it believes to lead until its next check.
    await all.pass(60);
    const stuck = all.driver("1").raft.role;
    all.driver("2").campaign();
    await all.pass(10);
    await all.pass(200);
    expect(all.leader).not.toBe(all.driver("1"));
    await all.put("a", "new");
    expect(stuck).toBe("leader");
    expect(await read(all, "1", bounded(400))).toMatch(/^old bounded 2\d\d$/);
    await all.pass(200);
    const late = all.ask("1", { ...get("a"), level: bounded(400) });
    await all.pass(400);
    expect(lineOf(await late)).toMatch(/^not here/);
  });

  test("serves a session whose revision it has without contacting other replicas", async () => {
    const all = await group();
    all.sent.length = 0;
    expect(lineOf(await all.ask("1", { ...get("a"), level: session(1) }))).toBe(
      "old session unknown",
    );
    expect(all.sent).toEqual([]);
  });

  test("serves a session that is ahead of its state as linearizable", async () => {
    const all = await group();
    expect(await read(all, "1", session(7))).toBe("old linearizable 0");
  });
});

describe("a revision that a replica has not reached, although another one has", () => {
  const at = (revision: number, level: ConsistencyLevel) => ({ ...get("a"), at: revision, level });

  test("is rejected by a new leader that does not know yet which entries are committed", async () => {
    const all = await group();
    const revision = await all.put("a", "new");
    all.cutOff("1");
    const isOfNoLeader = ({ from }: Parcel): boolean => all.driver(from).raft.role !== "leader";
    await all.pass(1000, isOfNoLeader);
    const id = ["2", "3"].find((each) => all.driver(each).raft.role === "leader")!;
    expect(all.driver(id).machine.state.revision).toBe(revision - 1);
    const answer = all.ask(id, at(revision, any));
    expect(await stateOf(answer)).toBe("open");
    await all.settle();
    expect(lineOf(await answer)).toBe("new linearizable 0");
  });

  test("is awaited by a follower for a session that needs it, and rejected otherwise", async () => {
    const all = await group();
    const revision = await all.put("a", "new");
    expect(lineOf(await all.ask("2", at(revision, any)))).toBe("not here, ask 1");
    const answer = all.ask("2", at(revision, session(1, 100)));
    await all.pass(60);
    expect(lineOf(await answer)).toBe("new session unknown");
  });

  test("is reported as being in the future if even the leader has not reached it", async () => {
    const all = await group();
    const answers = [all.ask("1", at(9, any)), all.ask("2", at(9, bounded(100)))];
    await all.settle();
    expect((await Promise.all(answers)).map(lineOf)).toEqual([
      "future linearizable 0",
      "future bounded 0",
    ]);
  });
});

describe("a follower that lags", () => {
  /** The follower has not received the new value yet, though that is acknowledged. */
  async function lagging(): Promise<{ all: GroupOfDrivers; revision: number }> {
    const all = await group();
    const written = all.write("a", "new");
    await all.settle(({ to, from }) => to !== "2" && from !== "2");
    const [result] = await written;
    return { all, revision: (result as { revision: number }).revision };
  }

  test("shows clients their own writes, as soon as these have arrived", async () => {
    const { all, revision } = await lagging();
    const mine = all.ask("2", { ...get("a"), level: session(revision, 100) });
    const anybodys = all.ask("2", { ...get("a"), level: any });
    expect(lineOf(await anybodys)).toBe("old any unknown");
    expect(await stateOf(mine)).toBe("open");
    await all.pass(60);
    expect(lineOf(await mine)).toBe("new session unknown");
  });

  test("requests an index from the leader after the maximum wait, and thereby learns of the write", async () => {
    const { all, revision } = await lagging();
    const mine = all.ask("2", { ...get("a"), level: session(revision, 10) });
    vi.advanceTimersByTime(10);
    await all.settle(({ type }) => type === "ask" || type === "index");
    expect(all.sent.filter(({ type }) => type === "ask")).toHaveLength(1);
    await all.pass(60);
    expect(lineOf(await mine)).toBe("new session 0");
  });

  test("shows all writes acknowledged before a linearizable read, even if they arrive later", async () => {
    const { all } = await lagging();
    const answer = all.ask("2", { ...get("a"), level: linearizable });
    await all.pass(60);
    expect(lineOf(await answer)).toBe("new linearizable 0");
  });

  test("does not use a request from before a write for a read after it", async () => {
    const all = await group();
    const before = all.ask("2", { ...get("a"), level: linearizable });
    // The leader has responded, and the response is in transit.
    await all.settle(({ type }) => type !== "index");
    const written = all.write("a", "new");
    await all.settle(({ to, from }) => to !== "2" && from !== "2");
    await written;
    const after = all.ask("2", { ...get("a"), level: linearizable });
    await all.settle(({ type }) => type === "index");
    expect(lineOf(await before)).toBe("old linearizable 0");
    expect(await stateOf(after)).toBe("open");
    await all.pass(60);
    expect(lineOf(await after)).toBe("new linearizable 0");
  });
});

describe("an expired value", () => {
  async function due(): Promise<GroupOfDrivers> {
    const all = await group();
    const written = all.write("b", "brief", { expiry: { type: "ttl", ttlMs: 100 } });
    await all.settle();
    await written;
    await all.pass(60);
    return all;
  }

  test("is shown by followers until a leader has expired it, at all levels except linearizable", async () => {
    const all = await due();
    expect(await read(all, "2", bounded(5000), "b")).toBe("brief bounded 0");
    // No replica has an event, and so none sweeps.
    all.nowMs += 60;
    expect(await read(all, "2", any, "b")).toBe("brief any 61");
    expect(await read(all, "2", session(1), "b")).toBe("brief session 61");
    expect(await read(all, "2", bounded(5000), "b")).toBe("brief bounded 61");
    expect(await read(all, "2", linearizable, "b")).toBe("absent linearizable 0");
    expect(await read(all, "2", any, "b"), "and never comes back").toMatch(/^absent any \d/);
  });

  test("that a client has seen gone at the leader is gone for every later read", async () => {
    const all = await due();
    all.nowMs += 60;
    const gone = all.ask("1", get("b"));
    await all.settle(({ to, from }) => to !== "2" && from !== "2");
    expect(lineOf(await gone)).toBe("absent");
    const { revision } = (await gone) as ClientResult & { revision: number };
    const levels = [linearizable, bounded(100), session(revision, 1)];
    const answers = levels.map((level) => all.ask("2", { ...get("b"), level }));
    vi.advanceTimersByTime(1);
    await all.pass(60);
    const lines = (await Promise.all(answers)).map(lineOf);
    expect(lines).toEqual(levels.map(({ type }) => `absent ${type} 0`));
  });
});

describe("a quiescent group", () => {
  async function quiescentGroup(reportsTerms = true): Promise<GroupOfDrivers> {
    const all = await group({ quiesceAfterMs: 500, reportsTerms });
    await all.pass(2000);
    for (const id of all.ids) expect(all.driver(id).raft.isQuiescent).toBe(true);
    all.sent.length = 0;
    return all;
  }

  test("is not woken by reads of any state, nor by a session that has seen nothing newer", async () => {
    const all = await quiescentGroup();
    for (const id of all.ids) {
      expect(await read(all, id, any)).toMatch(/^old any/);
      expect(await read(all, id, session(1))).toMatch(/^old session/);
    }
    expect(all.sent).toEqual([]);
    for (const id of all.ids) expect(all.driver(id).nextDeadlineMs).toBeNull();
  });

  test("[R25] is not woken by reads that its leader confirms", async () => {
    const all = await quiescentGroup();
    expect(await read(all, "2", bounded(100))).toBe("old bounded 0");
    expect(all.sent.map(({ type }) => type)).toEqual(["ask", "index"]);
    for (const id of all.ids) expect(all.driver(id).nextDeadlineMs).toBeNull();
  });

  test("is woken by such reads if its followers report no terms, and becomes quiescent again", async () => {
    const all = await quiescentGroup(false);
    expect(await read(all, "2", bounded(100))).toBe("old bounded 0");
    expect(all.driver("1").raft.isQuiescent).toBe(false);
    await all.pass(2000);
    for (const id of all.ids) expect(all.driver(id).raft.isQuiescent).toBe(true);
  });

  test("whose leader has crashed refers reads at a follower to other replicas", async () => {
    const all = await quiescentGroup();
    all.cutOff("1");
    expect(await read(all, "2", bounded(100))).toBe("not here, ask 1");
    expect(await read(all, "2", any)).toMatch(/^old any/);
    all.driver("2").checkLeader();
    await all.pass(600);
    expect(await read(all, "3", bounded(100))).toMatch(/^old (?:bounded|linearizable) 0$/);
  });
});

test("a session from before a rebuild reaches only the leader, which reports its epoch", async () => {
  const all = await group();
  all.cutOff("3");
  await all.put("a", "only where it is lost");
  // The operator gives up 1 and 2, and continues with 3, which has fewer entries.
  await all.pass(5000);
  expect(all.driver("3").rebuild()).toBe(true);
  await all.pass(600);
  expect(all.driver("3").raft).toMatchObject({
    role: "leader",
    log: { configuration: { epoch: 2 } },
  });
  // An edge that compares the epochs must not accept this for the session: see
  // src/routing/execute.ts.
  expect(await read(all, "3", session(2))).toBe("old linearizable 0");
  expect(await read(all, "3", session(1, 0, 2))).toMatch(/^old session/);
});

test("the first expiry after a rebuild gets no revision of a lost write", async () => {
  const all = await group();
  const written = all.write("b", "for a while", { expiry: { type: "ttl", ttlMs: 20_000 } });
  await all.pass(60);
  await written;
  all.cutOff("3");
  const lost = await all.put("a", "only where it is lost");
  await all.pass(5000);
  expect(all.driver("3").rebuild()).toBe(true);
  await all.pass(20_000);
  const { feed, machine } = all.driver("3");
  expect(machine.state.revision).toBe(firstRevisionOfEpoch(2) + 1);
  // A client that knows the lost writes is told that it cannot continue from there.
  expect(feed.eventsAfter(lost, allKeys)).toEqual({
    type: "compacted",
    revision: firstRevisionOfEpoch(2),
  });
  expect(all.faults).toEqual([]);
});
test("after a rebuild no ETag of a lost write stands for another one", async () => {
  const all = await group();
  // Only its leader ever receives this write, so it has no response.
  all.cutOff("1");
  void all.write("a", "in doubt");
  await all.pass(1000);
  const lost = await all.put("a", "acknowledged");
  expect(all.driver("1").raft.role).not.toBe("leader");
  all.driver("1").rebuild();
  await all.pass(1000);
  const kept = await all.ask("1", { ...get("a"), level: any });
  expect(lineOf(kept)).toMatch(/^in doubt/);
  expect([lost, kept]).toEqual([
    2,
    expect.objectContaining({ modRevision: firstRevisionOfEpoch(2) + 1 }),
  ]);
  const [onLost] = await all.driver("1").writes.write([
    {
      type: "put",
      key: "a",
      value: utf8("x"),
      contentType: null,
      requestId: "x",
      floor: 0,
      condition: {
        type: "revision",
        revision: lost,
      },
    },
  ]);
  expect(onLost).toMatchObject({ type: "mismatch" });
  expect(all.faults).toEqual([]);
});

test("after a rebuild nothing is shown at a lost revision", async () => {
  const all = await group();
  const retain = { type: "retain", keepMs: 3_600_000, requestId: "retain", floor: 0 } as const;
  const retained = all.leader!.writes.write([retain]);
  await all.settle();
  await retained;
  await all.pass(60);
  all.cutOff("3");
  const lost = await all.put("a", "only where it is lost");
  await all.pass(1000);
  all.driver("3").rebuild();
  await all.pass(1000);
  const { revision } = all.driver("3").machine.state;
  const answer = all.ask("3", { ...get("a"), at: lost });
  await all.settle();
  expect(await answer).toMatchObject({ type: "forgotten", from: revision });
});
