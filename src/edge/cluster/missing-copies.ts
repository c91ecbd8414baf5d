import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import type { ReplicaStatus } from "../../protocol/management.ts";
import type { MemberWithStatus } from "../../base/statuses.ts";
import { damageIn, warnAboutDamage } from "./damaged-replicas.ts";

/** The copies of the data that an outage has left missing, or left behind. */
export interface UnfinishedCopies {
  /** Members that are not known to have all committed writes. */
  readonly missing: readonly string[];
  /** Removed replicas that may still have data, and serve reads at the consistency level `any`. */
  readonly removed: readonly string[];
}

/**
 * A member's copy is missing if it does not respond, has not joined, or the group has fallen asleep without it. In an
 * active group, followers are always a little behind, so that alone does not count.
 */
export function findUnfinishedCopies(
  members: readonly MemberWithStatus[],
  isAsleep: boolean,
): UnfinishedCopies {
  const statuses = members.flatMap(({ status }) => (status?.type === "status" ? [status] : []));
  const absent = new Set(statuses.flatMap((status) => status.absent ?? []));
  const committed = Math.max(...statuses.map(({ commitIndex }) => commitIndex));
  const isBehind = ({ id, lastLogIndex }: ReplicaStatus): boolean =>
    (isAsleep || absent.has(id)) && lastLogIndex < committed;
  const ids = new Set(members.map(({ member }) => member.id));
  return {
    missing: members
      .filter(({ status }) => status?.type !== "status" || isBehind(status))
      .map(({ member }) => member.id),
    removed: [...absent].filter((id) => !ids.has(id)),
  };
}

/** @param members shows which members are damaged, and which do not respond. A silent member is most likely intact. */
export function warnAboutCopies(
  { missing, removed }: UnfinishedCopies,
  members: readonly MemberWithStatus[] = [],
): ClusterWarning[] {
  const silent = new Set(
    members.filter(({ status }) => status === null).map(({ member }) => member.id),
  );
  const warn = (code: ClusterWarning["code"], id: string, text: string): ClusterWarning => ({
    code,
    replicas: [id],
    detail: `replica ${id} ${text} within 15 minutes after the other replicas can reach it`,
  });
  return [
    ...missing.map((id) => {
      const damage = damageIn(members.find(({ member }) => member.id === id)?.status ?? null);
      if (damage !== undefined) return warnAboutDamage(id, damage);
      return warn(
        "missing_copy",
        id,
        silent.has(id)
          ? "does not respond; it catches up"
          : "has no current copy of the data; it gets one",
      );
    }),
    ...removed.map((id) =>
      warn("removal_pending", id, "was removed and may still have its copy; it deletes the data"),
    ),
  ];
}
