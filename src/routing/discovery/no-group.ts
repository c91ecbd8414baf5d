import type { StatusResult } from "../../protocol/management.ts";
import { maxFirstMembers } from "../../protocol/member-ids.ts";
import type { Member } from "../../raft/types.ts";
import type { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { fetchStatus } from "../calls/status.ts";
import { membersIn } from "./members.ts";
import { askSignposts } from "./signposts.ts";
import { Survey } from "./survey.ts";

/**
 * Finds out whether a namespace has lost its whole group. It has if replicas 1 to 7, the first members and a main signpost
 * respond, and neither they nor the replicas that they name know a group. A group of an earlier release has no signposts.
 *
 * @param recorded the members in the bootstrap record; empty if the namespace has none.
 * @returns the highest id that may have an object now; null if the namespace may have a group.
 */
export async function confirmNoGroup(
  group: ReplicaGroupClient,
  recorded: readonly Member[],
  deadline: Deadline,
): Promise<number | null> {
  const survey = new Survey(group);
  const calls = new Map<string, Promise<void>>();
  const follow = (id: string, status: StatusResult | null): void => {
    survey.add(id, status);
    for (const member of membersIn(status)) ask(member.id);
  };
  const ask = (id: string): void => {
    if (calls.has(id) || group.settings.remoteReplicas?.urls.has(id) === false) return;
    const call = fetchStatus(group, id, deadline).catch(() => null);
    calls.set(
      id,
      call.then((status) => follow(id, status)),
    );
  };
  const isEmpty = async (): Promise<boolean> => {
    // The loop also waits for the calls that are added meanwhile.
    for (const call of calls.values()) await call;
    return survey.verdict(Array.from(calls.keys(), (id) => ({ id }))) === "allEmpty";
  };
  for (const { id } of [...group.members, ...recorded]) ask(id);
  if (!(await askSignposts(group, "all", deadline, follow))) return null;
  // One call after the other, so that none places the object of a group's next member.
  for (let id = 1; id <= maxFirstMembers && (await isEmpty()); id++) ask(String(id));
  return (await isEmpty()) ? Math.max(...Array.from(calls.keys(), Number)) : null;
}
