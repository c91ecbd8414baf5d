import { type Region, regions, roundTripMs } from "../../src/base/regions.ts";
import { canShareRegion } from "../../src/edge/placement/overlap.ts";
import { majority } from "../../src/raft/quorum.ts";
import { table } from "../markdown.ts";
import { measureClients } from "./clients.ts";
import { defaultRegions, leading } from "./placement.ts";

/** Alternative placements, leader first. */
const others: readonly (readonly Region[])[] = [
  ["weur", "eeur", "enam"],
  ["enam", "enam", "weur"],
  ["apac-ne", "apac-se", "wnam"],
  ["enam", "weur", "apac-ne"],
  ["enam", "wnam", "weur", "eeur", "apac-ne"],
];

/** Measures the latency for several placements of the replicas. */
export async function measurePlaces(): Promise<string> {
  const rows: string[][] = [];
  for (const replicas of [leading("enam", defaultRegions), ...others]) {
    const clients = [...new Set(replicas)];
    const taken = await measureClients(replicas, clients);
    const putAt = (from: Region): number => taken.get(from)!.put.p50Ms;
    const [leader] = clients;
    rows.push([
      replicas.join(", "),
      String(putAt(leader!)),
      String(taken.get(leader!)!.linearizable.p50Ms),
      String(Math.max(...clients.map(putAt))),
      weakSpots(replicas),
    ]);
  }
  const head = [
    "replicas, leader first",
    "put near the leader",
    "read there",
    "put near the farthest replica",
    "survives the loss of",
  ];
  return `**By placement of the replicas.**\n\n${table(head, rows)}`;
}

/** Lists the assumed round trips, with columns of equal width. */
export function describeDistances(): string {
  const line = (cells: readonly (string | number)[]): string =>
    cells.map((cell, i) => (i === 0 ? String(cell).padEnd(8) : String(cell).padStart(8))).join("");
  const rows = regions.map((from, i) =>
    line([from, ...regions.slice(0, i + 1).map((to) => roundTripMs(from, to))]),
  );
  return `**Assumed round trips** in ms.

\`\`\`text
${[line(["", ...regions]), ...rows].join("\n")}
\`\`\`
`;
}

/** Names the regions whose loss the group survives, one at a time. */
function weakSpots(replicas: readonly Region[]): string {
  const survives = (lost: Region): boolean =>
    replicas.filter((region) => !canShareRegion(region, lost)).length >= majority(replicas.length);
  const safe = [...new Set(replicas)].filter(survives);
  return safe.length === new Set(replicas).size ? "any region" : `${safe.join(" or ")} only`;
}
