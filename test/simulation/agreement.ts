import { describeRaft } from "../../src/raft/describe.ts";
import { Violation } from "../invariants/check.ts";
import type { Host } from "./host.ts";
import type { Simulation } from "./simulation.ts";

/** Longer than many elections take. */
const convergenceMs = 8000;

/** With the smallest chunks, a replica can need several snapshots of 5 s each. A transfer that never ends must still fail. */
const maxTransferMs = 60_000;

/** True if these replicas have one leader, and the same log and state without pending entries. */
export function agree(hosts: readonly Host[]): boolean {
  const states = hosts.map(({ life: { raft, driver } }) => {
    const { term, leader, log, appliedIndex } = raft;
    const { hash } = driver.machine.state;
    return [term, leader, log.last.index, log.commitIndex, appliedIndex, hash].join(" ");
  });
  const leaders = hosts.filter(({ life }) => life.raft.role === "leader");
  const { log, appliedIndex } = hosts[0]!.life.raft;
  const isDone = log.commitIndex === log.last.index && appliedIndex === log.commitIndex;
  return leaders.length === 1 && new Set(states).size === 1 && isDone;
}

/** The time for the agreement begins again with each chunk of a snapshot that a replica stores. */
export async function agreeAll(simulation: Simulation, hosts: readonly Host[]): Promise<void> {
  const { coverage, scheduler } = simulation;
  const endMs = scheduler.nowMs + maxTransferMs;
  try {
    while (!agree(hosts)) {
      const chunks = coverage.count("chunk stored");
      const hasNewChunk = (): boolean =>
        scheduler.nowMs < endMs && coverage.count("chunk stored") > chunks;
      const isOver = (): boolean => agree(hosts) || hasNewChunk();
      await simulation.runUntil("all replicas agree", isOver, convergenceMs);
    }
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    throw new Violation(error.invariant, `${error.message}\n${describeAll(hosts)}`);
  }
}

export const describeAll = (hosts: readonly Host[]): string =>
  hosts.map(({ life }) => describeRaft(life.raft)).join("\n");
