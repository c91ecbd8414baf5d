import type { ReplicaMetrics } from "../../protocol/metrics.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../../routing/calls/client.ts";
import { describeReplica } from "../../routing/calls/status.ts";
import { fetchMemberStatuses } from "../../routing/discovery/members.ts";
import { type MemberWithStatus, type Needed, statusTimeoutMs } from "../../base/statuses.ts";

/** A member with its metrics; null if it did not respond in time. */
export interface DescribedMember extends MemberWithStatus {
  readonly metrics: ReplicaMetrics | null;
}

/** Fetches the status and the metrics of all members, without waking them. */
export async function describeMembers(
  group: ReplicaGroupClient,
  deadline: Deadline,
  needed?: Needed,
): Promise<readonly DescribedMember[]> {
  const metrics = new Map<string, ReplicaMetrics>();
  const members = await fetchMemberStatuses(
    group,
    statusTimeoutMs,
    async (_, id, call) => {
      const described = await describeReplica(group, id, call.within(deadline.leftMs));
      metrics.set(id, described.metrics);
      return described.status;
    },
    needed,
  );
  return members.map(({ member, status }) => ({
    member,
    status,
    metrics: metrics.get(member.id) ?? null,
  }));
}
