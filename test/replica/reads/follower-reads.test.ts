/** Reads on a follower, and its requests to the leader: replica 2, which the test plays. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type {
  ClientResult,
  ConsistencyLevel,
  ReadIndexRequest,
  ReadWithLevel,
} from "../../../src/protocol/client.ts";
import { toBytes } from "../../../src/protocol/codec.ts";
import { type Entry, asIndex, asTerm } from "../../../src/raft/types.ts";
import type { ConfirmedIndex } from "../../../src/replica/ports.ts";
import { DriverHarness, append, entryId, put } from "../../support/replica/driver-harness.ts";
import { lineOf, turn } from "./driver-group.ts";

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
});
afterEach(() => {
  vi.useRealTimers();
});

const entry = (index: number, key: string): Entry => {
  const data = toBytes([put(`r${index}`, key)]);
  return { term: asTerm(1), index: asIndex(index), type: "command", data };
};

/** A ReadIndex request to the leader that has no response yet. */
interface Asked {
  readonly to: string;
  readonly request: ReadIndexRequest;
  readonly answer: (answer: ConfirmedIndex | null) => void;
}

class Follower extends DriverHarness {
  readonly asked: Asked[] = [];

  constructor() {
    super({ entriesPerConsistencyCheck: 1 });
    this.readIndex = (to, request) =>
      new Promise((answer) => this.asked.push({ to, request, answer }));
    // The key `a` has the value `r1`, of revision 1.
    this.applied(1, "a");
  }

  /** Applies an entry that puts a key. Its revision equals its index. */
  applied(index: number, key: string): void {
    const prev = entryId(index === 1 ? 0 : 1, index - 1);
    this.driver.receiveRequest("2", [
      append({ prev, entries: [entry(index, key)], leaderCommit: index }),
    ]);
  }

  read(level: ConsistencyLevel, more: Partial<ReadWithLevel> = {}): Reading {
    const request = {
      type: "get",
      key: "a",
      metadataOnly: false,
      level,
      ...more,
    } as ReadWithLevel;
    const reading: Reading = { line: "open" };
    void this.driver.reads.readAtLevel(request, this.nowMs).then((result: ClientResult) => {
      reading.line = lineOf(result);
    });
    return reading;
  }

  /** Responds to the oldest open request, and lets everything continue that can. */
  async reply(index: number | null, epoch = 1): Promise<void> {
    this.asked.shift()!.answer(index === null ? null : { index: asIndex(index), epoch });
    await turn();
  }
}

/** A follower whose disk is idle. */
async function quiet(): Promise<Follower> {
  const bench = new Follower();
  await turn();
  bench.takeTrace();
  return bench;
}

/** The outcome of a read, or "open". */
interface Reading {
  line: string;
}

const any: ConsistencyLevel = { type: "any" };
const linearizable: ConsistencyLevel = { type: "linearizable" };
const bounded = (maxStalenessMs: number): ConsistencyLevel => ({ type: "bounded", maxStalenessMs });
const session = (revision: number, maxWaitMs = 100, epoch = 1): ConsistencyLevel => ({
  type: "session",
  epoch,
  revision,
  maxWaitMs,
});

describe("any", () => {
  test("is served at once, without a step of the core, although the age of the state is unknown", async () => {
    const bench = await quiet();
    const reading = bench.read(any);
    await turn();
    expect(reading.line).toBe("r1 any unknown");
    expect(bench.takeTrace()).toEqual([]);
    expect(bench.asked).toEqual([]);
  });

  test("is rejected by a replica without a state", async () => {
    const bench = new DriverHarness();
    bench.driver.receiveRequest("2", [append({})]);
    const request = { type: "get", key: "a", metadataOnly: false, level: any } as const;
    expect(lineOf(await bench.driver.reads.readAtLevel(request, 1000))).toBe("not here, ask 2");
  });

  test("reports the maximum age of the state once that is known", async () => {
    const bench = new Follower();
    bench.read(bounded(1000));
    await turn();
    await bench.reply(1);
    bench.nowMs += 70;
    const reading = bench.read(any);
    await turn();
    expect(reading.line).toBe("r1 any 71");
  });
});

describe("a view of the state", () => {
  test("can be opened at any replica, shows the state of that moment, and is closed when that turns out to be wrong", async () => {
    const bench = new Follower();
    const open = (): Promise<ClientResult> =>
      bench.driver.reads.readAtLevel({ type: "openView", level: any }, bench.nowMs);
    const page = (view: string) => ({ type: "page", view, range, values: true }) as const;
    const range = { from: "", to: null };
    const opened = await open();
    expect(opened).toMatchObject({ type: "viewOpened", revision: 1, shown: { level: "any" } });
    bench.applied(2, "a");
    const { view } = opened as { readonly view: string };
    expect(bench.driver.reads.readReplicaLocal(page(view))).toMatchObject({
      type: "page",
      items: [{ key: "a", found: { modRevision: 1 } }],
      rest: null,
    });
    const { view: another } = (await open()) as typeof opened & { readonly view: string };
    const verdict = { index: asIndex(2), formula: 2, hash: "2.other" };
    bench.driver.receiveRequest("2", [
      { ...append({ prev: entryId(1, 2), leaderCommit: 2 }), verdict },
    ]);
    expect(bench.driver.raft.audit.hasDiverged).toBe(true);
    expect(bench.driver.reads.readReplicaLocal(page(another))).toEqual({ type: "noView" });
  });
});

describe("linearizable", () => {
  test("sends the keys to the leader, and waits until the leader's index is applied here", async () => {
    const bench = new Follower();
    const reading = bench.read(linearizable);
    await turn();
    expect(bench.asked).toMatchObject([
      { to: "2", request: { type: "readIndex", keys: ["a"], isWide: false } },
    ]);
    await bench.reply(2);
    expect(reading.line).toBe("open");
    bench.applied(2, "a");
    await turn();
    expect(reading.line).toBe("r2 linearizable 0");
  });

  test("has the leader expire everything that is due if the read covers many keys", async () => {
    const bench = new Follower();
    bench.read(linearizable, { type: "count", range: { from: "", to: null } } as never);
    await turn();
    expect(bench.asked[0]!.request).toEqual({ type: "readIndex", keys: [], isWide: true });
  });

  test("is never served from an earlier confirmation, not even one of the same moment", async () => {
    const bench = new Follower();
    bench.read(linearizable);
    await turn();
    await bench.reply(1);
    const reading = bench.read(linearizable);
    await turn();
    expect(reading.line).toBe("open");
    expect(bench.asked).toHaveLength(1);
  });
});

describe("bounded", () => {
  test("is served without a request while the last confirmation is recent enough", async () => {
    const bench = new Follower();
    const first = bench.read(bounded(200));
    await turn();
    await bench.reply(1);
    expect(first.line).toBe("r1 bounded 0");
    bench.nowMs += 199;
    const inTime = bench.read(bounded(200));
    await turn();
    expect(inTime.line).toBe("r1 bounded 200");
    bench.nowMs += 1;
    const late = bench.read(bounded(200));
    await turn();
    expect([late.line, bench.asked.length]).toEqual(["open", 1]);
  });

  test("counts staleness from when the request was sent, not from its response or from applying the index", async () => {
    const bench = new Follower();
    const reading = bench.read(bounded(500));
    await turn();
    bench.nowMs += 150;
    await bench.reply(2);
    bench.nowMs += 150;
    bench.applied(2, "a");
    await turn();
    expect(reading.line).toBe("r2 bounded 0");
    const next = bench.read(bounded(500));
    await turn();
    expect(next.line).toBe("r2 bounded 301");
  });

  test("counts staleness up to the arrival of the read, however long it took since", async () => {
    const bench = new Follower();
    bench.read(bounded(500));
    await turn();
    await bench.reply(1);
    const cameMs = bench.nowMs + 100;
    bench.nowMs += 400;
    const request = { type: "get", key: "a", metadataOnly: false, level: bounded(200) } as const;
    expect(lineOf(await bench.driver.reads.readAtLevel(request, cameMs))).toBe("r1 bounded 101");
  });

  test("does not lose freshness when an older request is completed last", async () => {
    const bench = new Follower();
    bench.read(bounded(1000));
    await turn();
    await bench.reply(2);
    bench.nowMs += 100;
    bench.read(linearizable);
    await turn();
    // Needs a lower index than the older request, and so is completed first.
    await bench.reply(1);
    bench.applied(2, "a");
    await turn();
    const reading = bench.read(bounded(1000));
    await turn();
    expect(reading.line).toBe("r2 bounded 1");
  });

  test("is rejected when the leader is unreachable, and when none is known", async () => {
    const bench = new Follower();
    const reading = bench.read(bounded(1000));
    await turn();
    await bench.reply(null);
    expect(reading.line).toBe("not here, ask 2");
    bench.driver.campaign();
    const leaderless = bench.read(bounded(1000));
    await turn();
    expect([leaderless.line, bench.asked.length]).toEqual(["not here, ask others", 0]);
  });

  test("is rejected when the leader's index is not applied in time, and does not count as known later", async () => {
    const bench = new Follower();
    const reading = bench.read(bounded(1000));
    await turn();
    await bench.reply(2);
    vi.advanceTimersByTime(299);
    await turn();
    expect(reading.line).toBe("open");
    vi.advanceTimersByTime(1);
    await turn();
    expect(reading.line).toBe("not here, ask 2");
    bench.applied(2, "a");
    const next = bench.read(bounded(1000));
    await turn();
    expect([next.line, bench.asked.length]).toEqual(["open", 1]);
  });

  test("rejects a response of another epoch, whose log is different", async () => {
    const bench = new Follower();
    const reading = bench.read(bounded(1000));
    await turn();
    await bench.reply(1, 2);
    expect(reading.line).toBe("not here, ask 2");
  });

  test("continues after a request has failed in any way", async () => {
    const bench = new Follower();
    bench.readIndex = () => Promise.reject(new Error("gone"));
    const failed = bench.read(bounded(1000));
    await turn();
    expect(failed.line).toBe("not here, ask 2");
    bench.readIndex = () => Promise.resolve({ index: asIndex(1), epoch: 1 });
    const reading = bench.read(bounded(1000));
    await turn();
    expect(reading.line).toBe("r1 bounded 0");
  });
});

describe("a ReadIndex request", () => {
  test("is shared by the reads that arrived before it was sent", async () => {
    const bench = new Follower();
    const readings = [bench.read(linearizable), bench.read(bounded(1)), bench.read(bounded(9))];
    await turn();
    expect(bench.asked).toHaveLength(1);
    await bench.reply(1);
    expect(readings.map(({ line }) => line)).toEqual([
      "r1 linearizable 0",
      "r1 bounded 0",
      "r1 bounded 0",
    ]);
  });

  test("does not serve reads that arrived later: they share the next one", async () => {
    const bench = new Follower();
    const early = bench.read(linearizable);
    await turn();
    const late = [bench.read(linearizable, { key: "b" }), bench.read(bounded(100))];
    await turn();
    expect(bench.asked, "one at a time").toHaveLength(1);
    await bench.reply(1);
    expect(early.line).toBe("r1 linearizable 0");
    expect(late[0]!.line, "writes acknowledged since the request may be missing").toBe("open");
    expect(bench.asked.map(({ request }) => request.keys)).toEqual([["b"]]);
    bench.applied(2, "a");
    await bench.reply(2);
    expect(late.map(({ line }) => line)).toEqual(["absent linearizable 0", "r2 bounded 0"]);
  });

  test("waits for the response to the one before, but not until that index is applied", async () => {
    const bench = new Follower();
    const slow = bench.read(linearizable);
    await turn();
    const next = bench.read(linearizable);
    await bench.reply(9);
    expect(bench.asked).toHaveLength(1);
    await bench.reply(1);
    expect([slow.line, next.line]).toEqual(["open", "r1 linearizable 0"]);
  });

  test("names a limited number of keys, and later reads use the next one", async () => {
    const bench = new Follower();
    const keys = (from: number) =>
      Array.from({ length: 600 }, (_, i) => ({ type: "get" as const, key: `k${from + i}` }));
    const query = (from: number) =>
      bench.read(linearizable, { type: "query", if: [], then: keys(from), else: [] } as never);
    const readings = [query(0), query(600), query(1200)];
    await turn();
    expect(bench.asked[0]!.request.keys).toHaveLength(1200);
    await bench.reply(1);
    expect(bench.asked[0]!.request.keys).toHaveLength(600);
    await bench.reply(1);
    expect(readings.map(({ line }) => line)).toEqual(Array(3).fill("transaction linearizable 0"));
  });
});

describe("session", () => {
  test("is served at once where its revision is applied, without a step of the core", async () => {
    const bench = await quiet();
    const reading = bench.read(session(1));
    await turn();
    expect(reading.line).toBe("r1 session unknown");
    expect([bench.takeTrace(), bench.asked]).toEqual([[], []]);
  });

  test("continues when its revision is applied", async () => {
    const bench = new Follower();
    const reading = bench.read(session(3));
    await turn();
    bench.applied(2, "a");
    await turn();
    expect(reading.line).toBe("open");
    bench.applied(3, "a");
    await turn();
    expect(reading.line).toBe("r3 session unknown");
    expect(bench.asked).toEqual([]);
    expect([bench.driver.reads.pendingCount, vi.getTimerCount()], "nothing is left behind").toEqual(
      [0, 0],
    );
  });

  test("sends a request to the leader after its maximum wait, and continues when that index is applied", async () => {
    const bench = new Follower();
    const reading = bench.read(session(2, 100));
    await turn();
    vi.advanceTimersByTime(99);
    await turn();
    expect(bench.asked).toHaveLength(0);
    vi.advanceTimersByTime(1);
    await turn();
    expect(bench.asked[0]!.request).toEqual({ type: "readIndex", keys: [], isWide: false });
    await bench.reply(2);
    expect(reading.line).toBe("open");
    bench.applied(2, "a");
    await turn();
    expect(reading.line).toBe("r2 session 0");
  });

  test("is rejected when the leader is unreachable", async () => {
    const bench = new Follower();
    const reading = bench.read(session(2, 0));
    vi.advanceTimersByTime(1);
    await turn();
    await bench.reply(null);
    expect(reading.line).toBe("not here, ask 2");
  });

  test("is rejected when even the newest state is older than its revision", async () => {
    const bench = new Follower();
    const reading = bench.read(session(7, 0));
    vi.advanceTimersByTime(1);
    await turn();
    await bench.reply(1);
    expect(reading.line).toBe("not here, ask 2");
  });

  test("of a later epoch is not served by any replica of this one", async () => {
    const bench = new Follower();
    const reading = bench.read(session(1, 0, 2));
    vi.advanceTimersByTime(1);
    await turn();
    await bench.reply(1);
    expect(reading.line).toBe("not here, ask 2");
  });
});

describe("the known freshness is reset", () => {
  /** A follower that knows since when its state is current. */
  async function informed(): Promise<Follower> {
    const bench = new Follower();
    bench.read(bounded(1000));
    await turn();
    await bench.reply(1);
    return bench;
  }

  const receiveHash = (bench: Follower, hash: string): void => {
    const verdict = { index: asIndex(1), formula: 2, hash };
    bench.driver.receiveRequest("2", [
      { ...append({ prev: entryId(1, 1), leaderCommit: 1 }), verdict },
    ]);
  };

  /** Replica 2 sends a snapshot of the state after so many entries. */
  function takeSnapshot(bench: Follower, index: number): void {
    const source = new Follower();
    for (let i = 2; i <= index; i++) source.applied(i, "a");
    const snapshots = source.storage.state.openExport(source.driver.machine.state);
    const { configuration } = source.driver.raft.log;
    for (let chunk = 0, isLast = false; !isLast; chunk++) {
      const read = snapshots.read(chunk);
      ({ isLast } = read);
      const head = { type: "installSnapshotRequest", from: "2", to: "1", term: asTerm(1) } as const;
      const snapshot = { ...head, snapshot: entryId(1, index), configuration, shipment: 1, chunk };
      bench.driver.receiveRequest("2", [{ ...snapshot, ...read }]);
    }
  }

  test("when a snapshot replaces the state", async () => {
    const bench = await informed();
    takeSnapshot(bench, 5);
    expect(bench.driver.raft.appliedIndex).toBe(5);
    const [shown, asking] = [bench.read(any), bench.read(bounded(1000))];
    await turn();
    expect([shown.line, asking.line]).toEqual(["r5 any unknown", "open"]);
  });

  test("when the state has diverged; and until it is replaced, nothing is served", async () => {
    const bench = await informed();
    const waiting = [bench.read(session(2)), bench.read(linearizable)];
    await turn();
    receiveHash(bench, "2.other");
    expect(bench.driver.raft.audit.hasDiverged).toBe(true);
    await bench.reply(1);
    vi.advanceTimersByTime(300);
    await turn();
    const late = [any, session(1, 0), bounded(1000), linearizable].map((level) =>
      bench.read(level),
    );
    await turn();
    const lines = [...waiting, ...late].map(({ line }) => line);
    expect(lines).toEqual(Array(6).fill("not here, ask 2"));
    expect(bench.asked, "it does not even send a request").toEqual([]);
  });

  test("when a snapshot older than the state repairs it", async () => {
    const bench = await informed();
    for (const index of [2, 3]) bench.applied(index, "a");
    receiveHash(bench, "2.other");
    bench.disk.tamper(() => {});
    takeSnapshot(bench, 2);
    expect(bench.driver.raft).toMatchObject({ appliedIndex: 3, audit: { divergedIndex: null } });
    const [shown, asking] = [bench.read(any), bench.read(bounded(1000))];
    await turn();
    expect([shown.line, asking.line]).toEqual(["r3 any unknown", "open"]);
  });

  test("and a response that was in transit counts only for the new state", async () => {
    const bench = await informed();
    bench.applied(2, "a");
    const reading = bench.read(linearizable);
    await turn();
    receiveHash(bench, "2.other");
    await bench.reply(2);
    expect(reading.line).toBe("open");
    takeSnapshot(bench, 4);
    await turn();
    expect(reading.line).toBe("r4 linearizable 0");
  });
});

test("a replica that was removed from its group, or stops for another reason, serves nothing", async () => {
  const bench = new Follower();
  const waiting = [bench.read(session(5)), bench.read(linearizable)];
  await turn();
  bench.driver.stop();
  await bench.reply(1);
  const late = bench.read(any);
  await turn();
  expect([...waiting, late].map(({ line }) => line)).toEqual(Array(3).fill("not here, ask 2"));
  expect(vi.getTimerCount()).toBe(0);
});
