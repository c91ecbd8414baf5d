/** The partitions that a local cluster injects, and the dashboard shows. */

/** Stands for all replicas that no group names. Namespaces can have different members, and add more. */
export const otherReplicas = "*";

/** Returns the group of a replica; undefined if it is isolated. */
export const sideOf = (
  groups: readonly (readonly string[])[],
  id: string,
): readonly string[] | undefined =>
  groups.find((group) => group.includes(id)) ??
  groups.find((group) => group.includes(otherReplicas));
