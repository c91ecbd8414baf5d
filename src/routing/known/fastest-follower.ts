/**
 * Estimates from the distances between regions how long a write takes on each of its two paths:
 *
 * - The leader waits for the nearest followers that complete a majority, and responds.
 * - A follower gets the entry from the leader, completes the majority itself, and responds
 *   (early-result.ts).
 *
 * A wrong estimate costs time or requests, and never affects a result.
 */
import type { Member } from "../../raft/types.ts";
import { minSavingMs, type Region, roundTripMs } from "../../base/regions.ts";

/**
 * Finds the follower that can tell a client the result of a write before the leader can. Returns null if that
 * saves too little.
 *
 * @param voters all voters, including the leader.
 * @param from the region of the client; null if it is unknown.
 */
export function findFastestFollower(
  voters: readonly Member[],
  leader: string,
  from: Region | null,
): string | null {
  const home = voters.find(({ id }) => id === leader)?.region;
  if (from === null || home === undefined) return null;
  const followers = voters.filter(({ id }) => id !== leader);
  const toLeaderMs = roundTripMs(from, home);
  // The leader itself completes the majority.
  const needed = Math.floor(voters.length / 2);
  if (needed === 0) return null;
  const times = followers.map((follower) => {
    const { id, region } = follower;
    const others = followers.filter((other) => other !== follower);
    const travelMs = (toLeaderMs + roundTripMs(home, region) + roundTripMs(region, from)) / 2;
    return { id, ms: travelMs + heardMs(home, others, needed - 1) };
  });
  const [fastest] = times.sort((a, b) => ascending(a.ms, b.ms));
  const viaLeaderMs = writeMsViaLeader(voters, leader, from);
  return fastest!.ms <= viaLeaderMs - minSavingMs ? fastest!.id : null;
}

/**
 * Estimates the time until the leader's response to a write arrives, in ms. Unknown distances count as 0.
 *
 * @param isReady selects the followers that respond at once. The others count only if a majority needs them.
 */
export function writeMsViaLeader(
  voters: readonly Member[],
  leader: string,
  from: Region | null,
  isReady: (id: string) => boolean = () => true,
): number {
  const home = voters.find(({ id }) => id === leader)?.region;
  if (home === undefined) return 0;
  const followers = voters.filter(({ id }) => id !== leader);
  const ready = followers.filter(({ id }) => isReady(id));
  const needed = Math.floor(voters.length / 2);
  const among = ready.length >= needed ? ready : followers;
  return roundTripMs(from ?? home, home) + heardMs(home, among, needed);
}

/** The time until a leader in `home` has heard from `count` of these followers. */
const heardMs = (home: string, among: readonly Member[], count: number): number =>
  count === 0
    ? 0
    : among.map(({ region }) => roundTripMs(home, region)).sort(ascending)[count - 1]!;

const ascending = (a: number, b: number): number => a - b;
