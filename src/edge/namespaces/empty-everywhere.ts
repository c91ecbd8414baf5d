import type { ReplicaGroupClient } from "../group/client.ts";

/** The ids of the largest new group. */
const ids = ["1", "2", "3", "4", "5", "6", "7"];

/**
 * True if replicas 1 to 7 respond, and none knows a group. A namespace can have more replicas than the settings or
 * its record name.
 */
export async function isEmptyEverywhere(
  group: ReplicaGroupClient,
  deadline: AbortSignal,
): Promise<boolean> {
  const { remoteReplicas } = group.settings;
  const statuses = await Promise.all(
    ids
      .filter((id) => remoteReplicas?.urls.has(id) !== false)
      .map((id) => group.status(id, deadline).catch(() => null)),
  );
  return statuses.every((status) => status?.type === "uninitialised");
}
