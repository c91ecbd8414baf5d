/** Recognises the outage of a region in the status of all namespaces, so that the CLI and the dashboard report it once. */
import type { AttentionReason, NamespaceStatus } from "./store-status.ts";

/** The numbers of voters in a region: all, those that do not respond, and those that respond but lag. */
export interface RegionOutage {
  readonly region: string;
  readonly replicas: number;
  readonly silent: number;
  readonly lagging: number;
  /** True if most replicas do not respond. Otherwise the region is slow or cut off. */
  readonly isDown: boolean;
}

type Replica = NamespaceStatus["replicas"][number];

/** Fewer replicas can fail together by chance. */
const minFailed = 3;

const hasFailed = ({ reachable, lagging }: Replica): boolean => !reachable || lagging === true;

/** False also for a leader that is cut off itself, and finds all its followers degraded. */
const doMostWork = (replicas: readonly Replica[]): boolean =>
  2 * replicas.filter(hasFailed).length < replicas.length;

/**
 * Returns the regions in which most replicas do not respond, or in which more replicas lag than keep up. A sleeping
 * namespace does not notice that a replica is cut off, so only the replicas of active namespaces count as keeping up.
 */
export function findRegionOutages(statuses: readonly NamespaceStatus[]): readonly RegionOutage[] {
  const voters = statuses.flatMap(({ replicas, asleep }) =>
    replicas
      .filter(({ role }) => role === "voter")
      .map((each) => ({
        region: each.region,
        reachable: each.reachable,
        lags: each.lagging === true && doMostWork(replicas),
        keepsUp: !asleep && !hasFailed(each),
      })),
  );
  return [...new Set(voters.map(({ region }) => region))].flatMap((region) => {
    const own = voters.filter((each) => each.region === region);
    const silent = own.filter(({ reachable }) => !reachable).length;
    const lagging = own.filter(({ lags }) => lags).length;
    const isDown = silent >= minFailed && 2 * silent > own.length;
    const isCutOff = lagging >= minFailed && lagging > own.filter(({ keepsUp }) => keepsUp).length;
    return isDown || isCutOff ? [{ region, replicas: own.length, silent, lagging, isDown }] : [];
  });
}

export const describeOutage = ({
  region,
  replicas,
  silent,
  lagging,
  isDown,
}: RegionOutage): string =>
  isDown
    ? `Region ${region}: ${silent} of its ${replicas} replicas do not respond.`
    : `Region ${region}: ${lagging} of its ${replicas} replicas respond, but lag behind. The region may be slow, or cut off from the others.`;

const symptoms: ReadonlySet<AttentionReason> = new Set([
  "no_tolerance",
  "missing_copy",
  "degraded_replica",
]);

/** True if a namespace still works, and its only problem is its replicas in the regions with an outage. */
export const isExplainedBy = (
  outages: readonly RegionOutage[],
  { attention, replicas }: NamespaceStatus,
): boolean =>
  replicas.some(hasFailed) &&
  doMostWork(replicas) &&
  replicas.every(
    (each) =>
      !hasFailed(each) ||
      outages.some((o) => o.region === each.region && (o.isDown || each.reachable)),
  ) &&
  attention.every(({ reason }) => symptoms.has(reason));
