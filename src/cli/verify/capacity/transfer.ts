import { moveLeader } from "../../../admin/members.ts";
import type { Connection } from "../../../client/connection.ts";
import { QuorumKVError } from "../../../client/error.ts";
import { pause } from "../../../client/time.ts";
import { publicReasonOf } from "../reason.ts";
import { countErrors, findLimit, limits } from "./limit.ts";
import { readStatus } from "./status.ts";
import type { Phase, Sample, Traffic } from "./traffic.ts";

/** The duration of the load around the transfer. */
export const transferSeconds = 10;

/** The load before the transfer, in which the namespace recovers from the last step. */
const leadInMs = 3000;

/** The longest time without a successful get, or without a successful put, that passes. */
const maxGapMs = 2000;

export type Transfer = { readonly result: "undecided"; readonly reason: string } | MeasuredTransfer;

/** A completed transfer, and the requests that ended after its start. */
export interface MeasuredTransfer {
  readonly result: "passed" | "failed";
  readonly rate: number;
  readonly from: string;
  readonly to: string;
  readonly requests: number;
  readonly errors: Readonly<Record<string, number>>;
  readonly gapMs: Readonly<Record<Sample["kind"], number>>;
}

interface LeaderChange {
  readonly from: string;
  readonly to: string;
  readonly startMs: number;
  readonly endMs: number;
}

export const undecided = (reason: string): Transfer => ({ result: "undecided", reason });

/** Transfers the leadership to a follower while the namespace serves `rate` requests a second. */
export async function measureTransfer(
  connection: Connection,
  traffic: Traffic,
  rate: number,
  signal: AbortSignal,
): Promise<Transfer> {
  const load = traffic.run(rate, transferSeconds);
  const change = pause(leadInMs, signal).then(() => changeLeader(connection));
  // If one fails, the other must still end before the namespace is deleted.
  await Promise.allSettled([load, change]);
  const [phase, changed] = [await load, await change];
  return typeof changed === "string" ? undecided(changed) : judge(rate, phase, changed);
}

/** Makes `target`, or else any follower, the leader. Returns the reason if the store has not confirmed that. */
export async function changeLeader(
  connection: Connection,
  target?: string,
): Promise<LeaderChange | string> {
  const { leader: from = null, term = null, replicas = [] } = (await readStatus(connection)) ?? {};
  if (from === null || term === null) return "the store reported no leader";
  const to = target ?? replicas.find(({ role }) => role === "follower")?.id;
  if (to === undefined) return "the namespace has no follower that could lead";
  const startMs = performance.now();
  try {
    const after = await moveLeader(connection, { replica: to });
    if (after.leader !== to || after.term <= term) return "the leader has not changed";
    return { from, to, startMs, endMs: performance.now() };
  } catch (error) {
    if (error instanceof QuorumKVError)
      return `the transfer was not confirmed: ${publicReasonOf(error)}`;
    throw error;
  }
}

function judge(rate: number, phase: Phase, { from, to, startMs, endMs }: LeaderChange): Transfer {
  const samples = phase.samples.filter((sample) => sample.endMs >= startMs);
  const failed = samples.filter(({ error }) => error !== null);
  const limit = findLimit({ ...phase, samples }, failed);
  if (limit !== null && limit !== "store") return undecided(limits[limit]);
  const gapMs = { get: longestGap(phase, "get", startMs), put: longestGap(phase, "put", startMs) };
  const hasPassed = limit === null && Math.max(gapMs.get, gapMs.put) <= maxGapMs;
  if (hasPassed && endMs > phase.endMs) return undecided("the load ended before the transfer did");
  const result = hasPassed ? "passed" : "failed";
  return { result, rate, from, to, requests: samples.length, errors: countErrors(samples), gapMs };
}

/** Returns the longest time without a successful request, from `startMs` to the end of the load. */
function longestGap({ samples, endMs }: Phase, kind: Sample["kind"], startMs: number): number {
  const successes = samples
    .filter((sample) => sample.kind === kind && sample.error === null && sample.endMs >= startMs)
    .map((sample) => sample.endMs);
  const times = [startMs, ...successes].sort((a, b) => a - b);
  if (endMs > times.at(-1)!) times.push(endMs);
  return Math.round(times.slice(1).reduce((max, ms, i) => Math.max(max, ms - times[i]!), 0));
}
