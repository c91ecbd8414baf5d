import { reset, runDurableObjectAlarm } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import { eventually } from "../../support/eventually.ts";
import { evict } from "../evict.ts";
import { GroupUnderTest, keepLeader, putRequest, toBatch } from "../group-under-test.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { get } from "../../support/replica/driver-harness.ts";

afterEach(() => reset());

/** Every kind of event that a replica of a group handles, except the alarm itself. */
const events: Record<string, (group: GroupUnderTest, id: string) => Promise<Response>> = {
  "a read": (group, id) => group.fetch(id, "POST", replicaPaths.client, toBatch([get("a")])),
  "a write": (group, id) =>
    group.fetch(id, "POST", replicaPaths.client, toBatch([putRequest("a", "x")])),
  "a leader check": (group, id) => group.fetch(id, "POST", replicaPaths.checkLeader),
  "a look at its status": (group, id) => group.fetch(id, "GET", replicaPaths.status),
  "a peer's call": async (group, id) => {
    const from = group.ids.find((other) => other !== id)!;
    const members = group.ids.map((each) => ({ id: each, region: "local" }));
    // Stale, so that it has no effect of its own.
    const head = { from, to: id, term: 0 };
    const request = { ...head, type: "preVoteRequest", last: { term: 0, index: 0 } };
    const envelope = { version: 9, namespace: group.namespace, from, to: id, members };
    return group.fetch(
      id,
      "POST",
      replicaPaths.peer,
      toBytes({ ...envelope, messages: [request] }),
    );
  },
};

describe.each(Object.entries(events))("After %s", (_, event) => {
  test("a replica has an alarm, even if it was just evicted and its alarm was lost", async () => {
    const group = new GroupUnderTest();
    await group.settled();
    for (const id of group.ids) {
      await (await event(group, id)).arrayBuffer();
      expect(await group.alarm(id), `replica ${id}`).not.toBeNull();
    }
    // All replicas must be evicted, because heartbeats from their peers would wake them.
    for (const id of group.ids) {
      await group.inside(id, (_replica, { storage }) => storage.deleteAlarm());
      await group.crash(id);
    }
    for (const id of group.ids) {
      await (await event(group, id)).arrayBuffer();
      expect(await group.alarm(id), `replica ${id}`).not.toBeNull();
    }
    await group.put("after", "x");
  });
});

test("Alarms that are lost while the replicas are in memory are set again by a leader check, once they are long overdue", async () => {
  const group = new GroupUnderTest();
  await group.settled();
  // Drops both the alarms and the messages that would set them again.
  await eventually("a quiescent group", async () => {
    await Promise.all(
      group.ids.map((id) => group.inside(id, (_replica, { storage }) => storage.deleteAlarm())),
    );
    const alarms = await Promise.all(group.ids.map((id) => group.alarm(id)));
    return alarms.every((alarm) => alarm === null);
  });
  const haveAlarms = async () => {
    for (const id of group.ids) await group.status(id, true);
    const alarms = await Promise.all(group.ids.map((id) => group.alarm(id)));
    return alarms.every((alarm) => alarm !== null);
  };
  await eventually("an alarm for each", haveAlarms);
  await group.put("after", "x");
});

describe("An alarm", () => {
  test("that fires twice, or much too early, changes nothing and is set again for the future", async () => {
    const group = new GroupUnderTest();
    await group.put("a", "x");
    const before = await group.settled();
    for (const id of group.ids) {
      await group.inside(id, async (replica, { storage }) => {
        for (let again = 0; again < 20; again++) {
          const firedMs = Date.now();
          await replica.alarm();
          expect(await storage.getAlarm()).toBeGreaterThan(firedMs);
        }
      });
    }
    const after = await group.settled();
    expect(after).toMatchObject({ revision: 1, stateHash: before.stateHash });
    expect(await group.get("a")).toBe("x");
  });

  test("that fires half a second late at every replica finds the group active, or activates it", async () => {
    const group = new GroupUnderTest();
    await group.put("a", "x");
    for (const id of group.ids) {
      await group.inside(id, (_replica, { storage }) => storage.deleteAlarm());
    }
    // The test needs real time to pass.
    await scheduler.wait(500);
    for (const id of group.ids) {
      await group.inside(id, (replica) => replica.alarm());
      expect(await group.alarm(id)).not.toBeNull();
    }
    expect(await group.get("a")).toBe("x");
    await group.put("a", "y");
    expect((await group.settled()).revision).toBe(2);
  });

  test("that only the leader has lost does not cost it the leadership: the followers' pre-vote requests wake it", async () => {
    const group = new GroupUnderTest();
    const { id } = await group.settled();
    await group.inside(id, (_replica, { storage }) => storage.deleteAlarm());
    await group.put("a", "x");
    const hasAlarm = async () => (await group.alarm(id)) !== null;
    await eventually("an alarm again", hasAlarm);
    expect((await group.settled()).revision).toBe(1);
  });

  test("wakes an evicted replica, which sets the next one", async () => {
    const group = new GroupUnderTest();
    const { id } = await group.settled();
    for (const each of group.ids.filter((other) => other !== id)) {
      await evict(group.stub(each));
      await runDurableObjectAlarm(group.stub(each));
      expect(await group.alarm(each)).not.toBeNull();
    }
    await group.put("a", "x");
  });

  test("gets from the runtime the exact time for which it was set", async () => {
    // An object without a group sets no alarm of its own.
    const group = new GroupUnderTest();
    const times: unknown[] = [];
    const alarmMs = await group.inside("1", async (replica, { storage }) => {
      replica.alarm = (info) => {
        times.push(info?.scheduledTime);
      };
      const atMs = Date.now() + 1000;
      await storage.setAlarm(atMs);
      return atMs;
    });
    await eventually("the alarm", async () => times.length > 0);
    expect(times).toEqual([alarmMs]);
  });

  test("is set again before a replica that it starts does anything else", async () => {
    const group = new GroupUnderTest();
    const { id } = await group.settled();
    // The replica voted for itself, so it calls its peers on start, unless one of them has woken it
    // before.
    const did = await eventually("a start by an alarm", async () => {
      await group.crash(id);
      const seen = await group.inside(id, async (replica, { storage }) => {
        const done: string[] = [];
        storage.setAlarm = () => Promise.resolve(void done.push("alarm"));
        const callPeer = (): Promise<never> => (done.push("call"), Promise.reject(new Error()));
        Object.assign(replica, { callPeer });
        await replica.alarm();
        return done;
      });
      await group.crash(id);
      return seen.includes("call") && seen;
    });
    expect(did[0]).toBe("alarm");
    await group.put("after", "x");
  });

  test("leads to the election of a new leader without any request", async () => {
    const group = new GroupUnderTest();
    const { id, term } = await group.settled();
    await group.inside(id, (_replica, state) => state.storage.deleteAlarm());
    await group.crash(id);
    const others = group.ids.filter((other) => other !== id);
    const terms = () =>
      Promise.all(others.map((other) => group.onDisk(other, ({ hardState }) => hardState.term)));
    await eventually("an election", async () => (await terms()).every((each) => each > term));
  });

  test("of a follower is not set again with each heartbeat", async () => {
    keepLeader();
    const group = new GroupUnderTest();
    const { id } = await group.settled();
    const follower = group.ids.find((other) => other !== id)!;
    const counts = { calls: 0, alarms: 0 };
    await group.inside(follower, (replica, { storage }) => {
      const setAlarm = storage.setAlarm.bind(storage);
      storage.setAlarm = (at) => {
        counts.alarms++;
        return setAlarm(at);
      };
      const fetch = replica.fetch.bind(replica);
      replica.fetch = (request) => {
        counts.calls++;
        return fetch(request);
      };
    });
    await eventually("many messages", async () => {
      await group.put("a", "x");
      return counts.calls > 60;
    });
    // Only an alarm that fires is set again.
    expect(counts.alarms).toBeLessThan(counts.calls / 3);
  });
});
