import { initialConfiguration } from "../../../src/raft/membership.ts";
import type { Configuration } from "../../../src/raft/types.ts";

/** The regions of replicas 1, 2, 3 … */
export const memberRegions = ["enam", "wnam", "weur", "apac-ne", "eeur", "sam", "oc"] as const;

/** The region of a founding member. One whose id is no number has a region of the same name. */
export const regionOf = (id: string): string => memberRegions[Number(id) - 1] ?? id;

/** The first configuration of a group. Each member is in a region of its own. */
export const foundedBy = (ids: readonly string[]): Configuration =>
  initialConfiguration(ids.map((id) => ({ id, region: regionOf(id) })));
