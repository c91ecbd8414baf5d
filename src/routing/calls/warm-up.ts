/**
 * A _warm-up_ starts the evicted replicas of a quiescent group all at once. Otherwise a follower would start only
 * when its leader has started and calls it, and a write would wait for two cold starts in sequence. The calls are
 * empty batches, which do not wake the group, and nothing depends on their success.
 */
import type { ClientBatchResult } from "../../protocol/client.ts";
import { maxColdStartMs, maxCreationMs } from "../../protocol/cold-starts.ts";
import { systemNamespace } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "./client.ts";
import { sendClientBatch } from "./client-batch.ts";
import type { Connections } from "./connections.ts";
import { dueMs, mayBeEvicted } from "./lateness.ts";

/** The responses to empty batches, by replica. They name the leader. */
export type WarmUps = Map<string, Promise<ClientBatchResult>>;

/** The empty batches of each request that have had no response yet, by namespace and replica. */
const openQuestions = new WeakMap<Connections, WarmUps>();

/**
 * Sends an empty batch, which loads a replica into memory and does not wake its group. The response
 * names the leader, and shows whether the group is active. The steps of a request share an open call, to save connections.
 */
export async function askWhoLeads(
  group: ReplicaGroupClient,
  id: string,
  deadline: Deadline,
): Promise<ClientBatchResult> {
  const { connections } = group.request;
  const open = openQuestions.getOrInsertComputed(connections, () => new Map());
  const name = `${group.namespace}/${id}`;
  const startMs = Date.now();
  const earlier = open.get(name);
  if (earlier === undefined)
    open.set(
      name,
      sendClientBatch(group, id, [], deadline, { findLeader: true }).finally(() =>
        open.delete(name),
      ),
    );
  const batch = await (earlier === undefined ? open.get(name)! : deadline.limit(earlier));
  // A replica that has had to start was woken only just now, so the others may still be evicted.
  const isPrompt = Date.now() - startMs < dueMs(group, id, "delayed");
  if (batch.last === undefined && batch.servedBy.role !== "none" && isPrompt)
    group.health.noteActive();
  return batch;
}

/**
 * Warms up the voters that may have been evicted.
 *
 * @param called the replicas that this request calls anyway.
 * @param responses receives the response of each call, by replica.
 */
export function warmUpVoters(
  group: ReplicaGroupClient,
  called: readonly string[],
  responses?: WarmUps,
): void {
  // The objects of a new store have to be created, even if no group sleeps.
  const mayBeNew = group.namespace === systemNamespace && group.known.leader.presence === "unknown";
  for (const { id } of group.voters) {
    const isNeeded = (mayBeNew || mayBeEvicted(group, id)) && group.health.takeWarmUp(id);
    if (!isNeeded || called.includes(id) || group.health.waitingMs(id) > 0) continue;
    const response = askWhoLeads(group, id, new Deadline(maxColdStartMs + maxCreationMs));
    responses?.set(id, response);
    group.request.waitUntil(response.catch(() => null));
  }
}
