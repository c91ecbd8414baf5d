/** Simulator: a thousand quiescent groups. */
import { expect, test } from "vitest";
import type { ClientBatchResult } from "../../src/protocol/client.ts";
import { put } from "../support/replica/driver-harness.ts";
import { awaitQuiescence, describeActivity } from "./quiescence.ts";
import { type RunPlan, runPlanOf } from "./run.ts";
import { Trace } from "./trace.ts";
import { noFaults } from "./fault-profile.ts";
import { World } from "./world.ts";

const groups = 1000;
const tenMinutesMs = 10 * 60_000;

/** A group of three that is quiescent after a write. */
async function quiescentGroup(seed: number): Promise<World> {
  const plan: RunPlan = { ...runPlanOf(seed), replicas: 3, faults: noFaults };
  const world = new World(plan, new Trace(), { quiesceAfterMs: 100 });
  const founder = world.host("1");
  for (const { life } of world.hosts.values()) life.checkLeader(() => {});
  founder.life.driver.campaign();
  await world.runUntil("a leader", () => world.leader !== null, 1000);
  expect(await ask(world)).toBe("put");
  await awaitQuiescence(world, [...world.hosts.values()]);
  return world;
}

/** Puts a key at the leader. Returns the type of the result. */
async function ask(world: World): Promise<string> {
  let answer: ClientBatchResult | null = null;
  const before = world.scheduler.nowMs;
  const batch = { version: 2, requests: [put(`r${before}`)] } as const;
  world.host(world.leader!.id).life.answer(batch, (given) => (answer = given));
  await world.runUntil("a response", () => answer !== null, 100);
  return (answer as unknown as ClientBatchResult).results[0]!.type;
}

test(`${groups} quiescent groups have no alarm, message or write for ten minutes, and each serves a request afterwards`, async () => {
  const worlds: World[] = [];
  for (let seed = 1; seed <= groups; seed++) worlds.push(await quiescentGroup(seed));
  for (const world of worlds) {
    const hosts = [...world.hosts.values()];
    const before = describeActivity(world, hosts);
    // Cancelled events are still in the scheduler; they do nothing.
    await world.runFor(5000);
    const { eventCount } = world.scheduler;
    await world.runFor(tenMinutesMs);
    expect(describeActivity(world, hosts)).toBe(before);
    expect(world.scheduler.eventCount).toBe(eventCount);
    expect(await ask(world)).toBe("put");
  }
});
