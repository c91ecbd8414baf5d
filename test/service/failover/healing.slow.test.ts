/** Work that an outage leaves undone in a sleeping group, which must finish without any request. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { Region } from "../../../src/base/regions.ts";
import { coldStartMs, electionMs, firstBackoffMs, writeMs } from "../../world/durations.ts";
import type { FailureMode } from "../../world/object.ts";
import { GroupView } from "../../world/walk/group-view.ts";
import { World } from "../../world/world.ts";

const minuteMs = 60_000;
const dayMs = 86_400_000;
const three: Region[] = ["enam", "wnam", "weur"];
const five: Region[] = [...three, "eeur", "apac"];
const fates: FailureMode[] = ["dead", "silent"];

beforeEach(() => {
  for (const level of ["log", "warn", "error"] as const)
    vi.spyOn(console, level).mockImplementation(() => {});
});
afterEach(() => void vi.restoreAllMocks());

/** Runs a test with a namespace that has the value "old", sleeps, and is evicted. */
function asleep(work: (world: World) => Promise<void>, regions = three, vars = {}): Promise<void> {
  const world = new World({ regions, vars: { SLEEP_AFTER_MS: "1000", ...vars } });
  return world.run(async () => {
    await put(world, "old");
    await world.pause(30_000);
    await work(world);
  });
}

const put = (world: World, body: string) => world.succeed("enam", "PUT", "/keys/a", { body });

const change = (world: World, body: object) =>
  world.succeed("enam", "POST", "/cluster/members", { body: JSON.stringify(body) });

/** The revision of each replica, or why it has none. Wakes nothing. */
const revisions = (world: World, ...ids: string[]) =>
  Promise.all(
    ids.map(async (id) => {
      const status = await world.describe(world.replica(id));
      return status.type === "status" ? status.revision : status.type;
    }),
  );

async function healAndWait(world: World): Promise<void> {
  world.heal();
  await world.pause(15 * minuteMs);
}

/** Replica 3 misses a write, and the others fall asleep without it. */
async function leave3Behind(world: World, fate: FailureMode): Promise<void> {
  world.strikeRegion("weur", fate);
  await put(world, "new");
  await world.pause(2 * minuteMs);
}

describe("A follower that was away", () => {
  test.each(fates.flatMap((fate) => [0, dayMs].map((ms) => [fate, ms] as const)))(
    "[H1] catches up after it was %s for %i ms more, and no alarm remains",
    (fate, ms) =>
      asleep(async (world) => {
        await leave3Behind(world, fate);
        await world.pause(ms);
        await healAndWait(world);
        expect(await revisions(world, "1", "2", "3")).toEqual([2, 2, 2]);
        expect(world.alarms).toEqual([]);
      }),
  );

  test.each(["dead", "wiped"])("[H2] catches up although the leader is %s by then", (fate) =>
    asleep(async (world) => {
      await leave3Behind(world, "dead");
      world.strikeRegion("weur", null);
      if (fate === "dead") world.strike("1", "dead");
      else world.wipe("1");
      await world.pause(15 * minuteMs);
      expect(await revisions(world, "2", "3")).toEqual([2, 2]);
    }),
  );

  test("[H1] catches up although the deputy is dead by then", () =>
    asleep(async (world) => {
      await leave3Behind(world, "dead");
      world.strikeRegion("weur", null);
      world.strike("2", "dead");
      await world.pause(15 * minuteMs);
      expect(await revisions(world, "1", "3")).toEqual([2, 2]);
    }));

  test.each([
    ["a write", "PUT", "/keys/b", 3],
    ["a linearizable read", "GET", "/keys/a", 2],
    ["a cluster status", "GET", "/cluster", 2],
  ])(
    "[Q12] catches up after %s if the leader has crashed during the write",
    (_, method, path, revision) =>
      asleep(async (world) => {
        world.strike("3", "silent");
        await put(world, "new");
        world.restart("1");
        await healAndWait(world);
        expect(new GroupView(world).hasInterruptedWrite).toBe(true);

        await world.succeed("enam", method, path);
        await world.pause(minuteMs);
        expect(new GroupView(world).hasInterruptedWrite).toBe(false);
        expect(await revisions(world, "1", "2", "3")).toEqual([revision, revision, revision]);
        expect(world.alarms).toEqual([]);
      }),
  );

  test("[Q12] catches up without a request if the leader crashes during a later write", () =>
    asleep(async (world) => {
      await leave3Behind(world, "silent");
      await put(world, "newer");
      world.restart("1");
      expect(new GroupView(world).hasInterruptedWrite).toBe(false);
      await healAndWait(world);
      expect(await revisions(world, "1", "2", "3")).toEqual([3, 3, 3]);
    }));

  test("[H1] catches up by a snapshot", () =>
    asleep(
      async (world) => {
        await leave3Behind(world, "dead");
        for (let i = 0; i < 40; i++) await put(world, "x".repeat(900));
        await world.pause(dayMs);
        await healAndWait(world);
        expect(await revisions(world, "1", "2", "3")).toEqual([42, 42, 42]);
        expect(world.alarms).toEqual([]);
      },
      three,
      { LOG_BYTES: "4096" },
    ));

  test("[H1] deletes the data of a namespace that was deleted meanwhile", () =>
    asleep(async (world) => {
      await put(world, "a secret".repeat(200));
      await world.pause(minuteMs);
      const hasSecret = (): boolean => storedText(world, "3").includes("a secret");
      expect(hasSecret()).toBe(true);
      world.strikeRegion("weur", "dead");
      await world.succeed("enam", "DELETE", "?confirm=shop");
      await world.pause(dayMs);
      await healAndWait(world);
      expect(hasSecret()).toBe(false);
      expect(world.alarms).toEqual([]);
    }));

  test("[H4] is called on time although other events restart the callers", () =>
    asleep(async (world) => {
      await leave3Behind(world, "dead");
      await world.pause(dayMs);
      let pokes = 0;
      world.observeCalls(({ from, to, path }) => {
        if (from === "shop/1" && to === "shop/3" && path === "/poke") pokes++;
      });
      for (let i = 0; i < 6; i++) {
        await put(world, "more");
        await world.pause(5 * minuteMs);
      }
      expect(pokes).toBeGreaterThanOrEqual(2);
    }));

  test("[Q2] keeps the group awake only briefly after later writes", () =>
    asleep(async (world) => {
      await leave3Behind(world, "silent");
      await world.pause(dayMs);
      const { alarmsSet } = await world.count(async () => {
        await put(world, "more");
        await world.pause(minuteMs);
      });
      // A wait for `peerTimeoutMs` takes about a hundred.
      expect(alarmsSet).toBeLessThan(15);
    }));

  test("[X4] does not keep leases from expiring on time", () =>
    asleep(async (world) => {
      await leave3Behind(world, "dead");
      const { text } = await world.succeed("enam", "POST", "/leases?ttl=1h");
      await world.succeed("enam", "PUT", `/keys/b?lease=${JSON.parse(text).lease}`, { body: "1" });
      await world.pause(60 * minuteMs - 5000);
      expect(await revisions(world, "1", "2")).toEqual([3, 3]);
      await world.pause(10_000);
      expect(await revisions(world, "1", "2")).toEqual([4, 4]);
    }));

  test("[X5] does not keep the sweep from removing expired values", () =>
    asleep(async (world) => {
      await leave3Behind(world, "dead");
      await world.succeed("enam", "PUT", "/keys/b?ttl=1h", { body: "1" });
      await world.pause(60 * minuteMs - 5000);
      expect(await revisions(world, "1", "2")).toEqual([3, 3]);
      await world.pause(120 * minuteMs + 10_000);
      expect(await revisions(world, "1", "2")).toEqual([4, 4]);
    }));
});

/** All that a replica stores, as text. */
function storedText(world: World, id: string): string {
  const { disk } = world.replica(id);
  const tables = disk.exec("SELECT name FROM sqlite_master WHERE type = 'table'").toArray();
  return tables
    .flatMap(({ name }) => disk.exec(`SELECT * FROM ${name as string}`).toArray())
    .flatMap((row) => Object.values(row))
    .map((value) => (typeof value === "object" && value ? Buffer.from(value).toString() : value))
    .join();
}

describe("A replica that was removed during its outage", () => {
  test.each(fates)("[H3] learns of it after it was %s, and deletes its data", (fate) =>
    asleep(async (world) => {
      await put(world, "a secret".repeat(200));
      await world.pause(minuteMs);
      world.strike("3", fate);
      await change(world, { replaces: "3", region: "eeur" });
      await world.pause(dayMs);
      await healAndWait(world);
      expect(await revisions(world, "3", "4")).toEqual(["left", 2]);
      expect(storedText(world, "3")).not.toContain("a secret");
      expect(world.alarms).toEqual([]);
    }),
  );

  test("[H3] learns of it from a later leader", () =>
    asleep(async (world) => {
      world.strike("3", "dead");
      await change(world, { replaces: "3", region: "eeur" });
      await world.pause(minuteMs);
      await change(world, { replaces: "1", region: "enam" });
      await change(world, { replaces: "2", region: "wnam" });
      await world.pause(dayMs);
      await healAndWait(world);
      expect(await revisions(world, "1", "2", "3")).toEqual(["left", "left", "left"]);
      expect(world.alarms).toEqual([]);
    }));

  test("[H3] learns of it in a group that never sleeps", () =>
    asleep(
      async (world) => {
        world.strike("3", "dead");
        await change(world, { replaces: "3", region: "eeur" });
        await world.pause(minuteMs);
        // Without an alarm, the replica does not campaign after its return.
        world.replica("3").setAlarm(null);
        world.heal();
        await world.pause(2 * minuteMs);
        expect(await revisions(world, "3")).toEqual(["left"]);
      },
      three,
      { SLEEP_AFTER_MS: "0" },
    ));

  test("[H3] learns of it as a learner, which never campaigns", () =>
    asleep(async (world) => {
      world.observeCalls(({ to }) => {
        if (to !== "shop/4") return;
        world.observeCalls(null);
        world.strike("4", "dead");
      });
      // The removal comes before the group falls asleep, which would list the learner as absent anyway.
      const adding = world.ask("enam", "POST", "/cluster/members", { body: '{"region":"eeur"}' });
      await world.pause(1500);
      await world.succeed("enam", "DELETE", "/cluster/members/4");
      await adding;
      await world.pause(dayMs);
      await healAndWait(world);
      expect(await revisions(world, "4")).toEqual(["left"]);
      expect(world.alarms).toEqual([]);
    }));

  test("[H3] learns of it after the leadership has left a replica and returned", () =>
    asleep(async (world) => {
      world.strike("3", "dead");
      await change(world, { replaces: "3", region: "eeur" });
      for (const replica of ["2", "4", "2"]) {
        await world.pause(minuteMs);
        await world.succeed("enam", "POST", "/cluster/leader", {
          body: JSON.stringify({ replica }),
        });
      }
      await world.pause(minuteMs);
      await healAndWait(world);
      expect(await revisions(world, "3")).toEqual(["left"]);
    }));

  test.each(["1", "104"])(
    "[H3] ignores the notice of replica %s, which another rebuild has left",
    (other) =>
      asleep(async (world) => {
        const confirm = "I accept that acknowledged writes may be lost";
        for (const survivor of ["1", "3"]) {
          const lost = ["1", "2", "3"].filter((id) => id !== survivor);
          for (const object of world.replicas()) object.strike("dead");
          world.strike(survivor, null);
          world.forget();
          const body = JSON.stringify({ survivor, lost, confirm });
          await world.succeed("enam", "POST", "/cluster/rebuild", { body });
          if (survivor === "1" && other !== "1") await change(world, { replaces: "1" });
          await world.pause(minuteMs);
        }
        world.strike(other, null);
        await world.pause(15 * minuteMs);
        expect(await revisions(world, "3")).toEqual([expect.any(Number)]);
      }),
  );

  test("[H3] is given up after 90 days", () =>
    asleep(async (world) => {
      world.strike("3", "dead");
      await change(world, { replaces: "3", region: "eeur" });
      await world.pause(minuteMs);
      // Late alarms save the simulation of all calls in between.
      const ringAfter = async (ms: number): Promise<string[]> => {
        for (const id of ["1", "2"]) world.replica(id).setAlarm(Date.now() + ms);
        await world.pause(ms + minuteMs);
        return world.alarms;
      };
      expect(await ringAfter(89 * dayMs)).toEqual(["shop/1", "shop/2"]);
      expect(await ringAfter(2 * dayMs)).toEqual([]);
    }));
});

test("[Q1] [H1] A new member in a region that is down lets the group sleep, and gets its vote later", () =>
  asleep(async (world) => {
    world.strikeRegion("eeur", "dead");
    await change(world, { replaces: "3", region: "eeur" });
    await world.pause(60 * minuteMs);
    const { alarmsRung } = await world.count(() => world.pause(60 * minuteMs));
    expect(alarmsRung).toBe(10);
    await healAndWait(world);
    expect(await revisions(world, "3", "4")).toEqual(["left", 1]);
    expect(world.alarms).toEqual([]);
  }));

test.each([
  ["dead", three],
  ["silent", five],
] as const)(
  "[H4] [H6] A month with a %s replica costs less than $0.05",
  { tags: "long" },
  (fate, regions) =>
    asleep(async (world) => {
      const counts = await world.count(async () => {
        // The group is awake, so a replica that still runs begins to campaign.
        await world.succeed("enam", "GET", "/cluster/members");
        await leave3Behind(world, fate);
        await world.pause(31 * dayMs);
      });
      // Calls to the lost replica count as well, although they may not be billed.
      const requests = counts.requests + 2 * counts.alarmsRung;
      const perMillion =
        0.15 * requests + counts.rows + counts.alarmsSet + (12.5 * 0.128 * counts.busyMs) / 1000;
      expect(perMillion / 1e6).toBeLessThan(0.05);
      expect(counts.alarmsRung).toBeGreaterThan(7000);
    }, regions),
);

test("The status and the metrics show a missing copy and a pending removal until they are done", () =>
  asleep(async (world) => {
    const shown = async () => {
      const metrics = (await world.succeed("enam", "GET", "/metrics?ns=shop")).text;
      const { warnings } = JSON.parse((await world.succeed("enam", "GET", "/cluster")).text);
      return [
        /^quorumkv_missing_copies.* (\d+)$/m.exec(metrics)![1],
        /^quorumkv_pending_removals.* (\d+)$/m.exec(metrics)![1],
        ...warnings.map(({ code, replicas }) => `${code} ${replicas}`),
      ];
    };
    expect(await shown()).toEqual(["0", "0"]);
    // The edge still reaches the replica.
    for (const id of ["1", "2"]) world.cut(id, "3");
    await put(world, "new");
    await world.pause(2 * minuteMs);
    expect(await shown()).toEqual(["1", "0", "missing_copy 3"]);
    world.strike("3", "dead");
    await change(world, { replaces: "3", region: "eeur" });
    await world.pause(2 * minuteMs);
    expect(await shown()).toEqual(["0", "1", "removal_pending 3"]);
    await healAndWait(world);
    expect(await shown()).toEqual(["0", "0"]);
  }));

describe("[H6] A replica that reaches no peer", () => {
  async function isolateAll(world: World): Promise<void> {
    await world.succeed("enam", "GET", "/cluster/members");
    for (const [one, other] of ["12", "13", "23"]) world.cut(one!, other!);
    expect((await world.ask("enam", "PUT", "/keys/a", { body: "new" })).status).toBe(500);
    await world.pause(60 * minuteMs);
  }

  test("stops campaigning, and its group recovers without a request", () =>
    asleep(async (world) => {
      // An overdue expiry of a value or a lease must not wake it either.
      await world.succeed("enam", "POST", "/leases?ttl=10m");
      await world.succeed("enam", "PUT", "/keys/b?ttl=10m", { body: "1" });
      await isolateAll(world);
      const { alarmsRung } = await world.count(() => world.pause(60 * minuteMs));
      expect(alarmsRung).toBe(15);
      await healAndWait(world);
      expect(new Set(await revisions(world, "1", "2", "3")).size).toBe(1);
      expect(world.alarms).toEqual([]);
    }));

  test("campaigns at once for a request", () =>
    asleep(async (world) => {
      await isolateAll(world);
      world.mend();
      expect((await put(world, "newer")).ms).toBeLessThan(
        coldStartMs +
          firstBackoffMs +
          electionMs("enam", "weur") +
          2 * writeMs("enam", "enam", "weur"),
      );
    }));
});

test("[H4] An alarm that is late keeps its call when another event starts the replica", () =>
  asleep(async (world) => {
    world.strike("3", "dead");
    await change(world, { replaces: "3", region: "eeur" });
    await world.pause(60 * minuteMs);
    const leader = world.replica("1");
    const dueMs = leader.alarmMs!;
    leader.setAlarm(dueMs + 20_000);
    await world.pause(dueMs + 10_000 - Date.now());
    let calls = 0;
    world.observeCalls(({ from, to }) => void (from === "shop/1" && to === "shop/3" && calls++));
    await world.succeed("enam", "GET", "/cluster/members");
    await world.pause(minuteMs);
    expect(calls).toBe(1);
  }));

test("A healthy namespace has no alarm after a move of a replica", () =>
  asleep(async (world) => {
    await change(world, { replaces: "1", region: "eeur" });
    await world.pause(minuteMs);
    expect(world.alarms).toEqual([]);
  }));

test("[H5] Long polls notice that their replica is cut off from the others", () =>
  asleep(async (world) => {
    const poll = async (): Promise<number> => {
      const { status, text } = await world.ask("weur", "GET", "/watch?key=a&from=1&wait=5s");
      return status === 200 ? JSON.parse(text).events.length : 0;
    };
    await world.succeed("weur", "GET", "/keys/a");
    for (let i = 0; i < 5; i++) await poll();
    for (const id of ["1", "2"]) world.cut(id, "3");
    await put(world, "new");
    const endMs = world.agenda.nowMs + 45_000;
    let events = 0;
    while (events === 0 && world.agenda.nowMs < endMs) events = await poll();
    expect(events).toBe(1);
  }));
