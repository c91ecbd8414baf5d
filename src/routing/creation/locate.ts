import { jurisdictionOf, systemNamespace } from "../../protocol/limits.ts";
import { hasPlacedId, maxFirstMembers } from "../../protocol/member-ids.ts";
import { anyRegion } from "../../protocol/settings.ts";
import type { Member } from "../../raft/types.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { fetchStatus } from "../calls/status.ts";
import { allowedDelayMs, type Region, roundTripMs, tolerance } from "../../base/regions.ts";
import { possibleRegionsOf } from "../../base/first-regions.ts";

/** A replica is elsewhere only if each of so many calls shows it: the first one may have to start its object. */
const calls = 3;

/** The longest time for all calls, in ms. */
const maxLocatingMs = 1500;

/**
 * Returns the founding members of a new group near its first client, with the regions in which their objects are.
 * Cloudflare creates an object near the region that its first call names. That call can be a read from another
 * continent, and no object knows its place, so only the time of calls shows it. A slow object looks like a distant one, so a region
 * that only these times suggest is marked as uncertain, and so is one that could not be timed.
 *
 * @param deadline that of the whole creation.
 */
export async function locateInitialMembers(
  group: ReplicaGroupClient,
  initialMembers: readonly Member[],
  deadline: Deadline,
): Promise<readonly Member[]> {
  const { clientRegion, settings, namespace } = group;
  if (!settings.isPlacementAutomatic || jurisdictionOf(namespace) !== null) return initialMembers;
  const unmeasured = unlocated(group, initialMembers);
  // The calls would only wait for their timeout.
  if (clientRegion === null || initialMembers.some(({ id }) => group.health.isUnreachable(id)))
    return unmeasured;
  const locating = deadline.within(Math.min(maxLocatingMs, deadline.leftMs / 3));
  let shortestMs = initialMembers.map(() => Infinity);
  for (let call = 1; ; call++) {
    const timesMs = await Promise.all(
      initialMembers.map(({ id }) => timeCall(group, id, locating)),
    );
    if (timesMs.includes(Infinity)) return unmeasured;
    shortestMs = timesMs.map((ms, i) => Math.min(ms, shortestMs[i]!));
    const located = fitRegions(initialMembers, clientRegion, shortestMs);
    if (call === calls || located.every((member, i) => member === initialMembers[i]))
      return located;
  }
}

/** Marks the first members that a call from another continent may have placed. */
export function unlocated(
  { settings, namespace }: ReplicaGroupClient,
  members: readonly Member[],
): readonly Member[] {
  if (!settings.isPlacementAutomatic || jurisdictionOf(namespace) !== null) return members;
  return members.map((each, i) => (possibleRegionsOf(i).length > 1 ? asUncertain(each) : each));
}

/**
 * Marks the first members whose objects an earlier call may have placed elsewhere: entry replicas if REGIONS has changed, and
 * further ones if a lost group of this name may have used their ids. The registry must have responded before.
 */
export function markUncertainRegions(
  group: ReplicaGroupClient,
  members: readonly Member[],
): readonly Member[] {
  if (hasPlacedId(members)) return members;
  const { changedEntries } = group.ofNamespace(systemNamespace).known;
  // A lower id is from an earlier attempt of this creation.
  const wasUsed = (members[0]!.lastUsedId ?? 0) >= maxFirstMembers;
  return members.map((member, i) => {
    const isUncertain = i < group.members.length ? changedEntries.includes(member.id) : wasUsed;
    return isUncertain && member.region !== anyRegion ? asUncertain(member) : member;
  });
}

const asUncertain = (member: Member): Member => ({ ...member, isRegionUncertain: true });

/** Returns the time of a call that does nothing, in ms; infinite if it fails. */
async function timeCall(
  group: ReplicaGroupClient,
  id: string,
  deadline: Deadline,
): Promise<number> {
  // The wait for a connection would look like distance.
  while (group.request.connections.turnsAhead > 0 && !deadline.isOver) await deadline.pause(10);
  const beganMs = Date.now();
  return fetchStatus(group, id, deadline).then(
    () => Date.now() - beganMs,
    () => Infinity,
  );
}

/** Gives each replica that is clearly too far away the region that explains its time best. */
function fitRegions(
  initialMembers: readonly Member[],
  from: Region,
  timesMs: readonly number[],
): Member[] {
  // A replica that can only be in one region shows the delay that all calls have.
  const fixed = initialMembers.findIndex((_, i) => possibleRegionsOf(i).length === 1);
  const commonMs =
    fixed === -1
      ? 0
      : Math.max(0, timesMs[fixed]! - roundTripMs(from, initialMembers[fixed]!.region));
  // That replica may be slow itself, so only a short delay that all replicas show confirms their regions.
  const delaysMs = initialMembers.map(({ region }, i) => timesMs[i]! - roundTripMs(from, region));
  const certainMs = Math.max(0, Math.min(commonMs, tolerance.ms, ...delaysMs));
  return initialMembers.map((member, i) => {
    const allowedMs = allowedDelayMs(roundTripMs(from, member.region));
    const nearestTo = (ms: number): string =>
      possibleRegionsOf(i).reduce((a, b) =>
        Math.abs(ms - roundTripMs(from, b)) < Math.abs(ms - roundTripMs(from, a)) ? b : a,
      );
    const regionWith = (delayMs: number): string =>
      delaysMs[i]! - delayMs <= allowedMs ? member.region : nearestTo(timesMs[i]! - delayMs);
    if (regionWith(certainMs) === member.region) return member;
    return asUncertain({ id: member.id, region: regionWith(commonMs) });
  });
}
