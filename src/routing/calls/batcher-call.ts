/** Makes one attempt through a batcher, and records what its response tells about the load. */
import { isClientCommand } from "../../kv/command.ts";
import type { ClientRequest } from "../../protocol/client.ts";
import { fromBytes, toBytes } from "../../protocol/codec.ts";
import { callerOf } from "../../protocol/caller.ts";
import { maxColdStartMs, maxDelayMs } from "../../protocol/cold-starts.ts";
import { ExpectedError, logError } from "../../protocol/error-log.ts";
import { maxProofAgeMs, revocationMs } from "../../protocol/limits.ts";
import { batcherIdOf, batcherPath, callReplica } from "../../protocol/replica-call.ts";
import type { Deadline } from "../../base/deadline.ts";
import { type Attempt, hasResponse } from "../attempt.ts";
import type { ReplicaGroupClient } from "./client.ts";
import type { Priority } from "./connections.ts";
import type { BatcherAddress } from "../known/batcher-address.ts";
import { type BatcherRequest, type BatcherResponse, batcherVersion } from "./batcher-messages.ts";
import { failedAttempt } from "./failed-call.ts";
import { RefusedCall } from "./refused-call.ts";

/**
 * The longest time for which a batcher may send a request, in ms. The edge checks the client's token before each attempt,
 * and a revoked token must stop working in time, with a margin of 100 ms.
 */
export const maxHoldMs = revocationMs - maxProofAgeMs - 100;

/** The share of an attempt's time that a batcher may use. The rest is for its response. */
const holdShare = 0.9;

/** The time for which an isolate avoids a region after a failed call, in ms. A call that hangs costs much more than an error. */
const avoidMs = { error: 1000, timeout: 30_000 };

/** A cold start does not explain a longer call to a batcher, in ms. */
export const silentMs = maxDelayMs + maxColdStartMs;

/** A read that bypasses a silent batcher needs the connection for a group of more than three voters. */
function priorityOf(
  { known, voters }: ReplicaGroupClient,
  request: ClientRequest | null,
): Priority {
  const mayYield = voters.length > 3 && request !== null && !isClientCommand(request);
  return {
    rank: "urgent",
    isPreemptible: ({ isOrphaned, startMs }) =>
      isOrphaned === true ||
      (mayYield && known.load.mayBypassBatchers && Date.now() - startMs >= silentMs),
  };
}

/** Returns the time for which a batcher may send a request whose attempt has `attemptMs`, in ms. */
export const holdMsOf = (attemptMs: number): number =>
  Math.min(maxHoldMs, Math.floor(holdShare * attemptMs));

export async function callBatcher(
  group: ReplicaGroupClient,
  batcher: BatcherAddress,
  request: ClientRequest | null,
  deadline: Deadline,
): Promise<Attempt> {
  const { known, namespace } = group;
  const report = request && known.requests.nextReport();
  const holdMs = holdMsOf(deadline.leftMs);
  const voters = known.recentVoters;
  const caller = request && callerOf(request);
  const hasMoved = voters.some((voter) => !group.members.some(({ id }) => id === voter.id));
  const body: BatcherRequest = {
    version: batcherVersion,
    namespace,
    batcher,
    request,
    ...(caller && { caller }),
    sentMs: Date.now(),
    holdMs,
    // Under load, only a response tells a slow replica from a hanging batcher, and a lost call would block its lane.
    graceMs: known.load.mayBypassBatchers ? Math.floor(holdShare * deadline.leftMs) - holdMs : 0,
    ...(known.leader.id !== null &&
      !known.load.mayMakeExtraCalls && {
        leader: { id: known.leader.id, term: known.leader.term },
      }),
    ...(hasMoved && { voters }),
    ...(report === null ? {} : { report }),
  };
  let response: BatcherResponse | null = null;
  try {
    known.load.ownDemand.add(1);
    const [http, bytes] = await deadline.during(async (signal, abort) => {
      const head = await group.request.connections.use(
        { signal, abort },
        priorityOf(group, request),
        () => fetchFromBatcher(group, body, signal),
      );
      // The body is read also after an error status, because an unread body keeps its connection.
      const read = await head.arrayBuffer().catch((cause: unknown) => {
        logError("a request to a batcher", cause);
        // The call was sent, so this error must not count as a limit of the caller.
        throw new ExpectedError("the response of a batcher was lost", { cause });
      });
      return [head, read] as const;
    });
    // The object runs another release, which has no batchers or knows other calls. It has sent nothing.
    if (http.status === 400 || http.status === 404)
      throw new RefusedCall(`a batcher returned ${http.status}`, http.status);
    if (!http.ok) throw new Error(`a batcher returned ${http.status}`);
    response = fromBytes<BatcherResponse>(bytes);
    known.batchers.noteDuration(batcher.region, Date.now() - body.sentMs);
    if (request !== null) known.load.noteOwnCost([request], [response.attempt.result]);
    if (response.advice !== undefined) known.batchers.noteAdvice(batcher, response.advice);
    if (response.isPlacementDue === true) known.notePlacementDue();
    if (response.isOverloadLasting === true) known.throttle.noteLastingOverload();
    if (response.isCutOff === true) known.batchers.noteCutOff(batcher.region, avoidMs.timeout);
    return response.attempt;
  } catch (error) {
    const failed = failedAttempt(error, "toBatcher");
    const { type } = failed.result;
    // The result of another attempt can cancel the call at any time.
    const heldMs = holdMsOf(Date.now() - body.sentMs);
    if (type === "batcherShed") known.batchers.noteShed(batcher);
    else if (type === "declined" || (type === "batcherLost" && !deadline.isOver))
      known.batchers.avoid(batcher.region, avoidMs.error);
    // A short timeout is weak evidence that the batcher hangs, and the end of a request's time is none.
    else if (type === "batcherLost" && heldMs >= maxDelayMs)
      known.batchers.avoid(batcher.region, avoidMs.timeout * (heldMs / maxHoldMs));
    return failed;
  } finally {
    const hasArrived = response !== null && hasResponse(response.attempt);
    if (report !== null) known.requests.endCall(report, { hasArrived });
  }
}

/** A batcher is an object of this Worker, wherever the replicas are. */
function fetchFromBatcher(
  { env }: ReplicaGroupClient,
  body: BatcherRequest,
  signal: AbortSignal,
): Promise<Response> {
  const { region, index } = body.batcher;
  const address = { namespace: body.namespace, id: batcherIdOf(region, index), region };
  const call = { path: batcherPath, method: "POST", body: toBytes(body), signal } as const;
  return callReplica(env.REPLICA, { remoteReplicas: null }, address, call);
}
