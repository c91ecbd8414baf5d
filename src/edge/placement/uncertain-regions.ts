/** Decides which members may be in another region than they are reported in. */
import type { ReplicaStatus } from "../../protocol/management.ts";
import { anyRegion } from "../../protocol/settings.ts";
import type { Member } from "../../raft/types.ts";
import type { ReplicaGroupClient } from "../group/calls/client.ts";
import { type Region, regions, roundTripMs } from "../group/regions.ts";
import { possibleRegionsOf, regionsNear } from "./first-regions.ts";
import { allowedDelayMs } from "./locate.ts";

/** Regions are large, so a round trip may take only this share of the time in the table. */
const minTripShare = 0.75;

/** A region for each member, by its id. */
type Layout = Readonly<Record<string, string>>;

/** True if neither the creation nor the round trips in the statuses confirm the member's region. */
export const isRegionUncertain = (
  group: ReplicaGroupClient,
  member: Member,
  statuses: readonly ReplicaStatus[],
): boolean => isGuess(group, member) && measureRegion(group, member, statuses) !== member.region;

/**
 * Returns the only region in which `REGIONS=auto` can have placed a member, given the round trips; otherwise null.
 * A slow object looks like a distant one, but no distant object looks near. So only short trips exclude a layout.
 */
export function measureRegion(
  group: ReplicaGroupClient,
  { id }: Member,
  statuses: readonly ReplicaStatus[],
): string | null {
  if (!group.settings.isPlacementAutomatic || group.settings.gatewaySecrets !== null) return null;
  const members = statuses.find((status) => status.members.some((each) => each.id === id))?.members;
  const tripsIn = (layout: Layout): { ms: number; expectedMs: number; isOwn: boolean }[] =>
    statuses.flatMap(({ id: from, roundTripsMs = {} }) =>
      Object.entries(roundTripsMs).flatMap(([to, ms]) => {
        const expectedMs = roundTripMs(layout[from] ?? anyRegion, layout[to] ?? anyRegion);
        return expectedMs === 0 ? [] : { ms, expectedMs, isOwn: from === id || to === id };
      }),
    );
  const possible = layoutsOf(group, members ?? []).filter((layout) =>
    tripsIn(layout).every(({ ms, expectedMs }) => ms >= minTripShare * expectedMs),
  );
  // An earlier value of REGIONS can have placed the member outside of all layouts.
  const isExplained = possible
    .flatMap(tripsIn)
    .some(({ ms, expectedMs, isOwn }) => isOwn && ms - expectedMs <= allowedDelayMs(expectedMs));
  const [region = null, ...others] = new Set(possible.map((layout) => layout[id]));
  return isExplained && others.length === 0 ? region : null;
}

/** Lists all combinations of regions. A guessed member that is no entry replica can be anywhere, and is left out. */
const layoutsOf = (group: ReplicaGroupClient, members: readonly Member[]): readonly Layout[] =>
  members.reduce<readonly Layout[]>(
    (layouts, member) => {
      const guessed = isEntry(group, member) ? possibleRegionsOf(placeOf(member)) : [anyRegion];
      return (isGuess(group, member) ? guessed : [member.region]).flatMap((region) =>
        layouts.map((layout) => ({ ...layout, [member.id]: region })),
      );
    },
    [{}],
  );

const placeOf = ({ id }: Member): number => Number(id) - 1;

const isEntry = (group: ReplicaGroupClient, member: Member): boolean =>
  placeOf(member) < group.members.length;

/** True if the creation has not confirmed a member's region. A separate Worker follows its own settings. */
function isGuess(group: ReplicaGroupClient, member: Member): boolean {
  const { settings } = group;
  const { id, region } = member;
  if (settings.gatewaySecrets === null || region === anyRegion)
    return member.isRegionUncertain === true || isUnmarkedGuess(group, member);
  return !settings.members.some((each) => each.id === id && each.region === region);
}

/** Releases before 0.7 did not mark their guesses. A guess shows if no client would have chosen these regions together. */
function isUnmarkedGuess(group: ReplicaGroupClient, { id }: Member): boolean {
  const first = group.voters.filter((voter) => isEntry(group, voter));
  return (
    group.settings.isPlacementAutomatic &&
    first.some((voter) => voter.id === id && possibleRegionsOf(placeOf(voter)).length > 1) &&
    first.every((voter) => possibleRegionsOf(placeOf(voter)).includes(voter.region as Region)) &&
    !regions.some((client) =>
      first.every((voter) => regionsNear(client)[placeOf(voter) % 3] === voter.region),
    )
  );
}
