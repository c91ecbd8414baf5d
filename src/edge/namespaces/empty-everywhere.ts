import type { ReplicaGroupClient } from "../group/client.ts";

const maxFirstMembers = 7;

/**
 * True if all replicas with which the group can have begun respond, and none knows a group. A namespace can have more
 * replicas than the settings name.
 *
 * @param size the number of its first members; null if it has no record that says so.
 */
export async function isEmptyEverywhere(
  group: ReplicaGroupClient,
  size: number | null,
  deadline: AbortSignal,
): Promise<boolean> {
  const { remoteReplicas } = group.settings;
  const ids = Array.from({ length: size ?? maxFirstMembers }, (_, i) => String(i + 1));
  const statuses = await Promise.all(
    ids
      .filter((id) => remoteReplicas?.urls.has(id) !== false)
      .map((id) => group.status(id, deadline).catch(() => null)),
  );
  return statuses.every((status) => status?.type === "uninitialised");
}
