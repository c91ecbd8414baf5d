/**
 * Chooses the ids of new members, so that no earlier call has placed their objects (docs/internals/edge-rules.md, B7).
 *
 * The first call to an object fixes its region, and edges call the _entry replicas_, 1 to `REPLICAS`, even for a missing
 * namespace. So a first member that needs another region gets a _placed id_, which implies its region, and an added member
 * gets an id that is neither.
 */
import type { Member } from "../raft/types.ts";
import { jurisdictionOf } from "./limits.ts";
import { anyRegion, locationHints, type Settings } from "./settings.ts";

export const maxFirstMembers = 7;

/** The placed ids of a region count down from a multiple of this number, so that the ids above the highest one are free. */
const spacing = 100;

/** The order is part of the stored data: a new region must come last. */
const placedRegions: readonly string[] = [anyRegion, ...locationHints];

/**
 * False in a jurisdiction, where each id has a fixed location hint, and among separate Workers, where the operator assigns the
 * ids to Workers.
 */
export const choosesIds = (namespace: string, { gatewaySecrets }: Settings): boolean =>
  gatewaySecrets === null && jurisdictionOf(namespace) === null;

/** The placed id of a first member, given the members before it. */
export const placedIdFor = (region: string, earlier: readonly Member[]): string =>
  String(
    spacing * (1 + placedRegions.indexOf(region)) -
      earlier.filter(({ id }) => regionOfPlacedId(id) === region).length,
  );

/** Returns null for any other id. */
export function regionOfPlacedId(id: string): string | null {
  const block = Math.ceil(Number(id) / spacing);
  return spacing * block - Number(id) < maxFirstMembers ? (placedRegions[block - 1] ?? null) : null;
}

export const hasPlacedId = (members: readonly Member[]): boolean =>
  members.some(({ id }) => regionOfPlacedId(id) !== null);

/** The lowest `nextId` of a configuration with these members. */
export const idAbove = (members: readonly Member[]): number =>
  1 + Math.max(0, ...members.map(({ id }) => Number(id)));

/** @param lastUsedId calls may have placed the objects of all ids up to this one. */
export function firstFreeId(nextId: number, lastUsedId: number): number {
  let id = Math.max(nextId, lastUsedId + 1);
  while (regionOfPlacedId(String(id)) !== null) id++;
  return id;
}
