/** Decides which members may be in another region than they are reported in. */
import type { ReplicaStatus } from "../../protocol/management.ts";
import { anyRegion } from "../../protocol/settings.ts";
import type { Member } from "../../raft/types.ts";
import { allowedDelayMs, type Region, regions, roundTripMs } from "../../base/regions.ts";
import { possibleRegionsOf, regionsNear } from "../../base/first-regions.ts";
import type { Group } from "../../routing/group.ts";

/** Regions are large, so a round trip can be shorter than in the table. Below these shares of that time, a layout is impossible or doubtful. */
const minShares = { possible: 0.75, likely: 0.9 };

/** A region for each member, by its id. */
type Layout = Readonly<Record<string, string>>;

/** A measured round trip between two members, with its time in a layout. */
interface Trip {
  readonly ends: readonly string[];
  readonly ms: number;
  readonly expectedMs: number;
}

/** True if neither the creation nor the round trips in the statuses confirm the member's region. */
export const isRegionUncertain = (
  group: Group,
  member: Member,
  statuses: readonly ReplicaStatus[],
): boolean => isGuess(group, member) && measureRegion(group, member, statuses) !== member.region;

/**
 * Returns the only region in which `REGIONS=auto` can have placed a member, given the round trips; otherwise null.
 * A slow object looks like a distant one, but no distant object looks near. So only short trips exclude a layout.
 */
export function measureRegion(
  group: Group,
  { id }: Member,
  statuses: readonly ReplicaStatus[],
): string | null {
  const members = statuses.find((status) => status.members.some((each) => each.id === id))?.members;
  if (members === undefined || !isPlacedAutomatically(group, members)) return null;
  const allows = (layout: Layout, share: number): boolean =>
    tripsIn(layout, statuses).every(({ ms, expectedMs }) => ms >= share * expectedMs);
  const possible = layoutsOf(group, members).filter((layout) => allows(layout, minShares.possible));
  const isExplained = possible
    .filter((layout) => allows(layout, minShares.likely))
    .flatMap((layout) => tripsIn(layout, statuses))
    .some(
      ({ ends, ms, expectedMs }) =>
        ends.includes(id) && ms <= expectedMs + allowedDelayMs(expectedMs),
    );
  const [region = null, ...others] = new Set(possible.map((layout) => layout[id]));
  return isExplained && others.length === 0 ? region : null;
}

/** False if another value of REGIONS may have placed the entry replicas. The registry says so, as does a guess where `auto` has no choice. */
const isPlacedAutomatically = (group: Group, members: readonly Member[]): boolean =>
  group.settings.isPlacementAutomatic &&
  group.settings.gatewaySecrets === null &&
  !group.haveRegionsChanged &&
  !members.some((each) => each.isRegionUncertain && possibleRegionsOf(placeOf(each)).length === 1);

const tripsIn = (layout: Layout, statuses: readonly ReplicaStatus[]): readonly Trip[] =>
  statuses.flatMap(({ id, roundTripsMs = {} }) =>
    Object.entries(roundTripsMs).flatMap(([peer, ms]) => {
      const [from = anyRegion, to = anyRegion] = [layout[id], layout[peer]];
      if (from === anyRegion || to === anyRegion) return [];
      return { ends: [id, peer], ms, expectedMs: from === to ? 0 : roundTripMs(from, to) };
    }),
  );

/** Lists all combinations of regions. A guessed member that is no entry replica can be anywhere, and is left out. */
const layoutsOf = (group: Group, members: readonly Member[]): readonly Layout[] =>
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

const isEntry = (group: Group, member: Member): boolean =>
  placeOf(member) < group.initialMembers.length;

/** True if the creation has not confirmed a member's region. A separate Worker follows its own settings. */
function isGuess(group: Group, member: Member): boolean {
  const { settings } = group;
  const { id, region } = member;
  if (settings.gatewaySecrets === null || region === anyRegion)
    return member.isRegionUncertain === true || isUnmarkedGuess(group, member);
  return !settings.members.some((each) => each.id === id && each.region === region);
}

/** Releases before 0.7 did not mark their guesses. A guess shows if no client would have chosen these regions together. */
function isUnmarkedGuess(group: Group, { id }: Member): boolean {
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
