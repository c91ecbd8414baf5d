/** Finds out whether the replicas are apart. Location hints are best effort, so only the times of heartbeats show that. */
import type { Connection } from "../../client/connection.ts";
import { QuorumKVError } from "../../client/error.ts";
import { pause } from "../../client/time.ts";
import type { ClusterReplica, RoundTrip } from "../../protocol/cluster-status.ts";
import { anyRegion } from "../../protocol/settings.ts";
import { readStatus } from "./capacity/status.ts";
import { changeLeader } from "./capacity/transfer.ts";

/** A pair of replicas, with the names of the JSON report. */
export interface Distance {
  readonly replicas: readonly string[];
  readonly regions: readonly string[];
  readonly shortest_ms: number | null;
  readonly expected_ms: number | null;
  readonly result: "apart" | "together" | "same_region" | "unknown";
}

/**
 * A round trip within a region takes about 10 ms, and one between the nearest two regions 23 ms. The share of the
 * expected time allows for large regions and busy machines.
 */
const isNear = ({ shortestMs, expectedMs }: RoundTrip): boolean =>
  shortestMs <= Math.min(20, Math.max(12, (expectedMs ?? 0) / 4));

/** In this time, in ms, a new leader sends a heartbeat that waits for no flush, and the farthest follower responds. */
const idleMs = 1200;

/** Only leaders time their peers. So if `mayTransfer`, followers with an untimed peer become the leader, each at most once. */
export async function measureDistances(
  connection: Connection,
  mayTransfer: boolean,
  signal: AbortSignal,
): Promise<Distance[]> {
  // A replica forgets its times when it is evicted, so those of earlier statuses count too.
  const seen: ClusterReplica[] = [];
  const tried = new Set<string>();
  let replicas: readonly ClusterReplica[] = [];
  try {
    for (;;) {
      if (mayTransfer) await pause(idleMs, signal);
      replicas = (await readStatus(connection))?.replicas ?? replicas;
      seen.push(...replicas);
      const untimed = (one: ClusterReplica): boolean =>
        replicas.some((other) => other !== one && other.reachable && !fastest(seen, one, other));
      const next = replicas.find(
        (each) =>
          each.role === "follower" && each.roundTrips && !tried.has(each.id) && untimed(each),
      );
      if (!mayTransfer || next === undefined) break;
      tried.add(next.id);
      await changeLeader(connection, next.id);
    }
  } catch (error) {
    // The distances are no check: what is not measured by now stays unknown.
    if (!(error instanceof QuorumKVError)) throw error;
  }
  return replicas.flatMap((one, i) =>
    replicas.slice(i + 1).map((other) => judge(one, other, fastest(seen, one, other))),
  );
}

/** Returns the shortest round trip that either replica has reported to the other. */
const fastest = (
  seen: readonly ClusterReplica[],
  one: ClusterReplica,
  other: ClusterReplica,
): RoundTrip | undefined =>
  seen
    .flatMap(({ id, roundTrips = [] }) =>
      roundTrips.filter(({ to }) => [one.id, other.id].every((each) => each === id || each === to)),
    )
    .sort((a, b) => a.shortestMs - b.shortestMs)[0];

function judge(one: ClusterReplica, other: ClusterReplica, trip: RoundTrip | undefined): Distance {
  const isIntended =
    one.region === other.region &&
    one.region !== anyRegion &&
    !one.regionUncertain &&
    !other.regionUncertain;
  const near = isIntended ? "same_region" : "together";
  return {
    replicas: [one.id, other.id],
    regions: [one.region, other.region],
    shortest_ms: trip?.shortestMs ?? null,
    expected_ms: trip?.expectedMs ?? null,
    result: trip === undefined ? "unknown" : isNear(trip) ? near : "apart",
  };
}
