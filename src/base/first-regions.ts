import type { Region } from "./regions.ts";

/** The regions of replicas 1, 2 and 3. Replica 1 is the first leader. */
type FirstRegions = readonly [Region, Region, Region];

const america: FirstRegions = ["enam", "wnam", "weur"];
const europe: FirstRegions = ["eeur", "wnam", "weur"];
const asia: FirstRegions = ["apac-ne", "wnam", "apac-se"];

/**
 * Where a new namespace begins, by the region of its first client: choosePlacement would hardly change it.
 *
 * A replica is created where its first caller expects it, which can be a read from another region than the
 * first write. So no region is in two columns: then the replicas are in three regions, whoever calls them.
 * For the same reason, no hint is used that can lead to another one's region, such as `apac`: see overlap.ts.
 */
const firstRegions: Readonly<Record<Region, FirstRegions>> = {
  wnam: america,
  enam: america,
  sam: america,
  weur: europe,
  eeur: europe,
  afr: europe,
  me: europe,
  "apac-se": asia,
  apac: asia,
  "apac-ne": asia,
  oc: ["oc", "wnam", "apac-se"],
};

/** Returns the regions of replicas 1, 2, 3 …, in turn. */
export const regionsNear = (client: Region): readonly Region[] => firstRegions[client];

/** Returns all regions in which a client can create the replica at this place, which is 0 for replica 1. */
export const possibleRegionsOf = (place: number): readonly Region[] => [
  ...new Set(Object.values(firstRegions).map((regions) => regions[place % regions.length]!)),
];

/**
 * The separate regions in which Cloudflare creates Durable Objects. The other location hints lead to one of these:
 * see overlap.ts.
 */
export const homeRegions: readonly Region[] = [
  "wnam",
  "enam",
  "weur",
  "eeur",
  "apac-se",
  "apac-ne",
  "oc",
];
