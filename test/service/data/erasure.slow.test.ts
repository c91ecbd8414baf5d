/** Deleted values leave all rows within a day, and a full namespace recovers, without a further request. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { toBytes } from "../../../src/protocol/codec.ts";
import type { PeerRequest } from "../../../src/protocol/peer.ts";
import { replicaPaths } from "../../../src/protocol/replica-call.ts";
import { SnapshotRoom } from "../../../src/replica/storage/snapshots/room.ts";
import { StoredState } from "../../../src/replica/storage/state.ts";
import { flushMs } from "../../world/durations.ts";
import { inWorld, replicas } from "../../world/in-world.ts";
import { findInRows } from "../../world/stored-text.ts";
import { World, type WorldOptions } from "../../world/world.ts";

const hourMs = 3_600_000;
const secret = "Ada-Lovelace-1815";
/** For a group that stays awake for hours, which would take long to simulate. */
const rareHeartbeats = { HEARTBEAT_MS: "5000", ELECTION_MIN_MS: "20000", ELECTION_MAX_MS: "40000" };

beforeEach(() => void vi.spyOn(console, "warn").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

function asleep(
  work: (world: World) => Promise<void>,
  { regions = replicas, vars }: Partial<WorldOptions> = {},
): Promise<void> {
  const world = new World({ regions, vars: { SLEEP_AFTER_MS: "1000", ...vars } });
  return world.run(async () => {
    await put(world, "kept", "1");
    await world.pause(30_000);
    await work(world);
    expect(world.errors).toEqual([]);
  });
}

const send = (world: World, method: string, path: string, more?: RequestInit) =>
  world.succeed("enam", method, path, more);

const put = (world: World, key: string, body: string) =>
  send(world, "PUT", `/keys/${key}`, { body });

const transact = (world: World, then: object[], headers = {}) =>
  send(world, "POST", "/txn", {
    headers: { "Content-Type": "application/json", ...headers },
    body: JSON.stringify({ then }),
  });

/** The replicas that have the secret in a row. */
const holders = (world: World): string[] =>
  world
    .replicas()
    .filter((replica) => findInRows(replica, new RegExp(secret, "g")).size > 0)
    .map(({ name }) => name)
    .toSorted();

async function putAndDelete(world: World, value = secret): Promise<void> {
  await put(world, "secret", value);
  await world.pause(30_000);
  await send(world, "DELETE", "/keys/secret");
}

/** Deletes the secret at the end of a history that takes many ticks to delete, and turns the history off. */
async function deleteLongHistory(world: World, value = secret): Promise<void> {
  await send(world, "PUT", "/history?keep=720h");
  const puts = Array.from({ length: 100 }, (_, i) => ({ op: "put", key: `k${i}`, value: "x" }));
  for (let i = 0; i < 120; i++) await transact(world, puts);
  await putAndDelete(world, value);
  await send(world, "DELETE", "/history");
}

async function restartLongHistory(world: World): Promise<void> {
  await deleteLongHistory(world);
  await send(world, "PUT", "/history?keep=720h");
}

/** Requests an erasure, and polls it, by default once a second. Returns whether all replicas have finished it. */
async function compact(
  world: World,
  maxPolls: number,
  beforePoll = (): Promise<unknown> => world.pause(1000),
): Promise<boolean> {
  let progress = JSON.parse((await send(world, "POST", "/compact")).text);
  for (let polls = 0; polls < maxPolls && !progress.done; polls++) {
    await beforePoll();
    progress = JSON.parse((await send(world, "POST", `/compact?index=${progress.index}`)).text);
  }
  return progress.done;
}

const terms = (world: World): Promise<unknown[]> =>
  Promise.all(
    world.replicas().map(async (each) => ((await world.describe(each)) as { term: number }).term),
  );

const ways: Record<string, (world: World) => Promise<unknown>> = {
  "a deleted value": (world) => putAndDelete(world),
  "a deleted long value": (world) => putAndDelete(world, secret.repeat(1000)),
  "a deleted large value": (world) => putAndDelete(world, secret.repeat(70_000)),
  "a replaced value": async (world) => {
    await put(world, "secret", secret);
    await put(world, "secret", "other");
  },
  "an expired value": (world) => put(world, "secret?ttl=60", secret),
  "a value of a revoked lease": async (world) => {
    const granted = await send(world, "POST", "/leases?ttl=600");
    const { lease } = JSON.parse(granted.text) as { lease: string };
    await put(world, `secret?lease=${lease}`, secret);
    await send(world, "DELETE", `/leases/${lease}`);
  },
  "a value whose expiry was changed, which watches record": async (world) => {
    await put(world, "secret", secret);
    await transact(world, [{ op: "touch", key: "secret", ttl: 60 }]);
  },
  "deleted metadata": async (world) => {
    const headers = { "KV-Metadata": JSON.stringify({ secret }) };
    await send(world, "PUT", "/keys/n", { body: "1", headers });
    await transact(world, [{ op: "increment", key: "n" }]);
    await send(world, "DELETE", "/keys/n");
  },
  "the value of a put that was refused": async (world) => {
    const headers = { "If-None-Match": "*" };
    await world.ask("enam", "PUT", "/keys/kept", { body: secret, headers });
  },
  "a value of a history that was turned off": async (world) => {
    await send(world, "PUT", "/history?keep=720h");
    await putAndDelete(world);
    await world.pause(30 * hourMs);
    expect(holders(world)).toHaveLength(world.replicas().length);
    await send(world, "DELETE", "/history");
  },
  "a value whose time in the history is over": async (world) => {
    await send(world, "PUT", "/history?keep=48h");
    await putAndDelete(world);
    await world.pause(48 * hourMs);
  },
  "a value in a stored response that has expired": async (world) => {
    await put(world, "secret", secret);
    const then = ["get", "delete"].map((op) => ({ op, key: "secret" }));
    await transact(world, then, { "Idempotency-Key": "once" });
    await world.pause(24 * hourMs);
  },
};

describe.each([1, 3])("With %i replicas, no row has", (count) => {
  test.each(Object.keys(ways))("%s after a day", (way) =>
    asleep(
      async (world) => {
        await ways[way]!(world);
        await world.pause(5000);
        expect(holders(world)).not.toEqual([]);
        await world.pause(24 * hourMs - 5000);
        expect(holders(world)).toEqual([]);
        expect((await send(world, "GET", "/keys/kept")).text).toBe("1");
        await world.pause(24 * hourMs);
        expect(world.replicas().filter(({ alarmMs }) => alarmMs !== null)).toEqual([]);
      },
      { regions: replicas.slice(0, count) },
    ),
  );
});

test("The value of a deleted namespace leaves the last entries of its log", () =>
  asleep(async (world) => {
    await put(world, "secret", secret);
    await send(world, "DELETE", "?confirm=shop");
    await world.pause(24 * hourMs);
    expect(holders(world)).toEqual([]);
  }));

test("An erasure wakes nobody, and the next write is as fast as before", () =>
  asleep(async (world) => {
    await putAndDelete(world);
    await world.pause(30_000);
    const { ms } = await put(world, "kept", "2");
    const before = await terms(world);
    await world.pause(30_000);
    const counts = await world.count(() => world.pause(24 * hourMs));
    expect(counts).toMatchObject({ requests: 0, alarmsRung: 3 });
    expect(counts.rows + counts.alarmsSet).toBeLessThan(60);
    expect((await put(world, "kept", "3")).ms).toBeLessThan(ms + 2 * flushMs);
    expect(await terms(world)).toEqual(before);
  }));

test("An erasure writes no row for each entry of the log", () =>
  asleep(async (world) => {
    for (let i = 0; i < 300; i++) await put(world, "kept", `${i}`);
    await world.pause(30_000);
    expect((await world.count(() => world.pause(24 * hourMs))).rows).toBeLessThan(60);
  }));

test("Writes do not postpone the erasure", () =>
  asleep(async (world) => {
    await putAndDelete(world);
    for (let hour = 0; hour < 24; hour++) {
      await world.pause(hourMs);
      await put(world, "kept", `${hour}`);
    }
    expect(holders(world)).toEqual([]);
  }));

test("A follower that is away at the erasure catches up without a snapshot if it returns within two hours", () =>
  asleep(async (world) => {
    await world.pause(17.5 * hourMs);
    world.strike("3", "dead");
    await putAndDelete(world);
    await world.pause(hourMs);
    expect(holders(world)).toEqual(["shop/1"]);
    world.strike("3", null);
    await world.pause(23 * hourMs);
    expect(holders(world)).toEqual([]);
  }));

test("A dead follower keeps no other replica from erasing, and erases after its return", () =>
  asleep(async (world) => {
    await put(world, "secret", secret);
    await world.pause(30_000);
    world.strike("3", "dead");
    await send(world, "DELETE", "/keys/secret");
    await world.pause(24 * hourMs);
    expect(holders(world)).toEqual(["shop/3"]);
    world.strike("3", null);
    await world.pause(24 * hourMs);
    expect(holders(world)).toEqual([]);
  }));

test("A history that is turned on during its deletion loses its old values, and keeps the new ones", () =>
  asleep(async (world) => {
    await restartLongHistory(world);
    const { revision } = JSON.parse((await send(world, "GET", "/history")).text);
    await put(world, "k0", "new");
    await world.pause(24 * hourMs);
    expect(holders(world)).toEqual([]);
    expect((await send(world, "GET", `/keys/k0?revision=${revision}`)).text).toBe("x");
  }));

test("A compaction covers a history that was turned on during its deletion", { tags: "long" }, () =>
  asleep(async (world) => {
    await restartLongHistory(world);
    expect(await compact(world, 60)).toBe(true);
    expect(holders(world)).toEqual([]);
  }),
);

describe("A compaction is done when a deleted large value is gone,", () => {
  const large = secret.repeat(70_000);
  const other = "x".repeat(1_100_000);

  function setClocks(world: World, leadMs: number): void {
    for (const replica of world.replicas()) replica.clockLeadMs = leadMs;
  }

  test.each([
    [30_000, "evicted"],
    [30_000, "restarted"],
    [600_000, "evicted"],
  ])("if the clocks were %i ms ahead at the deletion, and the replicas are %s", (leadMs, way) =>
    asleep(async (world) => {
      await put(world, "secret", large);
      await world.pause(90_000);
      setClocks(world, leadMs);
      await put(world, "other?ttl=3600", "1");
      await send(world, "DELETE", "/keys/secret");
      await world.pause(1000);
      setClocks(world, 0);
      const beforePoll = async (): Promise<void> => {
        if (way === "restarted") for (const id of ["1", "2", "3"]) world.restart(id);
        await world.pause(30_000);
      };
      expect(await compact(world, 40, beforePoll)).toBe(true);
      expect(holders(world)).toEqual([]);
    }),
  );

  test.each([240_000, -240_000])(
    "beside later large values, if a follower's clock has a lead of %i ms",
    (leadMs) =>
      asleep(async (world) => {
        world.replica("2").clockLeadMs = leadMs;
        await putAndDelete(world, large);
        const beforePoll = () => put(world, "other", other).then(() => world.pause(60_000));
        expect(await compact(world, 7, beforePoll)).toBe(true);
        expect(holders(world)).toEqual([]);
      }),
  );

  test("if ticks are still deleting the history that has the value", { tags: "long" }, () =>
    asleep(async (world) => {
      await put(world, "other", other);
      await send(world, "DELETE", "/keys/other");
      await world.pause(120_000);
      await deleteLongHistory(world, large);
      expect(await compact(world, 30, () => world.pause(30_000))).toBe(true);
      expect(holders(world)).toEqual([]);
    }),
  );

  test("if the value was deleted during an earlier compaction", () =>
    asleep(async (world) => {
      await put(world, "secret", large);
      await put(world, "other", other);
      await send(world, "DELETE", "/keys/other");
      await world.pause(5000);
      await compact(world, 0);
      await world.pause(240_000);
      await send(world, "DELETE", "/keys/secret");
      await world.pause(180_000);
      expect(await compact(world, 20, () => world.pause(30_000))).toBe(true);
      expect(holders(world)).toEqual([]);
    }));
});

test("A follower without room for a snapshot does not keep its leader from erasing", () =>
  asleep(
    async (world) => {
      world.strike("3", "dead");
      await put(world, "kept", "2");
      await world.pause(24 * hourMs);
      await putAndDelete(world);
      await world.pause(17.9 * hourMs);
      vi.spyOn(SnapshotRoom.prototype, "accepts").mockImplementation(
        ({ type }) => type !== "installSnapshotRequest",
      );
      world.strike("3", null);
      await put(world, "kept", "3");
      // The erasure begins after 18 hours, and keeps the log for the follower for two more.
      await world.pause(2.5 * hourMs);
      expect(holders(world)).toEqual([]);
    },
    { vars: rareHeartbeats },
  ));

test("A follower erases the chunks of a snapshot that a delayed message has made unnecessary", () =>
  inWorld({}, async (world) => {
    const follower = world.replica("3");
    await put(world, "secret", secret);
    // These keys follow the secret, and fill further chunks.
    for (const key of ["x", "y"]) await put(world, key, "x".repeat(600_000));
    await world.pause(1000);
    const delayed: PeerRequest[] = [];
    world.strike("3", "dead");
    world.observeCalls(({ to, path, request }) => {
      if (to === follower.name && path === replicaPaths.peer) delayed.push(request as PeerRequest);
    });
    await put(world, "missed", "1");
    await compact(world, 10);
    world.observeCalls(null);
    const lastChunk = Promise.withResolvers<void>();
    const accepts = vi.spyOn(SnapshotRoom.prototype, "accepts").mockImplementation((message) => {
      const isLast = "isLast" in message && message.isLast;
      if (isLast) lastChunk.resolve();
      return !isLast;
    });
    const install = vi.spyOn(StoredState.prototype, "installSnapshot");
    world.strike("3", null);
    await lastChunk.promise;
    const hasEntries = ({ messages }: PeerRequest): boolean =>
      messages.some((each) => "entries" in each && each.entries.length > 0);
    const body = toBytes(delayed.findLast(hasEntries));
    await world.callObject(follower.name, replicaPaths.peer, { method: "POST", body });
    accepts.mockRestore();
    await send(world, "DELETE", "/keys/secret");
    expect(await compact(world, 30)).toBe(true);
    expect(install).not.toHaveBeenCalled();
    expect(holders(world)).toEqual([]);
  }));

test("A crash at any moment of an erasure only delays it", async () => {
  for (let afterMs = 200; afterMs < 320; afterMs += 10)
    await asleep(async (world) => {
      await putAndDelete(world, secret.repeat(1000));
      await world.pause(world.replica("1").erasureMs! - world.agenda.nowMs + afterMs);
      for (const id of ["1", "2", "3"]) world.restart(id);
      await world.pause(60_000);
      expect([afterMs, holders(world)]).toEqual([afterMs, []]);
      expect((await send(world, "GET", "/keys/kept")).text).toBe("1");
    });
});

describe("A replica that receives a value late erases it within a day of its deletion:", () => {
  test("a new member", () =>
    asleep(async (world) => {
      await putAndDelete(world);
      await world.pause(17 * hourMs);
      await send(world, "POST", "/cluster/members", { body: JSON.stringify({ region: "eeur" }) });
      await world.pause(7 * hourMs);
      expect(holders(world)).toEqual([]);
    }));

  test("a follower that was away", () =>
    asleep(async (world) => {
      await world.pause(24 * hourMs);
      world.strike("3", "dead");
      await putAndDelete(world);
      await world.pause(7 * hourMs);
      world.heal();
      await world.pause(17 * hourMs);
      expect(holders(world)).toEqual([]);
    }));
});

test("A replica erases a value soon after a snapshot has replaced its state", () =>
  asleep(async (world) => {
    await put(world, "secret", secret);
    await world.pause(30_000);
    world.strike("3", "dead");
    await send(world, "DELETE", "/keys/secret");
    await world.pause(24 * hourMs);
    world.heal();
    await world.pause(hourMs);
    expect([holders(world), world.replica("3").alarmMs]).toEqual([[], null]);
  }));

test.each(["1", "2"])(
  "Replica %s erases a value although it crashes before it applies the deletion",
  (id) =>
    asleep(async (world) => {
      await put(world, "secret", secret);
      await world.pause(24 * hourMs);
      const deletion = send(world, "DELETE", "/keys/secret");
      const { disk } = world.replica(id);
      while (disk.exec("SELECT 1 FROM log").toArray().length === 0) await world.pause(0.25);
      // The entry is durable, and the acknowledgement has left.
      await world.pause(disk.durableMs - world.agenda.nowMs + 0.01);
      world.restart(id);
      await deletion;
      await world.pause(24 * hourMs);
      expect(holders(world)).toEqual([]);
    }),
);

test("An erasure waits until a restarted follower knows that its last entry is committed", () =>
  asleep(
    async (world) => {
      await putAndDelete(world);
      await world.pause(5000);
      world.strike("2", "dead");
      // This stands for 18 hours in an active group, which would take too long.
      const query = "UPDATE meta SET value = json_set(value, '$.dueMs', ?) WHERE name = 'erasure'";
      world.replica("2").disk.exec(query, Date.now() + 30_000);
      await world.pause(60_000);
      world.cut("1", "2");
      world.strike("2", null);
      await world.pause(3000);
      world.heal();
      await world.pause(60_000);
      expect(holders(world)).not.toContain("shop/2");
    },
    { vars: { SLEEP_AFTER_MS: "0" } },
  ));

test("A follower that crashes during a compaction keeps its election timer", () =>
  asleep(
    async (world) => {
      world.strike("3", "dead");
      await put(world, "kept", "2");
      const request = world.ask("enam", "POST", "/compact");
      const { disk } = world.replica("2");
      const query =
        "SELECT 1 FROM meta WHERE name = 'erasure' AND value ->> '$.run.stage' = 'tables'";
      while (disk.exec(query).toArray().length === 0) await world.pause(1);
      await world.pause(disk.durableMs - world.agenda.nowMs + 0.01);
      world.strike("1", "dead");
      world.restart("2");
      await request;
      await world.pause(20_000);
      world.strike("3", null);
      await world.pause(hourMs);
      expect(await world.describe(world.replica("3"))).toMatchObject({ revision: 2 });
    },
    { vars: { SLEEP_AFTER_MS: "10000" } },
  ));

test("An erasure wakes no group whose last entry began a term", () =>
  asleep(async (world) => {
    await putAndDelete(world);
    await send(world, "POST", "/cluster/leader", { body: JSON.stringify({ replica: "2" }) });
    await world.pause(600_000);
    expect((await world.count(() => world.pause(24 * hourMs))).requests).toBe(0);
    expect(holders(world)).toEqual([]);
  }));

test("The followers erase an expired stored response although their leader is dead", () =>
  asleep(async (world) => {
    await put(world, "secret", secret);
    const then = ["get", "delete"].map((op) => ({ op, key: "secret" }));
    await transact(world, then, { "Idempotency-Key": "once" });
    await world.pause(60_000);
    world.strike("1", "dead");
    await world.pause((24 + 36) * hourMs);
    expect(holders(world)).toEqual(["shop/1"]);
  }));

describe("A full namespace", () => {
  const limit = 3_000_000;
  const vars = { STORAGE_BYTES: String(limit) };
  const value = "x".repeat(1500);

  /** Puts 50 keys at a time until a write is refused. Returns the largest size that a replica has had. */
  async function fill(world: World, keyOf: (i: number) => string): Promise<number> {
    let maxBytes = 0;
    for (let i = 0; i < 10_000; i += 50) {
      const then = Array.from({ length: 50 }, (_, j) => ({ op: "put", key: keyOf(i + j), value }));
      const headers = { "Content-Type": "application/json" };
      const body = JSON.stringify({ then });
      const { status } = await world.ask("enam", "POST", "/txn", { headers, body });
      maxBytes = Math.max(maxBytes, ...world.replicas().map(({ disk }) => disk.databaseSize));
      if (status === 507) return maxBytes;
    }
    throw new Error("no write was refused");
  }

  async function expectRecovery(world: World): Promise<void> {
    await world.pause(100);
    for (const id of ["1", "2", "3"]) world.restart(id);
    await world.pause(20_000);
    for (const { disk } of world.replicas()) expect(disk.databaseSize).toBeLessThan(limit);
    expect((await put(world, "new", value)).status).toBe(201);
  }

  test("takes writes again after deletions", () =>
    asleep(
      async (world) => {
        expect(await fill(world, (i) => `k${i}`)).toBeLessThan(1.1 * limit);
        for (const prefix of ["k2", "k3", "k4", "k5"])
          await send(world, "DELETE", `/keys?prefix=${prefix}`);
        await expectRecovery(world);
      },
      { vars },
    ));

  test.each([
    ["turned off", "DELETE", "/history"],
    ["shortened", "PUT", "/history?keep=1m"],
  ])("takes writes again after its history was %s", (_, method, path) =>
    asleep(
      async (world) => {
        await send(world, "PUT", "/history?keep=24h");
        expect(await fill(world, (i) => `k${i % 50}`)).toBeLessThan(1.1 * limit);
        await world.pause(120_000);
        await send(world, method, path);
        await expectRecovery(world);
      },
      { vars },
    ),
  );

  test("takes writes again soon after the time of its history is over", () =>
    asleep(
      async (world) => {
        await send(world, "PUT", "/history?keep=1h");
        await fill(world, (i) => `k${i % 50}`);
        await world.pause(hourMs + 60_000);
        await world.ask("enam", "PUT", "/keys/first", { body: value });
        await world.pause(3000);
        await expectRecovery(world);
      },
      { vars },
    ));
});
