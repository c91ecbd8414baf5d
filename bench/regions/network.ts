import { type Region, roundTripMs } from "../../src/base/regions.ts";

/** The regions of replicas 1, 2 and 3, and of the members of etcd. */
export const replicaRegions = ["enam", "wnam", "weur"] as const satisfies readonly Region[];

/** The region of the first leader. */
export const leaderRegion = replicaRegions[0];

/** The state of the links between regions, which the proxies of both stores follow. */
export class Network {
  /** A region whose round trips to all other regions take longer. */
  slow: { readonly region: Region; readonly extraMs: number } | null = null;
  /** Two regions between which all messages are lost, and no connection is closed. */
  cut: readonly [Region, Region] | null = null;

  /** The time of a message in one direction, in ms; null if it never arrives. */
  travelMs(from: Region, to: Region): number | null {
    const { slow, cut } = this;
    if (from !== to && cut?.includes(from) && cut.includes(to)) return null;
    const extraMs =
      from !== to && (slow?.region === from || slow?.region === to) ? slow.extraMs : 0;
    return (roundTripMs(from, to) + extraMs) / 2;
  }
}
