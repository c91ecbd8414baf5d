/** Values that expire while their group is quiescent and its replicas are evicted: docs/internals/replica-rules.md, X1 to X7. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { startingMs } from "../../../src/protocol/cold-starts.ts";
import type { Region } from "../../../src/base/regions.ts";
import { MonotonicClock } from "../../../src/replica/time/clock.ts";
import { coldStartMs, commitMs, tripMs } from "../../world/durations.ts";
import { inWorld, replicas, served, trips } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import { wakes } from "../../world/wakes.ts";
import type { World, WorldOptions } from "../../world/world.ts";

const hourMs = 3_600_000;

type Work<T> = (world: World) => Promise<T>;

/** Runs a test in a group whose replicas are evicted. */
const evicted = <T>(work: Work<T>, more: Partial<WorldOptions> = {}): Promise<T> =>
  inWorld({ vars: { SLEEP_AFTER_MS: "1000" }, coldStartMs: 0, ...more }, async (world) => {
    await world.pause(30_000);
    return work(world);
  });

const putSession = (world: World, key = "b") =>
  world.succeed("enam", "PUT", `/keys/${key}?ttl=60s`, { body: "secret-session" });

/** Runs a test half an hour after the key "b" has expired. */
const expired = <T>(work: Work<T>, more: Partial<WorldOptions> = {}): Promise<T> =>
  evicted(async (world) => {
    await putSession(world);
    await world.pause(hourMs / 2);
    return work(world);
  }, more);

/** Real distances and cold starts. */
const realistic = { weather: {}, coldStartMs };

/** The delay of an expiry at an evicted leader: its cold start, the follower's, and the commits of the put and the expiry. */
const atLeaderMs = 2 * coldStartMs + 2 * commitMs("enam", "weur");

/** A follower also asks the leader for the expiry, and learns of its commit. */
const atFollowerMs = atLeaderMs + 2 * tripMs("enam", "weur");

async function revisionAt(world: World, id: string): Promise<number> {
  const status = await world.describe(world.replica(id));
  return status.type === "status" ? status.revision : 0;
}

afterEach(() => vi.restoreAllMocks());

describe("[X1] After an eviction", () => {
  const increment = JSON.stringify({ then: [{ op: "increment", key: "n", ttl: "60s" }] });
  const once = { body: "2", headers: { "Idempotency-Key": '"one"' } };

  test.each<[string, string, string, RequestInit]>([
    ["a put with ttl", "PUT", "/keys/b?ttl=60s", { body: "2" }],
    ["a rate limit", "POST", "/txn", { body: increment }],
    ["a put with an Idempotency-Key", "PUT", "/keys/a", once],
  ])("%s takes one round trip, and wakes nobody", async (_, method, path, init) => {
    await expired(async (world) => {
      const write = async () =>
        expect(served(await world.succeed("enam", method, path, init))).toBe(
          "enam/leader/1 after 1",
        );
      expect(await wakes(world, write)).toBe(false);
    });
  });

  test("a write finds no value under an expired key, and needs one entry", async () => {
    await expired(async (world) => {
      const { rows } = await world.count(async () => {
        expect((await putSession(world)).status).toBe(201);
        await world.pause(5000);
      });
      expect(rows).toBe(4);
    });
  });

  test("a concurrent retry with the same Idempotency-Key gets the result of the first request", async () => {
    await evicted(async (world) => {
      const send = (from: Region) =>
        world.succeed(from, "POST", "/txn", { ...once, body: increment });
      const all = await Promise.all([send("enam"), send("enam"), send("weur")]);
      expect(new Set(all.map(({ text }) => text)).size).toBe(1);
      expect((await world.ask("enam", "GET", "/keys/n")).text).toBe("1");
    });
  });

  test("the expiry of a value causes no event", async () => {
    await evicted(async (world) => {
      await putSession(world);
      await world.pause(5000);
      const { requests, alarmsRung, rows } = await world.count(() => world.pause(hourMs / 2));
      expect([requests, alarmsRung, rows]).toEqual([0, 0, 0]);
    });
  });

  test("sessions that come and go set few alarms", async () => {
    await evicted(async (world) => {
      const { alarmsSet } = await world.count(async () => {
        for (let i = 0; i < 48; i++) {
          await putSession(world);
          await world.pause(150_000);
          expect((await world.ask("enam", "GET", "/keys/b")).status).toBe(404);
          await world.pause(150_000);
        }
      });
      // Four hours, and three replicas.
      expect(alarmsSet).toBeLessThanOrEqual(4 * 3 + 3);
    });
  });
});

describe("[X2] A linearizable read", () => {
  test("of another key writes nothing", async () => {
    await expired(async (world) => {
      const read = async () => expect(trips(await world.succeed("enam", "GET", "/keys/a"))).toBe(1);
      expect((await world.count(read)).rows).toBe(0);
    });
  });

  test.each(["enam", "weur", "oc"] as const)(
    "from %s removes the value, and wakes nobody",
    async (from) => {
      await expired(async (world) => {
        const before = await revisionAt(world, "3");
        const read = async () => expect((await world.ask(from, "GET", "/keys/b")).status).toBe(404);
        expect(await wakes(world, read)).toBe(false);
        expect(await revisionAt(world, "3")).toBe(before + 1);
      });
    },
  );

  test.each([
    ["GET", "/keys?prefix=b", null, '"keys":[]'],
    ["GET", "/keys?prefix=b&count=true", null, '"count":0'],
    ["POST", "/txn", '{"if":[{"key":"b","exists":true}],"then":[]}', "precondition_failed"],
  ])("by %s %s misses the value", async (method, path, body, shown) => {
    await expired(async (world) => {
      const read = async () =>
        expect((await world.ask("weur", method, path, { body })).text).toContain(shown);
      expect(await wakes(world, read)).toBe(false);
    });
  });

  test("shares one tick with concurrent reads", async () => {
    await expired(async (world) => {
      const read = (ms: number) => world.pause(ms).then(() => world.ask("enam", "GET", "/keys/b"));
      const { rows } = await world.count(async () => {
        const all = await Promise.all([0, 20, 40, 60, 80].map(read));
        expect(all.map(({ status }) => status)).toEqual([404, 404, 404, 404, 404]);
        await world.pause(5000);
      });
      expect(rows).toBe(4);
    });
  });

  test.each(["dead", "silent"] as const)("misses the value if the leader is %s", async (fate) => {
    for (const from of ["enam", "weur"] as const) {
      await expired(async (world) => {
        world.strike("1", fate);
        const { status, ms } = await world.ask(from, "GET", "/keys/b");
        expect([status, ms < (fate === "dead" ? 2000 : 4500)]).toEqual([404, true]);
      }, realistic);
    }
  });

  test("fails without a majority instead of showing the value", async () => {
    await expired(async (world) => {
      for (const id of ["2", "3"]) world.strike(id, "dead");
      expect((await world.ask("enam", "GET", "/keys/b")).status).toBe(503);
    });
  });
});

describe("[X3] A read at a weaker level", () => {
  test.each(["any", "session", "bounded&max_staleness=5s"])(
    "%s misses an overdue value",
    async (level) => {
      for (const from of ["enam", "weur"] as const) {
        const read = expired((world) => world.ask(from, "GET", `/keys/b?consistency=${level}`));
        expect((await read).status).toBe(404);
      }
    },
  );

  test.each(["enam", "weur"] as const)("from %s wakes nobody for that", async (from) => {
    await expired(async (world) => {
      const read = () => world.ask(from, "GET", "/keys/b?consistency=any");
      expect(await wakes(world, read)).toBe(false);
    });
  });

  test("misses it with the short timers of a local cluster, too", async () => {
    const vars = {
      SLEEP_AFTER_MS: "1000",
      HEARTBEAT_MS: "50",
      ELECTION_MIN_MS: "150",
      ELECTION_MAX_MS: "300",
    };
    await expired(
      async (world) =>
        expect((await world.ask("weur", "GET", "/keys/b?consistency=any")).status).toBe(404),
      { vars, weather: { roundTripMs: () => 1 } },
    );
  });

  test("misses it at a follower that has voted for another replica", async () => {
    await expired(async (world) => {
      world.replica("3").disk.exec("UPDATE raft SET vote = '2'");
      const read = async () =>
        expect((await world.ask("weur", "GET", "/keys/b?consistency=any")).status).toBe(404);
      expect(await wakes(world, read)).toBe(false);
    }, realistic);
  });

  test("misses it at a follower that has to find its leader among the other voters", async () => {
    await expired(async (world) => {
      world.replica("3").disk.exec("UPDATE raft SET vote = '2'");
      // Otherwise the edge hedges the read, and the leader removes the value before the follower asks for that.
      for (const id of ["1", "2"]) world.cut("weur", id);
      const read = async () =>
        expect((await world.ask("weur", "GET", "/keys/b?consistency=any")).status).toBe(404);
      expect(await wakes(world, read)).toBe(false);
    }, realistic);
  });

  test("shows a value for at most 2 s after its expiry", async () => {
    await evicted(async (world) => {
      await putSession(world);
      await world.pause(62_000);
      expect((await world.ask("weur", "GET", "/keys/b?consistency=any")).status).toBe(404);
    });
  });

  test("starts an election if the leader is dead, after which the value is gone", async () => {
    await expired(async (world) => {
      world.strike("1", "dead");
      await world.ask("weur", "GET", "/keys/b?consistency=any");
      await world.pause(2000);
      expect((await world.ask("weur", "GET", "/keys/b?consistency=any")).status).toBe(404);
    }, realistic);
  });

  test.each([
    ["weur", ["1", "2"], "dead"],
    ["weur", ["1", "2"], "silent"],
    ["enam", ["2", "3"], "dead"],
    ["enam", ["2", "3"], "silent"],
    ["enam", ["1", "2"], "silent"],
  ] as const)("any works from %s while %s are %s", async (from, ids, fate) => {
    for (const timeout of from === "enam" && ids[0] === "1" ? [""] : ["", "&timeout=600ms"]) {
      await expired(async (world) => {
        for (const id of ids) world.strike(id, fate);
        const read = () => world.ask(from, "GET", `/keys/b?consistency=any${timeout}`);
        const first = await read();
        expect(first.status).toBe(200);
        const next = await read();
        expect(next.status).toBe(200);
        if (timeout === "" && first.ms < 2000) expect(next.ms).toBeLessThan(startingMs);
      });
    }
  });
});

describe("[X4] Without another request", () => {
  /** Opens a watch at a replica. Returns its events, with the times of their arrival. */
  async function watchAt(world: World, id: string) {
    const lead = (replica: string) =>
      world.succeed("enam", "POST", "/cluster/leader", { body: JSON.stringify({ replica }) });
    // A watch opens at the nearest follower of an active group, and stays there if that replica takes over.
    await lead(id === "1" ? "2" : "1");
    await Promise.all(
      [...Array(12).keys()].map((i) =>
        world.pause(80 * i).then(() => world.succeed("enam", "PUT", "/keys/a", { body: "1" })),
      ),
    );
    const from = replicas[Number(id) - 1]!;
    await world.succeed(from, "GET", "/cluster");
    const path = `/watch?prefix=b&from=${await revisionAt(world, id)}`;
    const reader = (await world.fetch(from, "GET", path)).body!.getReader();
    const events: { type: string; key: string; atMs: number }[] = [];
    const read = async () => {
      for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read())
        for (const [, data] of new TextDecoder().decode(chunk.value).matchAll(/^data: (.*)$/gm))
          events.push({ ...JSON.parse(data!), atMs: Date.now() });
      events.push({ type: "end", key: "", atMs: Date.now() });
    };
    void read();
    if (id === "1") await lead("1");
    await world.pause(30_000);
    expect(world.replica(id).sockets.watches).toHaveLength(1);
    return events;
  }

  test.each([
    ["1", null, atLeaderMs],
    ["2", null, atFollowerMs],
    ["3", null, atFollowerMs],
    ["3", "dead", 2500],
    ["3", "silent", 7000],
  ] as const)("a watch at %s gets the expiry; the leader is %s", async (id, fate, withinMs) => {
    await evicted(async (world) => {
      const events = await watchAt(world, id);
      await putSession(world);
      const dueMs = Date.now() + 60_000;
      await world.pause(30_000);
      world.strike("1", fate);
      expect(await wakes(world, () => world.pause(60_000))).toBe(fate !== null);
      const lateMs = events.find(({ type }) => type === "expire")!.atMs - dueMs;
      expect(lateMs).toBeGreaterThan(-400);
      expect(lateMs).toBeLessThan(withinMs);
    }, realistic);
  });

  test("a watch at a follower gets each of many expiries on time", async () => {
    await evicted(async (world) => {
      const events = await watchAt(world, "3");
      const dueMs: number[] = [];
      for (let i = 0; i < 20; i++) {
        await world.succeed("enam", "PUT", `/keys/b${i}?ttl=70s`, { body: "1" });
        dueMs.push(Date.now() + 70_000);
        await world.pause(3000);
      }
      expect(await wakes(world, () => world.pause(70_000))).toBe(false);
      const expiries = events.filter(({ type }) => type === "expire");
      expect(expiries).toHaveLength(20);
      // The follower asks the leader, which may have to start, and learns of the commit.
      const maxMs = coldStartMs + commitMs("enam", "wnam") + 2 * tripMs("enam", "weur");
      expect(Math.max(...expiries.map(({ atMs }, i) => atMs - dueMs[i]!))).toBeLessThan(maxMs);
    }, realistic);
  });

  test("[H5] a watch at an evicted leader that is cut off ends", async () => {
    await evicted(async (world) => {
      const events = await watchAt(world, "1");
      for (const other of ["2", "3", "wnam"]) world.cut("1", other);
      while ((await world.ask("wnam", "PUT", "/keys/b", { body: "2" })).status >= 300);
      await world.pause(11 * 60_000);
      expect(events.some(({ type }) => type === "end" || type === "put")).toBe(true);
    });
  });

  test.each(["enam", "weur"] as const)(
    "a poll from %s that does not wait gets the expiry",
    async (from) => {
      await expired(async (world) => {
        const path = `/watch?prefix=b&from=${await revisionAt(world, "3")}&wait=0`;
        expect((await world.succeed(from, "GET", path)).text).toContain('"expire"');
      }, realistic);
    },
  );

  test("a long poll gets the expiry", async () => {
    await evicted(async (world) => {
      await putSession(world);
      const leftMs = 20_000;
      await world.pause(60_000 - leftMs);
      const from = await revisionAt(world, "3");
      const poll = await world.succeed("weur", "GET", `/watch?prefix=b&from=${from}&wait=30s`);
      expect(poll.text).toContain('"expire"');
      expect(poll.ms).toBeLessThan(leftMs + atFollowerMs);
    }, realistic);
  });

  test("a client that waits for a lock gets it when its holder's time is over", async () => {
    await evicted(async (world) => {
      await world.succeed("enam", "POST", "/locks/job?ttl=20s", { body: "first" });
      const second = await world.succeed("weur", "POST", "/locks/job?ttl=20s&wait=30s", {
        body: "2",
      });
      const ttlMs = 20_000;
      expect(second.ms).toBeGreaterThan(ttlMs - atLeaderMs);
      expect(second.ms).toBeLessThan(ttlMs + atFollowerMs + commitMs("enam", "weur"));
    }, realistic);
  });

  test("a lease ends on time, although a value has long been overdue", async () => {
    await evicted(async (world) => {
      const { text } = await world.succeed("enam", "POST", "/leases?ttl=600s");
      await world.succeed("enam", "PUT", `/keys/l?lease=${JSON.parse(text).lease}`, { body: "1" });
      await putSession(world);
      await world.pause(300_000);
      // An election must not take the overdue value for an outage, which would prolong the lease.
      world.strike("1", "dead");
      await world.succeed("weur", "PUT", "/keys/a", { body: "2" });
      await world.pause(280_000);
      const before = await revisionAt(world, "3");
      await world.pause(22_000);
      expect(await revisionAt(world, "3")).toBe(before + 1);
    }, realistic);
  });

  test.each([null, "dead"] as const)(
    "[X5] a value is erased within a day; the leader is %s",
    async (fate) => {
      await expired(async (world) => {
        const before = await revisionAt(world, "3");
        world.strike("1", fate);
        expect(await wakes(world, () => world.pause(2.5 * hourMs + 90_000))).toBe(fate !== null);
        expect(await revisionAt(world, "3")).toBe(before + 1);
        await world.pause(21 * hourMs - 30_000);
        for (const id of fate === null ? ["1", "2", "3"] : ["2", "3"])
          expect(findInRows(world.replica(id), /secret-session/g)).toEqual(new Set());
        world.heal();
        await world.pause(48 * hourMs);
        expect(world.replicas().map(({ alarmMs }) => alarmMs)).toEqual([null, null, null]);
      });
    },
  );

  test("more values than one tick removes do not wait for a list", { tags: "long" }, async () => {
    await evicted(async (world) => {
      await Promise.all(
        Array.from({ length: 2000 }, (_, i) =>
          world.pause(5 * i).then(() => putSession(world, `k${i}`)),
        ),
      );
      await world.pause(hourMs / 2);
      const list = await world.succeed("enam", "GET", "/keys?prefix=k");
      expect([list.text.includes('"keys":[]'), trips(list)]).toEqual([true, 1]);
    });
  });

  test("expired values make room in a full namespace", async () => {
    const vars = { SLEEP_AFTER_MS: "1000", STORAGE_BYTES: "4000000" };
    await evicted(
      async (world) => {
        const body = "x".repeat(200_000);
        const put = (n: number) => world.ask("enam", "PUT", `/keys/k${n}?ttl=600s`, { body });
        let n = 0;
        while ((await put(n)).status !== 507) expect(n++).toBeLessThan(100);
        await world.pause(660_000);
        expect((await put(n)).status).toBe(201);
      },
      { vars },
    );
  });
});

describe("[X7] While the clocks of all replicas are an hour ahead", () => {
  function setReplicaClocks(aheadMs: number): void {
    vi.spyOn(MonotonicClock.prototype, "wallMs").mockImplementation(() => Date.now() + aheadMs);
  }
  const putUntil = (world: World) =>
    world.ask("enam", "PUT", `/keys/offer?expires=${Math.floor(Date.now() / 1000) + 60}`, {
      body: "1",
    });

  test("a put with expires is refused with the reason, and one with ttl works", async () => {
    await inWorld({}, async (world) => {
      setReplicaClocks(hourMs);
      const { status, text } = await putUntil(world);
      expect([status, JSON.parse(text).outcome]).toEqual([503, "not_applied"]);
      expect(text).toContain("use ttl instead of expires");
      await putSession(world);
      await world.pause(50_000);
      expect((await world.ask("enam", "GET", "/keys/b")).status).toBe(200);
    });
  });

  test("and once they are right again, such a put keeps its value for its time", async () => {
    await inWorld({}, async (world) => {
      setReplicaClocks(hourMs);
      await world.pause(1000);
      await putSession(world);
      setReplicaClocks(0);
      await world.pause(1000);
      expect((await putUntil(world)).status).toBe(201);
      await world.pause(50_000);
      expect((await world.ask("enam", "GET", "/keys/offer")).status).toBe(200);
      await world.pause(15_000);
      expect((await world.ask("enam", "GET", "/keys/offer")).status).toBe(404);
    });
  });
});
