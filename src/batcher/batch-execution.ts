/**
 * Makes the attempts of one batch in a batcher, along the routes that the edge uses for a single request. So one search
 * and one retry serve all its requests.
 *
 * Invariants (docs/internals/raft-rules.md, "Batchers"):
 *
 * - The batch is complete before its first call. So each call and each confirmation begins after all its reads have arrived.
 * - A write keeps the request id and the floor that its edge has chosen. A batcher may be delayed for any time, and
 *   meanwhile the edge may have had the write applied elsewhere.
 * - No batch is marked as a first attempt, and none creates a namespace.
 */
import { type ClientBatchResult, type ClientRequest, isBoundedRead } from "../protocol/client.ts";
import { defaultTimeoutMs } from "../protocol/limits.ts";
import { isCallerLimit } from "../protocol/platform-errors.ts";
import { isRefusedBatch } from "../edge/compat/refusals.ts";
import { Deadline } from "../edge/deadline.ts";
import { Problem } from "../edge/problem.ts";
import {
  type Attempt,
  isAmbiguous,
  isFinalResult,
  withoutResponse,
} from "../edge/group/attempt.ts";
import { deliver, failedAttempt } from "../edge/group/calls/deliver.ts";
import type { ReplicaGroupClient } from "../edge/group/client.ts";
import { checkOtherVoters } from "../edge/group/discovery/late-writes.ts";
import { LeaderRoute } from "../edge/group/discovery/leader-route.ts";
import type { ReplicaTarget, Route } from "../edge/group/execution.ts";
import { RequestProgress } from "../edge/group/progress.ts";
import { readBoundedAtNearest } from "../edge/group/reads/nearest-read.ts";
import { writeMsViaLeader } from "../edge/group/writes/fastest-follower.ts";
import type { HeldRequest } from "./held-request.ts";
import type { Pace } from "./pace.ts";
import { kindOf } from "../edge/group/batchers/request-kind.ts";
import { changesAskedBy, changesFor, mergeChangesRequests } from "./shared-changes.ts";

/** The results after which the batcher sends a request again. The edge handles all others. */
const retriedTypes: ReadonlySet<string> = new Set(["notLeader", "dropped", "unknown", "lost"]);

/** The time that a call without a queue may take beyond its round trips, and those round trips if no region is known, in ms. */
const maxServiceMs = 50;
const unknownDistanceMs = 200;

/** The edge creates a namespace itself, with the permissions of its client. */
const withoutCreation = {
  createInAdvance: () => Promise.resolve(false),
  createAfter: () => Promise.resolve(false),
  isUnregistered: () => Promise.reject(new Problem("unavailable", "the edge asks the registry")),
} as const;

/** Sends a batch until each of its requests has ended. */
export async function sendBatch(
  group: ReplicaGroupClient,
  batch: readonly HeldRequest[],
  pace: Pace,
): Promise<void> {
  const { request } = batch[0]!;
  const execution = new BatchExecution(group, batch, pace);
  let rest = withoutResponse("declined");
  try {
    if (isBoundedRead(request))
      await readBoundedAtNearest(group, execution, request.accepts, group.clientRegion);
    const options = { creation: withoutCreation, isConfirmable: !("requestId" in request) };
    // A search would keep later `near` reads waiting, which the nearest replica can serve.
    const isNear = isBoundedRead(request) && kindOf(request, request.accepts) === "near";
    if (!execution.isComplete && !isNear) await new LeaderRoute(group, execution, options).send();
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    if (error.code === "overloaded") rest = withoutResponse("overloaded");
    else if (!execution.progress.hasTime()) rest = withoutResponse("notSent");
  } finally {
    for (const held of batch) held.end(rest);
  }
}

class BatchExecution {
  /** Has the time of the batch. Each request tracks its own outcome. */
  readonly progress: RequestProgress;
  readonly #group: ReplicaGroupClient;
  readonly #batch: readonly HeldRequest[];
  readonly #pace: Pace;

  constructor(group: ReplicaGroupClient, batch: readonly HeldRequest[], pace: Pace) {
    this.#group = group;
    this.#batch = batch;
    this.#pace = pace;
    this.progress = new RequestProgress(group, null, new Deadline(defaultTimeoutMs));
  }

  get isComplete(): boolean {
    return this.#open.length === 0;
  }

  get #open(): HeldRequest[] {
    return this.#batch.filter(({ hasEnded }) => !hasEnded);
  }

  /** Like `Execution.run`. The attempt is that of a request that is still open, if there is one. */
  async run(route: Route): Promise<Attempt | null> {
    let last: Attempt | null = null;
    // A call can outlast its requests. The route must still learn of its loss, or the next batch would call the same replica.
    while (!this.isComplete || last?.result.type === "lost") {
      const target: ReplicaTarget | null = await route(last);
      if (last !== null && last.result.type !== "dropped") this.#pace.noteFailover();
      if (target === null || this.isComplete || !this.progress.hasTime()) break;
      // A replica drops the requests whose results would make its response too large.
      for (let before = Infinity; this.#open.length < before && this.progress.hasTime();) {
        before = this.#open.length;
        last = await this.#attempt(target);
        if (last.result.type !== "dropped" || this.isComplete) break;
      }
    }
    return last;
  }

  async #attempt(target: ReplicaTarget): Promise<Attempt> {
    const open = this.#open;
    const wereAmbiguous = open.map(({ mayBeApplied }) => mayBeApplied);
    for (const held of open) held.mayBeApplied = true;
    const attempts = await this.#send(
      target,
      open.map(({ request }) => request),
    );
    for (const [i, held] of open.entries()) {
      const attempt = attempts[i]!;
      held.mayBeApplied = wereAmbiguous[i]! || isAmbiguous(attempt);
      if (!retriedTypes.has(attempt.result.type)) held.end(attempt);
    }
    return (
      attempts.find(({ result }) => retriedTypes.has(result.type)) ??
      attempts.find(({ result }) => isFinalResult(result)) ??
      attempts[0]!
    );
  }

  async #send(target: ReplicaTarget, requests: readonly ClientRequest[]): Promise<Attempt[]> {
    const group = this.#group;
    const { replica, isMissing = false } = target;
    // A call that was given up must not keep one of the object's six connections.
    const ended = new AbortController();
    const deadline = this.progress.deadline.within(this.progress.attemptMs).until(ended.signal);
    const sent = toBatch(requests, target);
    // The report of a follower would need a further connection, and confirmations only serve reads.
    const options = { deadline, isFirstAttempt: false, isFast: !("requestId" in sent[0]!) };
    const startMs = Date.now();
    try {
      const batch = await (isMissing
        ? group.send(replica, sent, deadline, { isMissing })
        : deliver(group, replica, sent, options));
      const { results, sequence, servedBy } = batch;
      // The sequence number also falls, if the group is created again after a loss of its storage.
      if (servedBy.role === "leader") group.known.sequence = sequence;
      else group.known.sequence ??= sequence;
      if (results.some(isFinalResult)) this.#noteCall(servedBy.replica, startMs, sent.length);
      return requests.map((request, i) => attemptOf(request, batch, i));
    } catch (error) {
      // Alone, most requests pass a replica of an earlier release. A limit of this object does not apply to the edges.
      const attempt =
        isRefusedBatch(error) || isCallerLimit(error)
          ? withoutResponse("declined")
          : failedAttempt(error);
      if (attempt.result.type === "shed") {
        this.#pace.noteOverload(sent.length);
        checkOtherVoters(group, replica);
      }
      return requests.map(() => attempt);
    } finally {
      ended.abort();
    }
  }

  #noteCall(replica: string, startMs: number, requests: number): void {
    const { voters, clientRegion, known, routes, settings } = this.#group;
    const ms = Date.now() - startMs;
    // The call has probably waited for a voter that hangs, and not in a queue.
    if (ms >= 2 * settings.heartbeatMs && voters.some(({ id }) => routes.isUnreachable(id))) return;
    const distanceMs = writeMsViaLeader(voters, replica, clientRegion) || unknownDistanceMs;
    const expectedMs = known.load.isBusy ? distanceMs + maxServiceMs : Infinity;
    this.#pace.noteCall({ replica, ms, expectedMs, requests });
  }
}

/** Returns the requests as a replica gets them. Bounded reads that go to the leader are linearizable. */
function toBatch(requests: readonly ClientRequest[], target: ReplicaTarget): ClientRequest[] {
  const changes = mergeChangesRequests(requests);
  return requests.map((request) => {
    const merged = changesAskedBy(request) ? ({ ...request, changes } as ClientRequest) : request;
    if (!isBoundedRead(merged) || target.accepts !== undefined) return merged;
    const { accepts: _, ...linearizable } = merged;
    return linearizable;
  });
}

function attemptOf(request: ClientRequest, batch: ClientBatchResult, index: number): Attempt {
  const { results, servedBy, sequence, revision, changes } = batch;
  const asked = changesAskedBy(request);
  const attempt = { result: results[index]!, servedBy, sequence, revision };
  return asked && changes ? { ...attempt, changes: changesFor(asked, changes) } : attempt;
}
