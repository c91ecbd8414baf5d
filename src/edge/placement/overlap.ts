/** Finds replicas that can be in the same region although their location hints differ. */
import type { locationHints } from "../../protocol/settings.ts";
import type { Member } from "../../raft/types.ts";

/**
 * The regions in which Cloudflare can create an object, for each hint that names no single one. `apac` contains its
 * two parts. Objects for the other hints are created "in a nearby location", which is documented only for `sam`
 * (developers.cloudflare.com/durable-objects/reference/data-location, 2026), so the nearest regions are assumed.
 */
const ambiguousHints: ReadonlyMap<string, readonly (typeof locationHints)[number][]> = new Map([
  ["apac", ["apac-ne", "apac-se"]],
  ["sam", ["enam"]],
  ["afr", ["weur", "eeur"]],
  ["me", ["weur", "eeur", "apac-se"]],
]);

const regionsFor = (hint: string): readonly string[] => ambiguousHints.get(hint) ?? [hint];

/** True if objects with these location hints can be in the same region. */
export const canShareRegion = (a: string, b: string): boolean =>
  regionsFor(a).some((region) => regionsFor(b).includes(region));

/** Returns a region whose outage can leave three or more voters with these hints without a majority; null if there is none. */
export function findWeakRegion(hints: readonly string[]): string | null {
  const isWeak = (region: string): boolean =>
    2 * hints.filter((hint) => canShareRegion(hint, region)).length >= hints.length;
  return hints.length < 3 ? null : (hints.flatMap(regionsFor).find(isWeak) ?? null);
}

export interface Overlap {
  /** A replica with an ambiguous hint. Replacing it removes the overlap. */
  readonly member: Member;
  /** The replicas with other hints that can be in its region. */
  readonly others: readonly Member[];
}

/** Replicas with the same hint are no overlap: they share a region visibly, and usually on purpose. */
export const findOverlaps = (voters: readonly Member[]): readonly Overlap[] =>
  voters
    .filter(({ region }) => ambiguousHints.has(region))
    .map((member) => ({
      member,
      others: voters.filter(
        ({ region }) => region !== member.region && canShareRegion(region, member.region),
      ),
    }))
    .filter(({ others }) => others.length > 0);
