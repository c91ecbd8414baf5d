import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import type {
  ClientBatchResult,
  ClientResult,
  ConsistencyLevel,
} from "../../../src/protocol/client.ts";
import { fromBytes, toBytes } from "../../../src/protocol/codec.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { eventually } from "../../support/eventually.ts";
import { evict } from "../evict.ts";
import { GroupUnderTest, keepLeader, sleepSoon } from "../group-under-test.ts";

sleepSoon();

afterEach(() => reset());

async function batch(
  group: GroupUnderTest,
  id: string,
  level: ConsistencyLevel,
): Promise<ClientBatchResult> {
  const request = { type: "get", key: "a", metadataOnly: false, level } as const;
  const body = toBytes({ version: 2, requests: [request] });
  const response = await group.fetch(id, "POST", replicaPaths.client, body);
  return fromBytes<ClientBatchResult>(await response.arrayBuffer());
}

const read = async (
  group: GroupUnderTest,
  id: string,
  level: ConsistencyLevel,
): Promise<ClientResult> => (await batch(group, id, level)).results[0]!;

const any: ConsistencyLevel = { type: "any" };
const session = (revision: number): ConsistencyLevel => ({
  type: "session",
  epoch: 1,
  revision,
  maxWaitMs: 20,
});

describe("A follower", () => {
  test("serves each consistency level, as soon as its state is fresh enough", async () => {
    keepLeader();
    const group = new GroupUnderTest();
    await group.put("a", "x");
    const leader = await group.settled();
    const id = group.ids.find((each) => each !== leader.id)!;
    const value = { type: "value", value: new TextEncoder().encode("x"), modRevision: 1 };
    expect(await batch(group, id, any)).toMatchObject({
      results: [{ ...value, shown: { level: "any", stalenessMs: null } }],
      servedBy: { replica: id, role: "follower" },
      revision: 1,
    });
    expect(await read(group, id, session(1))).toMatchObject({ shown: { level: "session" } });
    const asked = await read(group, id, { type: "bounded", maxStalenessMs: 600_000 });
    expect(asked).toMatchObject({ ...value, shown: { level: "bounded", stalenessMs: 0 } });
    expect(await read(group, id, { type: "linearizable" })).toMatchObject({
      ...value,
      shown: { level: "linearizable", stalenessMs: 0 },
    });
    const again = await read(group, id, { type: "bounded", maxStalenessMs: 600_000 });
    const { stalenessMs } = (again as { shown: { stalenessMs: number } }).shown;
    expect(stalenessMs).toBeGreaterThan(0);
  });

  test("shows a recent write to a session that has seen it", async () => {
    keepLeader();
    const group = new GroupUnderTest();
    await group.put("a", "0");
    const leader = await group.settled();
    const id = group.ids.find((each) => each !== leader.id)!;
    for (let i = 1; i <= 20; i++) {
      const written = await group.put("a", String(i));
      const { revision } = written as { revision: number };
      const result = await read(group, id, session(revision));
      expect(result).toMatchObject({ type: "value", modRevision: revision });
    }
  });
});

describe("A read of any state, at an evicted replica", () => {
  test("starts no timer in a quiescent group, and wakes no other replica", async () => {
    const group = new GroupUnderTest();
    await group.put("a", "x");
    await group.settled();
    await group.written();
    // As in a quiescent group: no alarms and no memory. Heartbeats would wake the replicas, so all
    // are evicted.
    await eventually("nothing is left that could do anything", async () => {
      for (const id of group.ids) {
        await group.inside(id, (_replica, { storage }) => storage.deleteAlarm());
        await group.crash(id);
      }
      await scheduler.wait(50);
      const alarms = await Promise.all(group.ids.map((id) => group.alarm(id)));
      return alarms.every((alarm) => alarm === null);
    });
    // A read replaces the deleted alarm of the erasure, which is due in 18 hours.
    const hasTimer = async (id: string): Promise<boolean> =>
      ((await group.alarm(id)) ?? Number.POSITIVE_INFINITY) < Date.now() + 17 * 3_600_000;
    for (const id of group.ids) {
      for (const level of [any, session(1)]) {
        expect(await read(group, id, level)).toMatchObject({ type: "value", modRevision: 1 });
      }
      expect(await hasTimer(id), `replica ${id}`).toBe(false);
    }
    await scheduler.wait(400);
    for (const id of group.ids) expect(await hasTimer(id), `replica ${id}`).toBe(false);
    const bounded = await read(group, "1", { type: "bounded", maxStalenessMs: 100 });
    expect(bounded).toMatchObject({ type: "value", modRevision: 1 });
    // A leader check does start timers.
    await group.status("1", true);
    expect(await hasTimer("1")).toBe(true);
    expect(await group.get("a")).toBe("x");
    await group.settled();
  });

  test("keeps a group quiescent that has an alarm for an expiry in an hour", async () => {
    const group = new GroupUnderTest();
    await group.put("a", "x");
    await group.settled();
    await group.written();
    const dueMs = Date.now() + 3_600_000;
    // As above, except for the alarms.
    await eventually("nothing is left that could do anything before", async () => {
      for (const id of group.ids) {
        await group.inside(id, (_replica, { storage }) => storage.setAlarm(dueMs));
        await group.crash(id);
      }
      await scheduler.wait(50);
      const alarms = await Promise.all(group.ids.map((id) => group.alarm(id)));
      return alarms.every((alarm) => alarm === dueMs);
    });
    for (const id of group.ids) {
      expect(await read(group, id, any)).toMatchObject({ type: "value", modRevision: 1 });
      expect(await group.alarm(id), `replica ${id}`).toBe(dueMs);
    }
  });

  test("starts the timers if an alarm shows that the group is active", async () => {
    const group = new GroupUnderTest();
    await group.put("a", "x");
    // Its row of the log tells the next instance that the first one is committed.
    await group.put("a", "y");
    const { id } = await group.settled();
    const other = group.ids.find((each) => each !== id)!;
    await evict(group.stub(other));
    expect(await read(group, other, any)).toMatchObject({ type: "value" });
    expect(await group.alarm(other)).not.toBeNull();
    await group.settled();
  });
});
