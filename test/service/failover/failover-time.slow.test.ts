/** Each step of the replacement of an active leader that hangs, and what the edges and followers must not wait for. */
import { expect, test } from "vitest";
import { maxDelayMs } from "../../../src/protocol/cold-starts.ts";
import type { Region } from "../../../src/base/regions.ts";
import type { ClientBatch } from "../../../src/protocol/client.ts";
import { medianOf } from "../../world/clients.ts";
import {
  commitMs,
  contactTimeoutMs,
  electionMs,
  heartbeatMs,
  tripMs,
  writeMs,
} from "../../world/durations.ts";
import { replicas } from "../../world/in-world.ts";
import { leadershipOf } from "../../world/scenario-run.ts";
import { runScenario } from "../../world/scenario.ts";
import { World, type WorldOptions } from "../../world/world.ts";

const seeds = [1, 2, 3, 4, 5, 6];

/** The latency of a put. */
const put = async (world: World, from: Region, isolate = 0): Promise<number> =>
  (await world.succeed(from, "PUT", "/keys/a", { body: "1", isolate })).ms;

/** Runs a test in an active group that replica 1 in enam leads. Two isolates in each region know that. */
function inGroup<T>(
  options: Partial<WorldOptions>,
  work: (world: World) => Promise<T>,
): Promise<T> {
  const world = new World({ regions: replicas, ...options });
  return world.run(async () => {
    for (const isolate of [0, 1, 0]) for (const from of replicas) await put(world, from, isolate);
    return work(world);
  });
}

/** A write becomes late, and the contact of replica 2 times out. An election and one commit follow. */
const failoverMs = (from: Region): number =>
  maxDelayMs + contactTimeoutMs + electionMs("wnam", "weur") + writeMs(from, "wnam", "weur");

test.each(["enam", "wnam"] as const)(
  "[E29] [L21] A single write from %s is part of the first commit",
  async (from) => {
    for (const seed of seeds)
      await inGroup({ seed }, async (world) => {
        await world.pause(600 + 83 * seed);
        world.strike("1", "silent");
        expect(await put(world, from)).toBeLessThanOrEqual(
          failoverMs(from) + tripMs("enam", "wnam"),
        );
      });
  },
);

/** Sends 36 puts in about 1.8 s, halfway through which the leader hangs. Returns them in the order of their responses. */
const writeThroughHang = (seed: number, BATCHERS: string) =>
  inGroup({ seed, vars: { BATCHERS } }, async (world) => {
    world.agenda.after(683 + 83 * ((seed - 1) % 6), () => world.strike("1", "silent"));
    const writes: { ms: number; endMs: number; isAfterHang: boolean }[] = [];
    const puts: Promise<unknown>[] = [];
    for (let i = 0; i < 36; i++) {
      const isAfterHang = world.replica("1").fate !== null;
      const putting = put(world, replicas[i % 3]!, i % 2);
      puts.push(putting.then((ms) => writes.push({ ms, endMs: world.agenda.nowMs, isAfterHang })));
      await world.pause(Math.ceil(100 * Math.random()));
    }
    await Promise.all(puts);
    return { writes, term: (await leadershipOf(world)).term };
  });

test.each(["off", "on"])(
  "[F1] [N9] At 20 writes a second (BATCHERS=%s), a write waits for one election",
  { tags: "long" },
  async (BATCHERS) => {
    // The longest write has usually left before the hang, and may just miss the first commit.
    const usualMs = writeMs("weur", "enam", "wnam") + failoverMs("weur");
    const maxMs = usualMs + writeMs("enam", "wnam", "weur");
    const longestMs: number[] = [];
    const gapsMs: number[] = [];
    // With batchers, about one run in seven has a longer gap than the limit, so the median needs many runs.
    for (let seed = 1; seed <= 11; seed++) {
      const { writes, term } = await writeThroughHang(seed, BATCHERS);
      expect(term).toBe(2);
      const pausesMs = writes.slice(1).map(({ endMs }, i) => endMs - writes[i]!.endMs);
      const gapMs = Math.max(...pausesMs);
      const resumedMs = writes[pausesMs.indexOf(gapMs) + 1]!.endMs;
      for (const { ms, endMs, isAfterHang } of writes) {
        // A write that reaches a batcher during the outage queues behind the batches that hang. Once the new leader has committed
        // those, the queue can leave in two further batches, one after the other. That is no wait for the election.
        if (BATCHERS === "on" && isAfterHang)
          expect(Math.min(ms, endMs - resumedMs)).toBeLessThanOrEqual(
            3 * writeMs("weur", "wnam", "weur"),
          );
        else expect(ms).toBeLessThanOrEqual(maxMs);
      }
      expect(gapMs).toBeLessThanOrEqual(maxMs);
      gapsMs.push(gapMs);
      longestMs.push(Math.max(...writes.map(({ ms }) => ms)));
    }
    expect(medianOf(gapsMs)).toBeLessThanOrEqual(failoverMs("enam") + tripMs("enam", "wnam"));
    expect(medianOf(longestMs)).toBeLessThanOrEqual(usualMs + commitMs("enam", "wnam"));
  },
);

test("[E29] The writes that a candidate has held share one commit", () =>
  inGroup({}, async (world) => {
    const isolates = [0, 1, 2, 3];
    for (const isolate of isolates) await put(world, "wnam", isolate);
    await world.pause(2 * heartbeatMs);
    world.strike("1", "silent");
    const timesMs = await Promise.all(isolates.map((isolate) => put(world, "wnam", isolate)));
    expect(Math.max(...timesMs)).toBeLessThanOrEqual(failoverMs("wnam") + tripMs("wnam", "enam"));
  }));

test("[E29] A replica that has lost its election takes no late write from the leader", () =>
  inGroup({}, async (world) => {
    // Replica 3 is cut off as soon as a transfer has made it a candidate.
    const transfer = world.ask("enam", "POST", "/cluster/leader?timeout=2s", {
      body: '{"replica":"3"}',
    });
    for (const id of ["1", "2"]) world.links.set(`shop/3 shop/${id}`, "request");
    while ((await leadershipOf(world)).term < 2) await world.pause(3);
    for (const id of ["1", "2"]) world.cut(id, "3");
    await Promise.all([transfer, world.pause(5000)]);
    await put(world, "weur");
    const slowMs = 600;
    world.replica("2").disk.slowMs = slowMs;
    expect(await put(world, "weur")).toBeLessThanOrEqual(slowMs + writeMs("weur", "enam", "wnam"));
  }));

test("[E24] A leader check just after the leader's last message needs no second contact", async () => {
  for (const writes of [7, 8, 9, 10, 11, 12])
    await inGroup({}, async (world) => {
      // One write is already late when the leader hangs, as under load.
      world.cut("wnam", "1");
      const puts = [put(world, "wnam")];
      for (let i = 0; i < writes; i++, await world.pause(30)) puts.push(put(world, "enam", 1));
      world.strike("1", "silent");
      const { nowMs } = world.agenda;
      while ((await leadershipOf(world)).leader === null) await world.pause(10);
      expect(world.agenda.nowMs - nowMs).toBeLessThanOrEqual(
        maxDelayMs + contactTimeoutMs + tripMs("enam", "wnam") + electionMs("wnam", "weur"),
      );
      await Promise.all(puts);
    });
});

test.each([
  ["weur", "3", 50],
  ["weur", "3", 290],
  ["wnam", "2", 290],
] as const)(
  "[C8] A confirmed read in %s at replica %s waits for no heartbeat, with a write every %i ms",
  (from, id, gapMs) =>
    inGroup({}, async (world) => {
      const puts = Array.from({ length: 6000 / gapMs }, (_, i) =>
        world.pause(i * gapMs).then(() => put(world, "enam")),
      );
      const path = `/replicas/${id}/keys/a?consistency=bounded&max_staleness=100ms`;
      for (let i = 0; i < 8; i++) {
        await world.pause(heartbeatMs);
        const { ms } = await world.succeed(from, "GET", path);
        expect(ms).toBeLessThanOrEqual(tripMs(from, from) + writeMs(from, "enam", "wnam"));
      }
      await Promise.all(puts);
    }),
);

test("[C8] A follower gets the deferred entry that has overtaken the round of its read", () =>
  inGroup({}, async (world) => {
    await world.pause(2 * heartbeatMs);
    await put(world, "enam");
    const slow = { from: "enam", callers: "objects", kind: "latency", degree: 150 } as const;
    world.degrade({ ...slow, to: "weur" });
    const fault = world.degrade({ ...slow, to: "wnam" });
    world.agenda.after(105, () => world.recover(fault));
    const write = world.pause(tripMs("enam", "wnam")).then(() => put(world, "enam"));
    const { ms } = await world.succeed(
      "weur",
      "GET",
      "/replicas/3/keys/a?consistency=bounded&max_staleness=100ms",
    );
    expect(ms).toBeLessThanOrEqual(
      tripMs("enam", "wnam") + (await write) + slow.degree + commitMs("enam", "weur"),
    );
  }));

test("[W7] A far edge keeps its leader after it has cancelled a hedge", async () => {
  const { late } = await runScenario({
    seconds: 60,
    timeout: "1s",
    faults: [{ from: "*", to: "*", callers: "edges", kind: "latency", degree: 450 }],
  });
  expect(late.failures).toEqual([]);
});

test("[W7] An isolate keeps a leader that responds while a PUT times out", () =>
  inGroup({}, async (world) => {
    const fault = world.degrade({
      from: "enam",
      to: "enam",
      callers: "edges",
      kind: "loss",
      degree: 1,
    });
    const lost = world.ask("enam", "PUT", "/keys/a?timeout=200");
    await world.pause(20);
    world.recover(fault);
    await world.succeed("enam", "GET", "/keys/a");
    expect((await lost).status).toBeGreaterThanOrEqual(500);
    let questions = 0;
    world.observeCalls(
      ({ request }) => void ((request as ClientBatch | null)?.findLeader && questions++),
    );
    await put(world, "enam");
    expect(questions).toBe(0);
  }));
