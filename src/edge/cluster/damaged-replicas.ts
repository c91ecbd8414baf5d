/** Finds the replicas that have reported damaged storage. */
import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import type { StatusResult } from "../../protocol/management.ts";
import type { DescribedMember } from "./describe-members.ts";

/** Returns the cause of a replica's damage; undefined if the replica reports none. */
export const damageIn = (status: StatusResult | null): string | undefined =>
  status?.type === "left" ? status.damage : undefined;

export const warnAboutDamage = (id: string, cause: string): ClusterWarning => ({
  code: "damaged_replica",
  replicas: [id],
  detail: `replica ${id} is damaged, and serves nothing: ${cause}`,
});

/** Returns the causes by id: of the damaged members, and of the damaged peers that any member remembers. */
export const findRecentDamage = (
  replicas: readonly (Omit<DescribedMember, "status"> & { readonly damage?: string | undefined })[],
): ReadonlyMap<string, string> =>
  new Map([
    ...replicas
      .flatMap(({ metrics }) => metrics?.damagedPeers ?? [])
      .map(({ id, cause }) => [id, cause] as const),
    ...replicas.flatMap(({ member, damage }) =>
      damage === undefined ? [] : [[member.id, damage] as const],
    ),
  ]);
