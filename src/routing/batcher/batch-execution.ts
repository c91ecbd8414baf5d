/**
 * Makes the attempts of one batch in a batcher, along the routes that the edge uses for a single request. So one search
 * and one retry serve all its requests.
 *
 * Invariants (docs/internals/edge-rules.md, "Batchers"):
 *
 * - The batch is complete before its first call. So each call and each confirmation begins after all its reads have arrived.
 * - A write keeps the request id and the floor that its edge has chosen. A batcher may be delayed for any time, and
 *   meanwhile the edge may have had the write applied elsewhere.
 * - No batch has the flag `isFirstAttempt`, and none creates a namespace.
 */
import { isClientCommand, returnsValues } from "../../kv/command.ts";
import type { ClientBatchResult, ClientRequest } from "../../protocol/client.ts";
import { isBoundedRead } from "../../protocol/request-types.ts";
import { costOf, extraCallsOf, isScan } from "../../protocol/cost.ts";
import { maxTimeoutMs } from "../../protocol/limits.ts";
import { Deadline } from "../../base/deadline.ts";
import { Problem } from "../../base/problem.ts";
import { type Attempt, isFinalResult, withoutResponse } from "../attempt.ts";
import { deliver } from "../attempts/deliver.ts";
import { failedAttempt } from "../calls/failed-call.ts";
import { nearestEmpty } from "../calls/hedged-call.ts";
import { maxDelayMs } from "../../protocol/cold-starts.ts";
import { dueMs, isLate, roundTripTo } from "../calls/lateness.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { checkOtherVoters } from "../attempts/late-calls.ts";
import { LeaderRoute } from "../routes/leader-route.ts";
import type { ReplicaTarget, NextTarget } from "../attempts/route.ts";
import { RequestProgress } from "../attempts/progress.ts";
import { readBoundedAtNearest } from "../routes/nearest-read.ts";
import { writeMsViaLeader } from "../known/fastest-follower.ts";
import { roundTripMs } from "../../base/regions.ts";
import { type HeldRequest, weightOf } from "./held-request.ts";
import type { Pace } from "./pace.ts";
import { kindOf } from "../known/request-kind.ts";
import { searchRelay } from "./relay-search.ts";
import { changesAskedBy, changesFor, mergeChangesRequests } from "./shared-changes.ts";

/** The results after which the batcher sends a request again. The edge handles all others. */
const retriedTypes: ReadonlySet<string> = new Set(["notLeader", "dropped", "unknown", "lost"]);

/** The time that a call without a queue may take beyond its round trips, and those round trips if no region is known, in ms. */
const maxServiceMs = 50;
const unknownDistanceMs = 200;

/** Calls or responses that leave within this time can arrive in any order, as those after an election do, in ms. */
const maxJitterMs = 20;

/** A write passes two links: to the leader, and to a follower. */
const linksOfWrite = 2;

/** The edge creates a namespace itself, with the permissions of its client. */
const withoutCreation = {
  prepareIfSlow: () => Promise.resolve(),
  reserveInAdvance: () => {},
  isNeeded: false,
  createInAdvance: () => Promise.resolve(false),
  createAfter: () => Promise.resolve(false),
  confirmMissing(): never {
    throw new Problem("unavailable", "the edge finds out whether the namespace is missing");
  },
} as const;

/** Only the call that executes a write gets the values that it reads. */
const needsCall = ({ request }: HeldRequest): boolean =>
  isClientCommand(request) && returnsValues(request);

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
    else if ("requestId" in request) rest = missingAt(nearestEmpty(group)) ?? rest;
  } finally {
    for (const held of batch) held.end(rest);
  }
}

/** The result of a write at a replica without a group, which lets the edge begin with the creation. Null without such a replica. */
function missingAt(replica: string | null): Attempt | null {
  const { servedBy, ...attempt } = withoutResponse("declined");
  return replica === null
    ? null
    : { ...attempt, result: { type: "missing" }, servedBy: { ...servedBy, replica } };
}

class BatchExecution {
  /** Has the time of the batch. Each request tracks its own outcome. */
  readonly progress: RequestProgress;
  /** The writes have the floors of their edges. */
  readonly needsSequence = false;
  readonly #group: ReplicaGroupClient;
  readonly #batch: readonly HeldRequest[];
  readonly #pace: Pace;

  constructor(group: ReplicaGroupClient, batch: readonly HeldRequest[], pace: Pace) {
    this.#group = group;
    this.#batch = batch;
    this.#pace = pace;
    this.progress = new RequestProgress(group, null, new Deadline(maxTimeoutMs));
  }

  /** A sequence number from a new batcher may be too old for a retry. */
  get mayGuess(): boolean {
    return this.#batch.every(({ request }) => "timeFloor" in request);
  }

  get isComplete(): boolean {
    return this.#open.length === 0;
  }

  get #open(): HeldRequest[] {
    return this.#batch.filter(({ hasEnded }) => !hasEnded);
  }

  /** Like `Execution.run`. The attempt is that of a request that is still open, if there is one. */
  async run(route: NextTarget): Promise<Attempt | null> {
    let last: Attempt | null = null;
    // A call can outlast its requests. The route must still learn of its loss, or the next batch would call the same replica.
    while (!this.isComplete || last?.result.type === "lost") {
      const target: ReplicaTarget | null = await route(last);
      if (last !== null && last.result.type !== "dropped") this.#pace.noteFailover();
      if (target === null || this.isComplete || !this.progress.hasTime()) break;
      last = await this.#attemptUntilServed(target);
    }
    return last;
  }

  /**
   * Repeats a late call that a later call or a relay has overtaken. It is lost, since a queue delays calls in their order.
   * A large request or response is overtaken on a healthy link too, so it is not late while it may be travelling.
   *
   * `timeNextAttempt` does not fit here. It leaves a late call open and sends hedges beside it, but a batcher has six connections
   * for all its lanes, and its leader is busy. So a batcher repeats only a call that it knows to be lost, and ends that call first.
   */
  async #attemptUntilServed(target: ReplicaTarget): Promise<Attempt> {
    const startMs = Date.now();
    // A call that was given up must not keep one of the object's six connections.
    const ended = new AbortController();
    const sending = this.#attempt(target, ended.signal);
    let isRefuted = false;
    if (target.kind === "guess") void target.refuted.then(() => (isRefuted = true));
    let relaying: Promise<void> | null = null;
    const { travelTime } = this.#pace;
    const size = linksOfWrite * this.#open.reduce((sum, { bytes }) => sum + bytes, 0);
    if (this.#open.some(needsCall)) travelTime.forget();
    const travelMs = travelTime.allowedMs(size, size);
    const mayTravel = (): boolean =>
      Date.now() < startMs + travelMs || this.#group.health.isSending(target.replica, startMs);
    for (
      let ms = this.#pace.callMs + maxDelayMs;
      await isLate(sending, ms, mayTravel);
      ms = maxDelayMs / 3
    ) {
      const isLost =
        this.#pace.hasServedCallAfter(startMs + maxJitterMs) &&
        (await isLate(sending, maxJitterMs));
      if (isRefuted || isLost) ended.abort();
      relaying ??= this.#endIfRelayed(startMs, ended).finally(() => (relaying = null));
    }
    const attempt = await sending;
    if (isFinalResult(attempt.result)) travelTime.record(size, Date.now() - startMs);
    // The link may have become slower, and a repetition begins again with the first byte.
    else travelTime.forget();
    const isOvertaken = !isRefuted && ended.signal.aborted && attempt.result.type === "lost";
    ended.abort();
    return isOvertaken && !this.isComplete ? this.#attemptUntilServed(target) : attempt;
  }

  /** Looks for a relay while the leader does not respond directly, and ends the call if there is one. */
  async #endIfRelayed(startMs: number, ended: AbortController): Promise<void> {
    const group = this.#group;
    const { health, known } = group;
    const { id, isDeleted } = known.leader;
    // A write that has become ambiguous must not create a deleted namespace again.
    if (id === null || isDeleted || health.relayTo(id) !== null) return;
    if (health.hasRespondedSince(id, startMs) || Date.now() - startMs < dueMs(group, id, "delayed"))
      return;
    if (!(await searchRelay(group, id, this.#pace.callMs))) return;
    if (!this.#open.some(needsCall)) ended.abort();
  }

  async #attempt(target: ReplicaTarget, signal: AbortSignal): Promise<Attempt> {
    const open = this.#open;
    for (const held of open) held.beginCall();
    const attempts = await this.#send(target, open, signal);
    const isServed = attempts.some(({ result }) => isFinalResult(result));
    for (const [i, held] of open.entries()) {
      const attempt = attempts[i]!;
      held.endCall(attempt);
      if (!retriedTypes.has(attempt.result.type)) held.end(attempt);
      // The replica has had no room for its result.
      else if (isServed && attempt.result.type === "dropped") held.turnAway(this.#pace);
      else held.endIfLate();
    }
    return (
      attempts.find(
        ({ result }, i) => retriedTypes.has(result.type) && !(isServed && open[i]!.hasEnded),
      ) ??
      attempts.find(({ result }) => isFinalResult(result)) ??
      attempts[0]!
    );
  }

  async #send(
    target: ReplicaTarget,
    open: readonly HeldRequest[],
    signal: AbortSignal,
  ): Promise<Attempt[]> {
    const group = this.#group;
    const requests = open.map(({ request }) => request);
    const { replica } = target;
    const waitMs = Math.max(this.progress.attemptMs, ...open.map(({ wait }) => wait.leftMs));
    const deadline = this.progress.deadline.within(waitMs).until(signal);
    const sent = toBatch(requests, target);
    // An early result would need a further connection, and confirmations only serve reads.
    const options = { deadline, isFirstAttempt: false, asksOthers: !("requestId" in sent[0]!) };
    const startMs = Date.now();
    try {
      const batch = await deliver(group, replica, sent, {
        ...options,
        isGuess: target.kind === "guess",
      });
      const { results, sequence, servedBy } = batch;
      // The sequence number also falls, if the group is created again after a loss of its storage.
      if (servedBy.role === "leader") group.known.setSequence(sequence);
      else group.known.assumeSequence(sequence);
      if (results.some(isFinalResult)) this.#noteCall(batch, startMs, sent);
      return requests.map((request, i) => attemptOf(request, batch, i));
    } catch (error) {
      const attempt = failedAttempt(error, "fromBatcher");
      if (attempt.result.type === "shed") {
        this.#pace.noteOverload(sent.length);
        checkOtherVoters(group, replica);
      }
      return requests.map(() => attempt);
    }
  }

  #noteCall(batch: ClientBatchResult, startMs: number, sent: readonly ClientRequest[]): void {
    const { servedBy, results, work } = batch;
    let requests = 0;
    for (const [i, request] of sent.entries()) {
      const cost = costOf(request, results[i]);
      requests += weightOf(request, cost);
      if (isScan(request) && isFinalResult(results[i]!)) this.#pace.noteScan(cost);
    }
    // A write waits for the followers, whose queues count too.
    const isWrite = "requestId" in sent[0]!;
    const waitedMs = isWrite ? 0 : batch.waitedMs;
    const extraCalls = extraCallsOf(sent, results);
    const { replica } = servedBy;
    const { voters, clientRegion, known, health } = this.#group;
    const ms = Date.now() - startMs;
    // The call has probably waited for a voter that is degraded, and not in a queue.
    if (health.hasFailureSince(startMs)) return;
    const distanceMs = writeMsViaLeader(voters, replica, clientRegion) || unknownDistanceMs;
    const expectedMs = known.load.demand === null ? Infinity : distanceMs + maxServiceMs;
    const farthestMs = Math.max(
      ...voters.map(({ region }) => roundTripMs(servedBy.region, region)),
    );
    const trips = isWrite ? { leaderMs: roundTripTo(this.#group, replica), farthestMs } : undefined;
    this.#pace.noteCall({ replica, ms, expectedMs, requests, extraCalls, waitedMs, trips, work });
  }
}

/** Returns the requests as a replica gets them. Bounded reads that go to the leader are linearizable. */
function toBatch(requests: readonly ClientRequest[], target: ReplicaTarget): ClientRequest[] {
  const changes = mergeChangesRequests(requests);
  return requests.map((request) => {
    const merged = changesAskedBy(request) ? ({ ...request, changes } as ClientRequest) : request;
    if (!isBoundedRead(merged) || target.kind === "bounded") return merged;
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
