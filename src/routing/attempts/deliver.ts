/** Sends requests to one replica in one call, with the protocol that is fastest for their kind. */
import { type ClientCommand, isClientCommand } from "../../kv/command.ts";
import {
  type ClientBatchResult,
  type ClientRequest,
  hasConsistencyLevel,
} from "../../protocol/client.ts";
import { isBoundedRead, isConfirmable } from "../../protocol/request-types.ts";
import type { Deadline } from "../../base/deadline.ts";
import { type Attempt, attemptAt, isFinalResult } from "../attempt.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { type BatchOptions, sendClientBatch } from "../calls/client-batch.ts";
import { unlessReplaced } from "./late-calls.ts";
import type { ReplicaTarget } from "./route.ts";
import { ConfirmedRead } from "./confirmed-read.ts";
import { findEarlyFollower, sendWithEarlyResult } from "./early-result.ts";
import { warmUpVoters } from "../calls/warm-up.ts";
import { failedAttempt } from "../calls/failed-call.ts";

export interface DeliveryOptions {
  readonly deadline: Deadline;
  /** True if no earlier attempt can still take effect. That also holds for some retries. */
  readonly isFirstAttempt: boolean;
  /** True for writes whose replica is only guessed to lead. */
  readonly isGuess?: boolean;
  /** True if other replicas are asked as well, so that the results arrive earlier. */
  readonly asksOthers: boolean;
}

export const sendAlone = async (
  group: ReplicaGroupClient,
  target: ReplicaTarget,
  request: ClientRequest,
  options: DeliveryOptions,
): Promise<Attempt> => (await sendAttempts(group, target, [request], options))[0]!;

/** Makes one call to a replica. Returns the attempt of each request. */
export async function sendAttempts(
  group: ReplicaGroupClient,
  target: ReplicaTarget,
  requests: readonly ClientRequest[],
  options: DeliveryOptions,
): Promise<Attempt[]> {
  try {
    const batch = await sendTo(group, target, requests, options);
    return requests.map((_, i) => attemptAt(batch, i));
  } catch (error) {
    const failed = failedAttempt(error, requests.length > 1 ? "batch" : "alone");
    return requests.map(() => failed);
  }
}

function sendTo(
  group: ReplicaGroupClient,
  target: ReplicaTarget,
  requests: readonly ClientRequest[],
  options: DeliveryOptions,
): Promise<ClientBatchResult> {
  const [{ replica: id }, { deadline, isFirstAttempt }] = [target, options];
  const send = (flags: BatchOptions): Promise<ClientBatchResult> =>
    sendClientBatch(group, id, requests, deadline, flags);
  switch (target.kind) {
    case "takeover":
      return send({ takeOverFrom: target.from, findLeader: true });
    case "hedge":
      return send({ isFirstAttempt, via: target.via });
    case "named":
    case "empty":
      return target.isMissing === null && requests.every(isConfirmable)
        ? new ConfirmedRead(group, requests, deadline).onlyAt(id)
        : send({ isFirstAttempt, isMissing: target.isMissing !== null });
    default:
      return deliver(group, id, requests, options);
  }
}

export function deliver(
  group: ReplicaGroupClient,
  id: string,
  requests: readonly ClientRequest[],
  options: DeliveryOptions,
): Promise<ClientBatchResult> {
  const { deadline, isFirstAttempt, asksOthers } = options;
  if (requests.every(isBoundedRead))
    return new ConfirmedRead(group, requests, deadline).nearestFirst(id);
  if (requests.every(isConfirmable))
    return new ConfirmedRead(group, requests, deadline).at(id, { canConfirm: asksOthers });
  if (requests.some(isClientCommand)) return deliverWrites(group, id, requests, options);
  // The leader confirms this read with its followers, which should start beside it.
  if (group.known.leader.id === id && !requests.some(hasConsistencyLevel))
    warmUpVoters(group, [id]);
  return sendClientBatch(group, id, requests, deadline, { isFirstAttempt });
}

/** Sends a batch with at least one write to the leader. */
function deliverWrites(
  group: ReplicaGroupClient,
  leader: string,
  requests: readonly ClientRequest[],
  { deadline, isFirstAttempt, asksOthers, isGuess = false }: DeliveryOptions,
): Promise<ClientBatchResult> {
  const { known } = group;
  const mayLead = isGuess || known.leader.id === leader;
  const writes: readonly ClientCommand[] | null =
    asksOthers && mayLead && requests.every(isClientCommand) ? requests : null;
  const follower = writes && findEarlyFollower(group, leader, writes);
  const flags = { isFirstAttempt, findLeader: isGuess };
  const call =
    writes === null || follower === null
      ? sendClientBatch(group, leader, requests, deadline, flags)
      : sendWithEarlyResult(group, writes, { leader, follower, deadline, ...flags });
  // Without a group, a call would create the objects of the other voters.
  if (known.leader.presence === "group" || isGuess)
    warmUpVoters(group, [leader, follower ?? leader]);
  // A refused write has not reached the followers, which may still be evicted.
  call.then(
    ({ results }) => results.some(isFinalResult) && known.health.noteWrite(),
    () => {},
  );
  return unlessReplaced(group, leader, call, { isGuess, deadline });
}
