/** Finds the replicas that have reported damaged storage. */
import type { ClusterWarning } from "../../protocol/cluster-status.ts";
import type { StatusResult } from "../../protocol/management.ts";
import { damagedReason, verifyingReason } from "../../protocol/salvage.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { MemberWithStatus } from "../../base/statuses.ts";
import { Problem } from "../../base/problem.ts";
import { fetchGroupMembers } from "./deleted-group.ts";
import type { DescribedMember } from "./describe-members.ts";
import type { Group } from "../../routing/group.ts";

/**
 * The time limit for status requests, in ms. Longer than `statusTimeoutMs`, since a replica that
 * does not respond to a rebuild loses its data.
 */
const patientStatusMs = 2000;

/**
 * Fetches the status of all members, and lets each one with an expired finding end its check (docs/internals/replica-rules.md, J3).
 *
 * @throws Problem if a check continues after the deadline, or if the group is missing.
 */
export async function fetchVerifiedMembers(
  group: Group,
  deadline: Deadline,
  mayBeDeleted = false,
): Promise<readonly MemberWithStatus[]> {
  const half = deadline.within(deadline.leftMs / 2);
  const timeoutMs = Math.min(patientStatusMs, half.leftMs);
  const hasFailedWith = (reason: string, { member, status }: MemberWithStatus): boolean =>
    status === null && group.contactWith(member.id).error?.message.includes(reason) === true;
  const fetchAll = (): Promise<readonly MemberWithStatus[]> =>
    fetchGroupMembers(group, timeoutMs, mayBeDeleted);
  let members = await fetchAll();
  while (members.some((each) => hasFailedWith(verifyingReason, each))) {
    if (half.isOver)
      throw new Problem("not_ready", "a replica is verifying its storage; send the request again");
    members = await fetchAll();
  }
  // The call in which a replica finds its damage returns no status.
  return members.some((each) => hasFailedWith(damagedReason, each)) ? fetchAll() : members;
}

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
