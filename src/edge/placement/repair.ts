/** Chooses the replacement that separates replicas whose regions overlap. */
import type { Region } from "../../base/regions.ts";
import {
  type Clients,
  meanMs,
  type PlacedMember,
  type PlacementStep,
  regionsOf,
  withBestLeader,
} from "./choose.ts";
import { canShareRegion, findOverlaps } from "./overlap.ts";

/**
 * Returns the fastest replacement of a replica with an overlap, even if requests get slower or the replica is new; null
 * without an overlap. The step's `endMs` and `endRegions` are those after this step.
 *
 * @param leader the id of the leader.
 * @param counted if it is empty, the clients are assumed to be in the leader's region.
 * @param allowed the regions that can get a new replica.
 */
export function chooseRepair(
  members: readonly PlacedMember[],
  leader: string,
  counted: Clients,
  allowed: readonly Region[],
): PlacementStep | null {
  const present = regionsOf(members, leader);
  const clients: Clients =
    counted.size > 0 ? counted : new Map([[present[0]!, { writes: 1, reads: 1, nearReads: 0 }]]);
  const candidates = findOverlaps(members).flatMap(({ member: { id } }) => {
    const staying = members.filter((member) => member.id !== id).map(({ region }) => region);
    return allowed.map((region) => ({
      id,
      region,
      // Seven replicas can leave no region free.
      neighbours: staying.filter((other) => canShareRegion(other, region)).length,
      after: withBestLeader([region, ...staying], clients),
    }));
  });
  const [best] = candidates.toSorted(
    (a, b) => a.neighbours - b.neighbours || a.after.ms - b.after.ms,
  );
  if (best === undefined) return null;
  const { placement, ms } = best.after;
  return {
    type: "replace",
    id: best.id,
    region: best.region,
    leaderRegion: placement[0]!,
    isRepair: true,
    nowMs: meanMs(present, clients),
    thenMs: ms,
    endMs: ms,
    endRegions: placement,
  };
}
