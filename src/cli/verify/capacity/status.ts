import { readCluster } from "../../../admin/members.ts";
import type { Connection } from "../../../client/connection.ts";
import { isRetryable } from "../../../client/error.ts";
import type { ClusterStatus } from "../../../protocol/cluster-status.ts";

/** Returns null if the store does not report its status, as can happen under overload. */
export async function readStatus(connection: Connection): Promise<ClusterStatus | null> {
  try {
    return await readCluster(connection);
  } catch (error) {
    if (isRetryable(error)) return null;
    throw error;
  }
}

/** Both fields are null if no replica reports its load. */
export interface NamespaceLoad {
  /** The calls a second at the busiest replica. */
  readonly calls: number | null;
  readonly batchers: number | null;
}

export function loadOf(status: ClusterStatus | null): NamespaceLoad {
  const loads = status?.replicas.flatMap(({ load }) => load ?? []) ?? [];
  if (loads.length === 0) return { calls: null, batchers: null };
  return {
    calls: Math.round(Math.max(...loads.map(({ callsPerSecond }) => callsPerSecond))),
    batchers: new Set(loads.flatMap(({ batchers }) => batchers)).size,
  };
}
