import type { ReplicaMetrics } from "../../protocol/metrics.ts";
import type { Deadline } from "../../base/deadline.ts";
import { type MemberWithStatus, type Needed, statusTimeoutMs } from "../../base/statuses.ts";
import type { Group } from "../../routing/group.ts";
import type { StatusResult } from "../../protocol/management.ts";

/** A member with its metrics; null if it did not respond in time. */
export interface DescribedMember extends MemberWithStatus {
  readonly metrics: ReplicaMetrics | null;
}

/** Fetches the status and the metrics of all members, without waking them. */
export async function describeMembers(
  group: Group,
  deadline: Deadline,
  needed?: Needed,
): Promise<readonly DescribedMember[]> {
  const metrics = new Map<string, ReplicaMetrics>();
  const ask = async (id: string, call: Deadline): Promise<StatusResult> => {
    const described = await group.status(id, call.within(deadline.leftMs));
    metrics.set(id, described.metrics);
    return described.status;
  };
  const members = await group.members(statusTimeoutMs, { ask, needed });
  return members.map(({ member, status }) => ({
    member,
    status,
    metrics: metrics.get(member.id) ?? null,
  }));
}
