/** Rates and latencies of scenarios that also run on real clusters, where they depend on the machine. */
import { expect, test } from "vitest";
import { maxBaseLatencyMs } from "../../../src/routing/calls/batchable.ts";
import { steadyTimers } from "../../support/clusters/steady-timers.ts";
import { firstBackoffMs, flushMs } from "../../world/durations.ts";
import { inWorld, served } from "../../world/in-world.ts";
import type { World } from "../../world/world.ts";

const nearbyMs = 10;
const nearby = { weather: { roundTripMs: () => nearbyMs, jitter: 0 } };

/** A round trip to the leader, and a commit. */
const putMs = 2 * (nearbyMs + flushMs);

/** Puts 0, 1, 2 … without a pause while `work` runs. `work` gets the time at which each put was acknowledged. */
async function duringWrites(
  world: World,
  work: (writtenMs: readonly number[]) => Promise<void>,
): Promise<number[]> {
  const writtenMs: number[] = [];
  const end = new AbortController();
  const put = async (): Promise<void> => {
    await world.succeed("enam", "PUT", "/keys/n", { body: String(writtenMs.length) });
    writtenMs.push(Date.now());
  };
  const write = async (): Promise<void> => {
    while (!end.signal.aborted) await put();
  };
  await put();
  await Promise.all([write(), work(writtenMs).finally(() => end.abort())]);
  return writtenMs;
}

test("A follower serves most bounded reads during writes without the leader", () =>
  inWorld(nearby, async (world) => {
    const maxStalenessMs = 150;
    const path = `/replicas/2/keys/n?consistency=bounded&max_staleness=${maxStalenessMs}ms`;
    const reads = 40;
    /** The start of each read for which the follower has asked the leader. */
    const confirmedMs: number[] = [];
    await duringWrites(world, async (writtenMs) => {
      for (let i = 0; i < reads; i++) {
        const sentMs = Date.now();
        const { text, headers } = await world.succeed("wnam", "GET", path);
        const ageMs = Number(headers.get("KV-Staleness-Ms"));
        const least = writtenMs.findLastIndex((ms) => ms < sentMs - ageMs);
        expect(Number(text)).toBeGreaterThanOrEqual(least);
        expect(ageMs).toBeLessThanOrEqual(maxStalenessMs);
        if (ageMs === 0) confirmedMs.push(sentMs);
        await world.pause(10);
      }
    });
    // A confirmation lasts for the whole bound, counted from its request. So a slow one leaves time for fewer reads.
    const gapsMs = confirmedMs.slice(1).map((ms, i) => ms - confirmedMs[i]!);
    expect(Math.min(...gapsMs)).toBeGreaterThanOrEqual(maxStalenessMs);
    expect(confirmedMs.length).toBeLessThan(reads / 2);
  }));

test("Writes pause only briefly while every replica is replaced", () =>
  inWorld({ ...nearby, coldStartMs: 0 }, async (world) => {
    const writtenMs = await duringWrites(world, async () => {
      for (const replaces of ["1", "2", "3"]) {
        const body = JSON.stringify({ replaces });
        const { text } = await world.succeed("enam", "POST", "/cluster/members", { body });
        expect(JSON.parse(text)).toMatchObject({ done: true });
      }
    });
    const gapsMs = writtenMs.slice(1).map((ms, i) => ms - writtenMs[i]!);
    // No write waits until a call to a replaced leader times out.
    expect(Math.max(...gapsMs)).toBeLessThan(2 * firstBackoffMs + flushMs);
  }));

test("Waiting clients get a lock as soon as it is released, and as soon as it expires", () =>
  inWorld(nearby, async (world) => {
    const { token } = JSON.parse((await world.succeed("enam", "POST", "/locks/job?ttl=60s")).text);
    const waits = [1, 2].map(() => world.succeed("enam", "POST", "/locks/job?ttl=1s&wait=20s"));
    const [heldMs, ttlMs] = [300, 1000];
    await world.pause(heldMs);
    await world.succeed("enam", "DELETE", `/locks/job?token=${token}`);
    const waitedMs = (await Promise.all(waits)).map(({ ms }) => ms);
    // The release or expiry, the message to the waiter, and its next attempt.
    const handoverMs = 3 * putMs;
    expect(Math.min(...waitedMs)).toBeLessThan(heldMs + handoverMs);
    expect(Math.max(...waitedMs)).toBeLessThan(heldMs + ttlMs + 2 * handoverMs);
  }));

test("No write is refused while a group grows and shrinks, and its leadership is transferred", () =>
  inWorld({ ...nearby, vars: steadyTimers }, (world) =>
    duringWrites(world, async () => {
      const post = (path: string, body: object) =>
        world.succeed("enam", "POST", `/cluster/${path}`, { body: JSON.stringify(body) });
      for (const replica of ["2", "3", "1", "3"]) await post("leader", { replica });
      for (const region of ["enam", "weur"])
        expect((await post("members", { region })).status).toBe(201);
      for (const id of ["4", "2"])
        expect((await world.ask("enam", "DELETE", `/cluster/members/${id}`)).status).toBe(200);
      for (const replaces of ["1", "3", "5"])
        expect((await post("members", { replaces })).status).toBe(201);
    }),
  ));

test("Without a majority, each request fails within its timeout", () =>
  inWorld({ ...nearby, regions: ["enam", "wnam", "weur", "eeur", "apac"] }, async (world) => {
    for (const id of ["1", "2", "3"]) world.strike(id, "dead");
    const expectRefusal = async (method: string, timeoutMs: number): Promise<void> => {
      const { status, ms } = await world.ask("enam", method, `/keys/a?timeout=${timeoutMs}`);
      expect([500, 503]).toContain(status);
      expect(ms).toBeLessThan(timeoutMs + putMs);
    };
    await Promise.all([
      expectRefusal("PUT", 1000),
      expectRefusal("GET", 1000),
      expectRefusal("PUT", 2000),
    ]);
  }));

test("No request waits for queued requests of disconnected clients", () =>
  inWorld(nearby, async (world) => {
    const body = "x".repeat(60_000);
    for (const afterMs of [1, 20]) {
      const puts = Array.from({ length: 60 }, () =>
        world.begin("enam", "PUT", "/keys/large", { body }),
      );
      await world.pause(afterMs);
      for (const put of puts) put.disconnect();
      expect((await world.succeed("enam", "GET", "/keys/a")).ms).toBeLessThan(maxBaseLatencyMs);
    }
  }));

/** A request that waits for an election timeout most likely fails. */
const withoutTimeouts = {
  ...nearby,
  coldStartMs: 0,
  vars: { HEARTBEAT_MS: "100", ELECTION_MIN_MS: "400", ELECTION_MAX_MS: "300000" },
};

const statusOf = async (world: World, namespace = "shop") =>
  JSON.parse((await world.succeed("enam", "GET", `/v1/ns/${namespace}/cluster`)).text);

test("A restarted leader is re-elected in the next term without an election timeout", () =>
  inWorld(withoutTimeouts, async (world) => {
    const { leader, term } = await statusOf(world);
    world.restart(leader);
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
    expect(await statusOf(world)).toMatchObject({ leader, term: term + 1 });
  }));

test("Replicas that all restart at once work again without an election timeout", () =>
  inWorld(withoutTimeouts, async (world) => {
    for (const id of ["1", "2", "3"]) world.restart(id);
    expect((await world.succeed("enam", "GET", "/keys/a")).text).toBe("1");
    await world.succeed("enam", "PUT", "/keys/a", { body: "2" });
  }));

test("16 groups are founded, sleep and are read together with one election each", () =>
  inWorld({ ...nearby, vars: { SLEEP_AFTER_MS: "1000" } }, async (world) => {
    const useGroup = async (name: string): Promise<void> => {
      await world.succeed("enam", "PUT", `/v1/ns/${name}/keys/a`, { body: name });
      await world.pause(5000);
      expect((await world.succeed("enam", "GET", `/v1/ns/${name}/keys/a`)).text).toBe(name);
      expect(await statusOf(world, name)).toMatchObject({ leader: "1", term: 1, asleep: true });
    };
    await Promise.all(Array.from({ length: 16 }, (_, n) => useGroup(`g${n}`)));
  }));

test("A sleeping group responds at once, also after it has lost its leader", () =>
  inWorld({ ...nearby, vars: { SLEEP_AFTER_MS: "300" } }, async (world) => {
    for (const isLeaderLost of [false, true]) {
      for (const method of ["GET", "PUT"]) {
        await world.pause(3000);
        if (isLeaderLost) world.strike("1", "dead");
        // A dead leader refuses calls, so nobody waits for it as for one that hangs.
        expect((await world.succeed("enam", method, "/keys/a")).ms).toBeLessThan(
          firstBackoffMs + 6 * flushMs,
        );
      }
    }
  }));

test("A read with consistency=any does not leave the client's region", () =>
  inWorld({}, async (world) => {
    const read = async (path: string) =>
      served(await world.succeed("weur", "GET", `${path}?consistency=any`));
    expect(await read("/keys/a")).toBe("weur/follower/3 after 0");
    expect(await read("/replicas/1/keys/a")).toBe("enam/leader/1 after 1");
  }));

test("With REGIONS=auto, the replica beside the first client leads, and other edges find it", () =>
  inWorld({ weather: { jitter: 0 }, vars: { REGIONS: "auto" } }, async (world) => {
    const path = "/v1/ns/orders/keys/a";

    await world.succeed("apac-ne", "PUT", path, { body: "1" });
    expect(await statusOf(world, "orders")).toMatchObject({ leader: "1" });
    const { headers } = await world.succeed("weur", "GET", path);
    expect(headers.get("KV-Served-By")).toBe("apac-ne/leader/1");
  }));
