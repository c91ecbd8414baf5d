/**
 * Asks the voters in order of their distance, so that no request waits for one replica alone. The next voter is asked as
 * soon as one has no result or is delayed, and the first result counts. The isolate remembers a delayed voter that another one
 * has overtaken, and asks it last.
 */
import type { ReplicaGroupClient } from "./client.ts";
import { wasJustEmpty } from "../known/seen-empty.ts";
import { type Region, sortByLatency } from "../../base/regions.ts";
import { reaches } from "./lateness.ts";
import { findFastestFollower } from "../known/fastest-follower.ts";

interface HedgeOptions {
  /** The region from which distances are measured; null if it is unknown. */
  readonly from: Region | null;
  /** A replica that is asked at the same time as the nearest one. */
  readonly also?: string | null;
}

/** The voters by distance, but those that have just failed or shed a call last. */
export function nearestVoters(
  { voters, known, health }: ReplicaGroupClient,
  from: Region | null,
): string[] {
  return health.healthyFirst(sortByLatency(voters, from, known.leader.server));
}

/** The nearest replica that has just responded without a group; null without one. */
export const nearestEmpty = (group: ReplicaGroupClient): string | null =>
  group.known.leader.presence === "unknown"
    ? (nearestVoters(group, group.clientRegion).find((id) => wasJustEmpty(group.known, id)) ?? null)
    : null;

export const wereAllJustEmpty = ({ members, known }: ReplicaGroupClient): boolean =>
  members.every(({ id }) => wasJustEmpty(known, id));

/** Waits for a call that other replicas have overtaken, until it is delayed. Returns false then, and at once if its replica is avoided. */
export async function waitUnlessDelayed(
  group: ReplicaGroupClient,
  id: string,
  call: Promise<unknown>,
  startMs?: number,
): Promise<boolean> {
  if (group.health.isAvoided(id)) return false;
  const isDelayed = await reaches("delayed", group, id, call, startMs);
  if (isDelayed) group.health.noteOvertaken(id);
  return !isDelayed;
}

/**
 * Returns the first result that is not null, or null if no voter has one.
 *
 * @param ask gets a voter, and a function that returns the voters which were asked before it and are still delayed. Its error
 * is passed on, unless a call in flight still has a result.
 */
export function askNearest<T>(
  group: ReplicaGroupClient,
  { from, also = null }: HedgeOptions,
  ask: (id: string, overtaken: () => readonly string[]) => Promise<T | null>,
): Promise<T | null> {
  const { promise, resolve, reject } = Promise.withResolvers<T | null>();
  const asked = new Set<string>();
  const delayed = new Set<string>();
  const errors: unknown[] = [];
  let hasResult = false;
  const call = async (id: string): Promise<void> => {
    const earlier = [...delayed];
    const overtaken = (): string[] => earlier.filter((each) => delayed.has(each));
    const result = await ask(id, overtaken).finally(() => delayed.delete(id));
    if (result === null || hasResult) return;
    hasResult = true;
    for (const each of overtaken()) group.health.noteOvertaken(each);
    resolve(result);
  };
  // The voters are sorted again each time, since a removed replica names others.
  const askFrom = async (
    id = nearestVoters(group, from).find((each) => !asked.has(each)),
  ): Promise<void> => {
    if (id === undefined || hasResult || errors.length > 0) return;
    asked.add(id);
    const calling = call(id).catch((error: unknown) => errors.push(error));
    const isDelayed = await reaches("delayed", group, id, calling);
    if (isDelayed && group.known.load.mayHedge) delayed.add(id);
    else await calling;
    await Promise.all([calling, askFrom()]);
  };
  const first = askFrom();
  void Promise.all([first, also === null || asked.has(also) ? null : askFrom(also)]).then(() =>
    errors.length > 0 ? reject(errors[0]) : resolve(null),
  );
  return promise;
}

/** The follower that can return the result of a write first; null without one. */
export function earlyFollowerOf(group: ReplicaGroupClient, leader: string): string | null {
  const { known, settings, clientRegion, health } = group;
  const usable = group.voters.filter(
    ({ id }) => id === leader || !(health.isUnreachable(id) || health.isLeftOut(id)),
  );
  const voters = usable.length === group.voters.length - 1 ? usable : group.voters;
  // With automatic placement, the leader's region is unknown until a replica has responded, so distances cannot decide.
  // A follower in the client's region is then the best choice: with a leader in enam, it saves a client in weur 70 ms.
  // If the leader is expected in that region too, as with five replicas, both would fail together.
  const isUnplaced = settings.isPlacementAutomatic && known.voters.length === 0;
  const local = voters.filter(({ region }) => region === clientRegion).map(({ id }) => id);
  return isUnplaced && local.length > 0 && !local.includes(leader)
    ? local[0]!
    : findFastestFollower(voters, leader, clientRegion);
}
