/** The calls to which a replica responds with its status. The isolate learns the leader and the members from each. */
import type { ReplicaDescription } from "../../protocol/client.ts";
import type { LeaderCheck, StatusResult } from "../../protocol/management.ts";
import { replicaPaths } from "../../protocol/replica-call.ts";
import type { Deadline } from "../../base/deadline.ts";
import { sendClientBatch } from "./client-batch.ts";
import type { ReplicaGroupClient } from "./client.ts";
import { announceNews } from "./news.ts";
import { type Call, interpret, send } from "./transport.ts";

export async function callForStatus(group: ReplicaGroupClient, call: Call): Promise<StatusResult> {
  const status = await send<StatusResult>(group, { ...call, isPrompt: true });
  interpret(group, call.id, () => group.known.noteStatus(status));
  announceNews(group);
  return status;
}

export type StatusCall = (
  group: ReplicaGroupClient,
  id: string,
  deadline: Deadline,
) => Promise<StatusResult>;

export const fetchStatus: StatusCall = (group, id, deadline) =>
  callForStatus(group, { id, path: replicaPaths.status, deadline });

/** Returns the status, and makes the replica check its deadlines, since its alarm may be late. */
export function checkLeader(
  group: ReplicaGroupClient,
  id: string,
  deadline: Deadline,
  body?: LeaderCheck,
): Promise<StatusResult> {
  group.known.load.noteOwnCall();
  return callForStatus(group, { id, path: replicaPaths.checkLeader, deadline, body });
}

/** Returns the status without waking the replica. */
export const peekStatus: StatusCall = async (group, id, deadline) =>
  (await describeReplica(group, id, deadline)).status;

/** Returns the status with metrics. Unlike `fetchStatus`, this does not wake the replica. */
export async function describeReplica(
  group: ReplicaGroupClient,
  id: string,
  deadline: Deadline,
  more: { readonly withTop?: true } = {},
): Promise<ReplicaDescription> {
  const options = { describe: true, ...more };
  const { description } = await sendClientBatch(group, id, [], deadline, options);
  return interpret(group, id, () => {
    if (description === undefined) throw new Error(`replica ${id} returned no description`);
    group.known.noteStatus(description.status);
    return description;
  });
}
