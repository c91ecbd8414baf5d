import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import type { ReplicaStatus } from "../../protocol/management.ts";
import { adviseOnHistory } from "../../base/result.ts";

/** The share of STORAGE_BYTES above which a replica is nearly full, as in docs/monitoring/alerts.yml. */
const fullShare = 0.8;

const shareOf = ({ storageBytes = 0, maxStorageBytes = Infinity }: ReplicaStatus): number =>
  storageBytes / maxStorageBytes;

/** Warns about the fullest replica if it is nearly full. */
export function warnAboutStorage(
  namespace: string,
  statuses: readonly ReplicaStatus[],
): ClusterWarning[] {
  const [fullest] = statuses.toSorted((a, b) => shareOf(b) - shareOf(a));
  if (fullest === undefined || shareOf(fullest) <= fullShare) return [];
  const { id, historyBytes } = fullest;
  const use = `a replica uses ${Math.floor(100 * shareOf(fullest))} % of STORAGE_BYTES`;
  const advice = historyBytes === undefined ? "" : `; ${adviseOnHistory(namespace, historyBytes)}`;
  return [{ code: "nearly_full", replicas: [id], detail: use + advice }];
}
