import type { Member } from "../raft/types.ts";

/** The location hints of Cloudflare, in the order of `latencyTableMs`. */
export const regions = [
  "wnam",
  "enam",
  "sam",
  "weur",
  "eeur",
  "afr",
  "me",
  "apac-se",
  "apac",
  "apac-ne",
  "oc",
] as const;

export type Region = (typeof regions)[number];

/**
 * Round-trip times between regions, in ms: the medians of June 2026 between a large city of each in
 * the network of Azure (learn.microsoft.com/azure/networking/azure-network-latency), the shorter of
 * both directions. Within a region 10 ms, as between two of its cities.
 */
const latencyTableMs: readonly (readonly number[])[] = [
  [10],
  [73, 10],
  [172, 120, 10],
  [152, 85, 187, 10],
  [164, 101, 203, 23, 10],
  [273, 220, 321, 166, 184, 10],
  [248, 183, 281, 112, 114, 107, 10],
  [172, 235, 338, 171, 183, 180, 79, 10],
  [148, 211, 314, 200, 203, 210, 107, 34, 10],
  [108, 171, 264, 232, 247, 248, 146, 72, 49, 10],
  [145, 199, 297, 265, 276, 269, 168, 96, 118, 103, 10],
];

/**
 * The region of the client; null if Cloudflare does not know its place. The first access to `cf` parses it, which
 * is slow.
 */
export function clientRegionOf({ cf }: Request): Region | null {
  const { continent, longitude, latitude } = (cf ?? {}) as Partial<Record<string, string>>;
  const east = Number(longitude ?? Number.NaN);
  const north = Number(latitude ?? Number.NaN);
  switch (continent) {
    case "NA":
      return east < -100 ? "wnam" : "enam";
    case "SA":
      return "sam";
    case "EU":
      return east >= 15 ? "eeur" : "weur";
    case "AF":
      return "afr";
    case "AS":
      // Turkey and the Levant are much nearer to eastern Europe than the Gulf, which the table has for `me`.
      if (east < 45) return "eeur";
      if (east < 60) return "me";
      if (north < 12 || east < 108) return "apac-se";
      return east >= 123 ? "apac-ne" : "apac";
    case "OC":
      return "oc";
    default:
      return null;
  }
}

/** Sorts the ids of members by their distance. Ties go to the leader, which has the newest state. */
export function sortByLatency(
  members: readonly Member[],
  from: Region | null,
  leader: string | null,
): string[] {
  const ranked = members.map(({ id, region }) => ({
    id,
    distance: from === null ? 0 : roundTripMs(from, region),
  }));
  ranked.sort(
    (a, b) =>
      a.distance - b.distance ||
      Number(b.id === leader) - Number(a.id === leader) ||
      Number(a.id) - Number(b.id),
  );
  return ranked.map(({ id }) => id);
}

/** The round-trip time between two regions, in ms; 0 if either is not in the table, like `local`. */
export function roundTripMs(from: string, to: string): number {
  const a = regions.indexOf(from as Region);
  const b = regions.indexOf(to as Region);
  // V8 looks a negative index up as a name, which is slow.
  return a < 0 || b < 0 ? 0 : latencyTableMs[Math.max(a, b)]![Math.min(a, b)]!;
}

/** Asking another replica than the leader costs two more requests, so it must save this much, in ms. */
export const minSavingMs = 20;

/** A round trip may exceed that of the table by this time, in ms, or by this share. */
export const tolerance = { ms: 50, share: 0.4 };

export const allowedDelayMs = (expectedMs: number): number =>
  Math.max(tolerance.ms, tolerance.share * expectedMs);
