/** Simulator: a thousand quiescent groups. */
import { expect, test } from "vitest";
import type { ClientBatchResult } from "../../src/protocol/client.ts";
import { put } from "../support/replica/driver-harness.ts";
import { awaitQuiescence, describeActivity } from "./quiescence.ts";
import { type RunPlan, runPlanOf } from "./run.ts";
import { Trace } from "./trace.ts";
import { noFaults } from "./fault-profile.ts";
import { Simulation } from "./simulation.ts";

const groups = 1000;
const tenMinutesMs = 10 * 60_000;

/** A group of three that is quiescent after a write. */
async function quiescentGroup(seed: number): Promise<Simulation> {
  const plan: RunPlan = { ...runPlanOf(seed), replicas: 3, faults: noFaults };
  const simulation = new Simulation(plan, new Trace(), { quiesceAfterMs: 100 });
  const founder = simulation.host("1");
  for (const { life } of simulation.hosts.values()) life.checkLeader(() => {});
  founder.life.driver.campaign();
  await simulation.runUntil("a leader", () => simulation.leader !== null, 1000);
  expect(await ask(simulation)).toBe("put");
  await awaitQuiescence(simulation, [...simulation.hosts.values()]);
  return simulation;
}

/** Puts a key at the leader. Returns the type of the result. */
async function ask(simulation: Simulation): Promise<string> {
  let answer: ClientBatchResult | null = null;
  const before = simulation.scheduler.nowMs;
  const batch = { version: 2, requests: [put(`r${before}`)] } as const;
  simulation.host(simulation.leader!.id).life.answer(batch, (given) => (answer = given));
  await simulation.runUntil("a response", () => answer !== null, 100);
  return (answer as unknown as ClientBatchResult).results[0]!.type;
}

test(`${groups} quiescent groups have no alarm, message or write for ten minutes, and each serves a request afterwards`, async () => {
  const worlds: Simulation[] = [];
  for (let seed = 1; seed <= groups; seed++) worlds.push(await quiescentGroup(seed));
  for (const simulation of worlds) {
    const hosts = [...simulation.hosts.values()];
    const before = describeActivity(simulation, hosts);
    // Cancelled events are still in the scheduler; they do nothing.
    await simulation.runFor(5000);
    const { eventCount } = simulation.scheduler;
    await simulation.runFor(tenMinutesMs);
    expect(describeActivity(simulation, hosts)).toBe(before);
    expect(simulation.scheduler.eventCount).toBe(eventCount);
    expect(await ask(simulation)).toBe("put");
  }
});
