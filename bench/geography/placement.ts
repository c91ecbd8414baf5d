import type { Region } from "../../src/base/regions.ts";

/** Regions of the replicas in wrangler.toml. */
export const defaultRegions: readonly Region[] = ["wnam", "enam", "weur"];

/** The same regions with the leader's first. */
export const leading = (leader: Region, among: readonly Region[]): Region[] => [
  leader,
  ...among.filter((region) => region !== leader),
];
