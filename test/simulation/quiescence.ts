import { votersOf } from "../../src/raft/membership.ts";
import { maxSkewMs } from "../../src/replica/time/clock.ts";
import { check } from "../invariants/check.ts";
import { agreeAll } from "./agreement.ts";
import type { SimulatedClient } from "./client.ts";
import type { Host } from "./host.ts";
import type { Simulation } from "./simulation.ts";

const quietMs = 10 * 60_000;
/** The round trips of an election and a read without faults. */
const promptMs = 250;
/** A snapshot of a whole run in the smallest chunks: some thousand round trips. */
const snapshotMs = 20_000;
/** The delay until a response is noticed, and the rest of a wait. */
const marginMs = 30;

/**
 * Checks quiescence: the group becomes quiescent, and for ten minutes there is no message, alarm or
 * write. Then a fault may hit it. The next request must succeed, delayed by no more than an
 * election, and the group must become quiescent again.
 */
export async function checkQuiescence(
  simulation: Simulation,
  healthy: readonly Host[],
  client: SimulatedClient,
): Promise<void> {
  await awaitQuiescence(simulation, healthy);
  // A last message may have arrived without its response.
  await simulation.runFor(marginMs);
  const before = describeActivity(simulation, healthy);
  // An alarm may fire although it was deleted.
  for (const host of healthy) host.ringTooEarly();
  await simulation.runFor(quietMs / 2);
  for (const host of healthy) host.ringTooEarly();
  await simulation.runFor(quietMs / 2);
  const after = describeActivity(simulation, healthy);
  check(before === after, "quiescence", () => `before: ${before}; after: ${after}`);
  simulation.coverage.record("ten quiescent minutes without activity");
  await checkWakeUp(simulation, healthy, client);
  await checkReadsAsleep(simulation, healthy, client);
}

/** An attempt that the edge has given up may still wait for the time of a lost replica (X6), and is proposed then. */
export async function awaitAbandonedAttempts(
  simulation: Simulation,
  healthy: readonly Host[],
): Promise<void> {
  const voters = votersOf(simulation.configuration).length;
  if (healthy.length < voters && doClocksDiffer(healthy))
    await simulation.runFor(simulation.timing.callMs);
}

export async function awaitQuiescence(
  simulation: Simulation,
  hosts: readonly Host[],
): Promise<void> {
  const { quiesceAfterMs, peerTimeoutMs, electionMaxMs } = simulation.timing.core;
  // Calls over a cut link take their time to fail, and block further calls meanwhile.
  const callsMs = simulation.timing.callMs + 3 * (quiesceAfterMs + peerTimeoutMs + electionMaxMs);
  // A replica that is alone sets an alarm to write its buffer.
  const calmMs = callsMs + 5000;
  // A replica may first need a snapshot, in the smallest chunks.
  const withinMs = calmMs + (simulation.chunkBytes < 1000 ? snapshotMs : 0);
  await simulation.runUntil("all replicas are quiescent", () => hosts.every(isAsleep), withinMs);
  await agreeAll(simulation, hosts);
}

/** Quiescent without a message in flight, or alone and so without a timer. */
const isAsleep = ({ current, hasUrgentAlarm }: Host): boolean =>
  current?.isBooted() === true && !current.hasTimer && !hasUrgentAlarm && !current.awaitsResponses;

function doClocksDiffer(hosts: readonly Host[]): boolean {
  const skews = hosts.map(({ skewMs }) => skewMs);
  return Math.max(...skews) - Math.min(...skews) > maxSkewMs;
}

const alarmsOf = (hosts: readonly Host[]): number =>
  hosts.reduce((sum, { alarmsSet }) => sum + alarmsSet, 0);

/** The total messages, writes and alarms, and the replicas that are awake. */
export function describeActivity(simulation: Simulation, hosts: readonly Host[]): string {
  const alarms = alarmsOf(hosts);
  const awake = hosts.filter((host) => !isAsleep(host)).map(({ id }) => id);
  return `${simulation.messagesOf(hosts)} messages, ${simulation.written(hosts)} writes, ${alarms} alarms, ${awake.join()} awake`;
}

/**
 * Reads of a quiescent group must neither wake it nor set alarms, also if replicas were evicted and if
 * the edge knows no leader. The next write must succeed.
 */
async function checkReadsAsleep(
  simulation: Simulation,
  healthy: readonly Host[],
  client: SimulatedClient,
): Promise<void> {
  const { initialMembers, configuration, timing, coverage } = simulation;
  const random = simulation.random("reads asleep");
  // The campaign of a replica that has just restarted may still wake the others.
  await simulation.runFor(marginMs);
  await awaitQuiescence(simulation, healthy);
  client.forgetLeader();
  const readLast = (): Promise<unknown> =>
    client.sendExpectingSuccess({ type: "get", key: "last", metadataOnly: false });
  await simulation.finish("a read has ended", readLast(), 2 * promptMs);
  const mayWake = await leaveOneBehind(simulation, healthy, client);
  const evicted = healthy.filter(() => random.between(0, 3) > 0);
  for (const host of evicted) host.evict();
  const knowsLeader = random.between(0, 3) === 0;
  // A last message may have arrived without its response.
  await simulation.runFor(marginMs);
  const before = describeActivity(simulation, healthy);
  const read = async (): Promise<void> => {
    // Any replica may be the first to respond.
    for (let n = 0; n < 5; n++) {
      if (!knowsLeader) client.forgetLeader();
      await readLast();
    }
    // Longer than any election timeout.
    await new Promise<void>((resolve) => simulation.scheduler.after(quietMs, resolve));
    await readLast();
  };
  await simulation.finish("reads of a quiescent group have ended", read(), quietMs + 6 * promptMs);
  // An edge may ask only replicas that were replaced since, or one that was removed without its knowledge.
  const voters = votersOf(configuration).map(({ id }) => id);
  const isKnown =
    voters.every((id) => initialMembers.includes(id)) &&
    simulation.ids.every((id) => voters.includes(id));
  if (isKnown && !mayWake) {
    const after = describeActivity(simulation, healthy);
    check(before === after, "quiescence", () => `before reads: ${before}; after: ${after}`);
    if (evicted.length > 0) coverage.record("sleeping group read after eviction");
  }
  // Several replicas may campaign.
  const electionsMs = 10 * timing.core.electionMaxMs;
  const alarmsBefore = alarmsOf(healthy);
  const write = client.put("last");
  await simulation.finish("a write after the reads has ended", write, electionsMs + promptMs);
  await simulation.runFor(marginMs);
  if (alarmsOf(healthy) === alarmsBefore && healthy.length > 1) {
    coverage.record("write without an alarm");
    // The next read finds it whichever replica responds, and a replica that was evicted needs no leader.
    for (const host of healthy) host.evict();
    await simulation.finish("a read after the write has ended", readLast(), electionsMs + promptMs);
  }
  for (const { life } of healthy) life.checkLeader(() => {});
  await awaitQuiescence(simulation, healthy);
}

/**
 * In some groups, a follower misses the last write, or loses its effects in a crash, and the others
 * become quiescent without it. Returns whether a read may have to wake the group.
 */
async function leaveOneBehind(
  simulation: Simulation,
  healthy: readonly Host[],
  client: SimulatedClient,
): Promise<boolean> {
  const { links, ids, leader, configuration } = simulation;
  const random = simulation.random("left behind");
  const followers = healthy.filter(({ id }) => id !== leader!.id);
  const isPossible = healthy.length === votersOf(configuration).length && followers.length > 1;
  if (!isPossible || random.between(0, 1) === 0) return false;
  const late = followers[random.between(0, followers.length - 1)]!;
  const cutOff = (): void => {
    for (const id of ids) {
      links.cut(id, late.id);
      links.cut(late.id, id);
    }
  };
  const hasCrashed = random.between(0, 1) === 0;
  if (!hasCrashed) cutOff();
  await simulation.finish("a write has ended", client.put("last"), 2 * quietMs);
  if (hasCrashed) {
    await simulation.runFor(marginMs);
    late.crash({ survivors: Infinity, zombieMs: 0 });
    // Otherwise it would soon campaign.
    late.deleteAlarm();
    cutOff();
  }
  simulation.trace.note(() => `${late.id} is left behind`);
  const others = healthy.filter((host) => host !== late);
  await awaitQuiescence(simulation, others);
  // An edge that searched for the leader of the write has woken it.
  const isAwake = !isAsleep(late);
  links.reconnectAll();
  return hasCrashed || isAwake;
}

async function checkWakeUp(
  simulation: Simulation,
  healthy: readonly Host[],
  client: SimulatedClient,
): Promise<void> {
  const { timing, leader, trace } = simulation;
  const voters = votersOf(simulation.configuration).length;
  const { electionMinMs, electionMaxMs } = timing.core;
  const random = simulation.random("morning");
  const first = simulation.host(leader!.id);
  const others = healthy.filter((host) => host !== first);
  const isQuorum = others.length > voters / 2;
  const what = (
    ["nothing", "restart", "restart of all", "restart of another", "death", "death", "cut"] as const
  )[random.between(0, 6)]!;
  trace.note(() => `fault while quiescent: ${what}`);
  // Replicas with similar timers may split the vote repeatedly.
  const electionsMs = 10 * electionMaxMs;
  // A restarted leader continues its term, or campaigns at once.
  let lateMs = electionMinMs > promptMs ? 0 : electionsMs;
  if (what === "restart") first.crash({ survivors: 0, zombieMs: 0 });
  if (what === "restart of all") {
    for (const host of healthy) host.crash({ survivors: 0, zombieMs: 0 });
    // A replica that was once a candidate against the leader also campaigns.
    lateMs = electionsMs;
  }
  if (what === "restart of another") {
    others[0]?.crash({ survivors: 0, zombieMs: 0 });
    // It may campaign as well, and then replaces the leader.
    lateMs = electionsMs;
  }
  // If the other clocks contradict each other, the new leader waits for the time of the old one (X6).
  const clocksMs = doClocksDiffer(others) ? timing.callMs : 0;
  // The edge first waits in vain for the old leader.
  const replacedMs = Math.max(2 * electionMaxMs, 500) + electionsMs + clocksMs;
  // An edge that knows only the founders cannot find the group if all of them are lost.
  const isFindable = others.some(({ id }) => simulation.initialMembers.includes(id));
  if (what === "death" && isQuorum && isFindable) {
    simulation.coverage.record("wake-up without the old leader");
    first.pause(quietMs);
    lateMs = replacedMs;
  }
  if (what === "cut" && isQuorum && healthy.length === voters) {
    simulation.coverage.record("wake-up with the old leader cut off");
    for (const { id } of others) {
      simulation.links.cut(first.id, id);
      simulation.links.cut(id, first.id);
    }
    lateMs = replacedMs;
  }
  await simulation.finish(
    "a request to the quiescent group has ended",
    client.verify(),
    lateMs + promptMs,
  );
  first.resume();
  if (healthy.length === voters) simulation.links.reconnectAll();
  // The last read was perhaps no activity.
  await simulation.finish("a write to the group has ended", client.put("last"), lateMs + promptMs);
  // A replica that loses its memory just before it becomes quiescent does not know which alarm it
  // has set.
  await simulation.runFor(Math.max(0, timing.core.quiesceAfterMs - marginMs));
  for (const host of others) if (!isAsleep(host)) host.evict();
  await awaitQuiescence(simulation, healthy);
}
