/** Writes while the leader hangs, is slow, or cannot be reached by some. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { takeoverAfterMs } from "../../../src/routing/attempts/next-attempt.ts";
import type { Region } from "../../../src/base/regions.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { medianOf } from "../../world/clients.ts";
import {
  electionMs,
  failoverWriteMs,
  flushMs,
  hangNoticeMs,
  tripMs,
} from "../../world/durations.ts";
import { replicas } from "../../world/in-world.ts";
import { World, type TimedResponse } from "../../world/world.ts";
import { wakes } from "../../world/wakes.ts";
import { delayCalls } from "./delay-calls.ts";

afterEach(() => vi.restoreAllMocks());

/** The replicas that are evicted from memory in each state of a group. */
const evictions = {
  active: [],
  asleep: [],
  "without followers in memory": ["2", "3"],
  evicted: ["1", "2", "3"],
} as const;
type State = keyof typeof evictions;

const states = Object.keys(evictions) as State[];
const origins: Region[] = [...replicas, "apac"];

const increment = (world: World, from: Region): Promise<TimedResponse> =>
  world.succeed(from, "POST", "/txn", {
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ then: [{ op: "increment", key: "n" }] }),
  });

/** Runs a test in a group that replica 1 leads, after a client has incremented the counter twice. */
function inGroup<T>(
  state: State,
  from: Region,
  seed: number,
  work: (world: World) => Promise<T>,
): Promise<T> {
  const vars = { SLEEP_AFTER_MS: state === "active" ? "0" : "1000" };
  const world = new World({ regions: replicas, seed, vars });
  return world.run(async () => {
    await increment(world, from);
    await world.pause(5000);
    await increment(world, from);
    await world.pause(state === "active" ? 500 * Math.random() : 20_000);
    for (const id of evictions[state]) world.restart(id);
    return work(world);
  });
}

/** The newest term of any replica, after the time for an election. */
async function finalTerm(world: World): Promise<number> {
  await world.pause(6000);
  world.mend();
  const { text } = await world.succeed("enam", "GET", "/cluster");
  return Math.max(...[...text.matchAll(/"term": ?(\d+)/g)].map(([, term]) => Number(term)));
}

describe.each(states)("In a group that is %s", (state) => {
  // The edge allows for the cold start of a sleeping leader. An active one gets a leader check, and a contact.
  const noticeMs = state === "active" ? hangNoticeMs : takeoverAfterMs;
  const usualMs = noticeMs + tripMs("enam", "weur") + electionMs("wnam", "weur") + 4 * flushMs;
  // A write from Asia can miss the first commit.
  const maxMs = usualMs + tripMs("wnam", "weur");

  test.each(origins)(
    "[E24] a hanging leader delays a write from %s by one wait and one election",
    async (from) => {
      const delaysMs: number[] = [];
      for (let seed = 1; seed <= (state === "active" ? 15 : 3); seed++) {
        await inGroup(state, from, seed, async (world) => {
          world.strike("1", "silent");
          const delayed = await increment(world, from);
          const usual = await increment(world, from);
          delaysMs.push(delayed.ms - usual.ms);
          expect((await world.succeed(from, "GET", "/keys/n")).text).toBe("4");
        });
      }
      expect(medianOf(delaysMs)).toBeLessThanOrEqual(usualMs);
      expect(Math.max(...delaysMs)).toBeLessThanOrEqual(maxMs);
    },
  );
});

test.each(replicas)(
  "[E24] A write from %s that the leader has replicated before it hangs is applied once",
  async (from) => {
    await inGroup("active", from, 1, async (world) => {
      delayCalls(world, (id, path) => {
        if (id !== "1" || path !== replicaPaths.client) return 0;
        // The entry is on its way to both followers then, and the responses are not.
        world.agenda.after(20, () => world.cut(from, "1"));
        world.agenda.after(60, () => world.strike("1", "silent"));
        return 0;
      });
      expect((await increment(world, from)).ms).toBeLessThan(failoverWriteMs);
      expect((await world.succeed(from, "GET", "/keys/n")).text).toBe("3");
    });
  },
);

// An evicted leader begins a new term by itself.
describe.each(states.slice(0, -1))("A group that is %s keeps a leader", (state) => {
  test.each(replicas)("[E24] whose link to the edge in %s is slow", async (from) => {
    await inGroup(state, from, 1, async (world) => {
      const fault = world.degrade({
        from,
        to: "enam",
        callers: "edges",
        kind: "latency",
        degree: 2000,
      });
      await increment(world, from);
      world.recover(fault);
      expect(fault.hits).toBeGreaterThan(0);
      expect(await finalTerm(world)).toBe(1);
    });
  });

  // This is long enough for leader checks. A sleeping group replaces a leader that needs more than a cold start (G8).
  const lateMs = state === "active" ? 600 : 900;

  test.each(replicas)(`[E24] that is ${lateMs} ms late for a write from %s`, async (from) => {
    await inGroup(state, from, 1, async (world) => {
      const untilMs = world.agenda.nowMs + lateMs;
      delayCalls(world, (id) => (id === "1" ? untilMs - world.agenda.nowMs : 0));
      await increment(world, from);
      expect(await finalTerm(world)).toBe(1);
    });
  });

  test("[E24] that an edge and one follower cannot reach", async () => {
    await inGroup(state, "wnam", 1, async (world) => {
      world.cut("wnam", "1");
      world.cut("2", "1");
      await world.ask("wnam", "PUT", "/keys/a", { body: "1" });
      world.mend();
      expect(await finalTerm(world)).toBe(1);
    });
  });
});

test("After a pause, a write may wait 100 ms longer for its leader to start without causing leader checks", async () => {
  await inGroup("asleep", "wnam", 1, async (world) => {
    const paths = new Set<string>();
    delayCalls(world, (id, path) => {
      paths.add(path);
      return id === "1" && path === replicaPaths.client ? 100 : 0;
    });
    await increment(world, "wnam");
    expect(paths).not.toContain(replicaPaths.checkLeader);
  });
});

test("After a pause, a write may wait 250 ms longer for its leader to start without waking the group", async () => {
  await inGroup("asleep", "wnam", 1, async (world) => {
    delayCalls(world, (id, path) => (id === "1" && path === replicaPaths.client ? 250 : 0));
    expect(await wakes(world, () => increment(world, "wnam"))).toBe(false);
  });
});

test("Writes of a far client cause no leader checks once their duration is known", async () => {
  await inGroup("active", "afr", 1, async (world) => {
    const paths = new Set<string>();
    delayCalls(world, (_, path) => {
      paths.add(path);
      return 0;
    });
    for (let n = 0; n < 5; n++) await increment(world, "afr");
    expect(paths).not.toContain(replicaPaths.checkLeader);
  });
});

test("Late writes share their leader checks, and punctual ones cause none", async () => {
  await inGroup("active", "wnam", 1, async (world) => {
    let pokes = 0;
    let lateMs = 0;
    delayCalls(world, (id, path) => {
      if (path === replicaPaths.checkLeader) pokes++;
      return id === "1" && path === replicaPaths.client ? lateMs : 0;
    });
    await increment(world, "wnam");
    expect(pokes).toBe(0);
    lateMs = 1000;
    const writes = Array.from({ length: 50 }, async (_, i) => {
      await world.pause(6 * i);
      await increment(world, "wnam");
    });
    await Promise.all(writes);
    expect(pokes).toBeGreaterThan(0);
    expect(pokes).toBeLessThanOrEqual(10);
  });
});

test.each([450, 900])("[Q12] A group sleeps although a follower is %i ms slow", async (slowMs) => {
  await inGroup("asleep", "wnam", 1, async (world) => {
    let calls = 0;
    delayCalls(world, (id, path) => {
      if (path !== replicaPaths.peer) return 0;
      calls++;
      return id === "3" ? slowMs : 0;
    });
    // So many writes wake the group.
    for (let n = 0; n < 10; n++) await increment(world, "wnam");
    await world.pause(20_000);
    expect(calls).toBeGreaterThan(0);
    calls = 0;
    await world.pause(60_000);
    expect(calls).toBe(0);
  });
});
