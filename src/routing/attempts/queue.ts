/**
 * Collects the requests for one replica into batches. Every call is an event for the replica's object, so
 * small requests that arrive during a call share the next one.
 *
 * An isolate has a queue for each kind of call to a replica (sharing.ts). A request in a queue is in one of these states:
 *
 * - "collecting": it is the first in the queue, and waits up to `batchDelayMs` for more requests. It skips
 *   this state if no call is pending and there was no recent concurrency, so a single client never waits. A _follow-up_, such as a
 *   retry or a hedge, is queued only if the isolate has other requests, and always collects.
 * - "waiting": it is behind the first, until it is sent, is woken to send the next batch, or its time is
 *   over.
 * - "sent": it is part of a call, and waits for the response.
 *
 * A Worker's request may not use I/O objects of another request. So the queue has no task or timer of its
 * own:
 *
 * - Each batch is sent, and its response read, by one of the queued requests, usually the first. That request
 *   must continue when its client disconnects (`waitUntil`).
 * - The other requests only wait, each with its own promise and timers.
 *
 * The runtime can cancel a request in any state, and tells nobody. So the others take over its duties:
 *
 * - If the first request has not sent its batch in time, any request that arrives or waits sends it.
 * - If the sender of a batch has no pulse (pulse.ts), a waiting request ends the call. The requests of the batch
 *   are then sent again. Only the first requests of each batch check that often.
 * - Each arriving request removes the requests and calls whose time is over. So a cancelled request is neither
 *   sent nor counted as load after its timeout.
 *
 * A replica of an earlier release refuses a whole batch if it does not know one of the operations. It has then
 * executed nothing, so each request is sent alone, with the same flags.
 */
import type { ClientRequest } from "../../protocol/client.ts";
import { Deadline, pause } from "../../base/deadline.ts";
import { type Attempt, hasResponse, withoutResponse } from "../attempt.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import { perGroup } from "../known/known-group.ts";
import { AdmissionControl, type AdmittedRequest } from "./admission.ts";
import { maxBatch, requestBytes } from "../calls/batchable.ts";
import { type DeliveryOptions, sendAlone, sendAttempts } from "./deliver.ts";
import type { ReplicaTarget } from "./route.ts";
import { type CallTerms, queueNameOf } from "./sharing.ts";
import { wereAllJustEmpty } from "../calls/hedged-call.ts";
import { Pulse, PulseMonitor } from "../calls/pulse.ts";

/**
 * The longest time, in ms, for which concurrent requests are collected before they are sent as one batch. A
 * batch is sent earlier once it has as many requests as there were lately, because clients that wait for one
 * response before they send the next request add no more.
 */
const batchDelayMs = 5;

/** The time for which follow-ups are collected. The follow-ups of two consecutive batches then share a call. */
const followUpDelayMs = 2 * batchDelayMs;

/**
 * The time for which requests are collected while connections are scarce: in a missing namespace, where each batch takes six calls
 * (confirmed-read.ts), and for follow-ups during an earlier call of their queue.
 */
const longDelayMs = 100;

/** Other requests do what a request has not done this long after it was due, in ms. */
const graceMs = 20;

/** While requests keep arriving, the first one has up to this long to send their batch, in ms. */
const maxBurstMs = 200;

/** The number of requests in each batch that monitor its sender closely. One is enough, but any of them can end too. */
const closeMonitors = 4;

/** The recent concurrency is valid for this long after a batch, in ms. */
const concurrencyWindowMs = 50;

/**
 * The number of pending calls for which this edge also asks other replicas, as many as a leader has read
 * rounds and entries in flight.
 */
const maxFastCalls = 2;

interface BatchSize {
  readonly requests: number;
  readonly bytes: number;
}

interface QueuedRequest {
  readonly request: ClientRequest;
  readonly target: ReplicaTarget;
  /** The time within which the request must be sent. */
  readonly limit: Deadline;
  readonly deadline: Deadline;
  readonly isGuess: boolean;
  /** False if no other replica may be asked for the result. */
  readonly asksOthers: boolean;
  /** Returns false once the request can do without the result. */
  readonly isWanted: () => boolean;
  readonly admitted: AdmittedRequest;
  /** The expected size of its batch, up to and including this request. */
  readonly batchSoFar: BatchSize;
  /** True if this request sends the next batch when its delay is over. The others wait to be woken. */
  isCollecting: boolean;
  /** Null until the request is sent. */
  call: BatchCall | null;
  /** Undefined until the attempt has ended. */
  result?: Attempt;
  wake: () => void;
}

type SendOptions = Pick<
  QueuedRequest,
  "target" | "limit" | "deadline" | "isGuess" | "asksOthers" | "isWanted"
>;

interface BatchCall {
  readonly batch: readonly QueuedRequest[];
  readonly sender: QueuedRequest;
  /** The time for which the call counts as pending. Its requests then continue elsewhere, but still take its results. */
  readonly limit: Deadline;
  readonly deadline: Deadline;
  /** The requests that still count as load: all of them, until `limit` is over. */
  readonly admitted: AdmittedRequest[];
  /** Null if no other request depends on the sender. */
  pulse: Pulse | null;
}

/** The request queues of this isolate, by group and name. */
const queuesOf = perGroup(() => new Map<string, RequestQueue>());

/**
 * Sends a request in one batch with others, and ends by the deadline. They rely on the one that sends their
 * batch, and a waiting request may have to send the next. So this continues when the client disconnects.
 */
export function sendInBatch(
  group: ReplicaGroupClient,
  terms: CallTerms,
  request: ClientRequest,
  options: SendOptions,
): Promise<Attempt> {
  const [queues, name] = [queuesOf(group.known), queueNameOf(terms)];
  const send = (): Promise<Attempt> =>
    queues.getOrInsertComputed(name, () => new RequestQueue(terms)).send(group, request, options);
  const followUp = async (): Promise<Attempt> => {
    // A batch may be late because its sender has no free connection. Another request should then send the next one.
    if (group.request.connections.isCarrying) await pause(1);
    const attempt = await send();
    // Only the queues of first attempts learn something that later requests need.
    if (queues.get(name)?.isIdle === true) queues.delete(name);
    return attempt;
  };
  const sending = terms.isFollowUp ? followUp() : send();
  group.request.waitUntil(sending);
  return sending;
}

/** The requests of an isolate that wait for one replica. */
class RequestQueue {
  readonly #terms: CallTerms;
  #queue: QueuedRequest[] = [];
  readonly #admission = new AdmissionControl();
  /** The requests of the last batch, and those that arrived during its call. */
  #recentConcurrency = 0;
  #concurrencyValidUntilMs = 0;
  readonly #pendingCalls = new Set<BatchCall>();
  /** The time in which the first request must send the next batch; null while it waits for the end of a call. */
  #turn: Deadline | null = null;

  constructor(terms: CallTerms) {
    this.#terms = terms;
  }

  get isIdle(): boolean {
    return this.#queue.length === 0 && this.#pendingCalls.size === 0;
  }

  get #hasPendingCall(): boolean {
    return this.#pendingCallCount > 0;
  }

  get #pendingCallCount(): number {
    return [...this.#pendingCalls].filter(({ limit }) => limit.leftMs > 0).length;
  }

  get #hasRecentConcurrency(): boolean {
    if (this.#terms.isFollowUp) return true;
    return this.#recentConcurrency > 1 && Date.now() < this.#concurrencyValidUntilMs;
  }

  /**
   * True if the queue has as many requests as there were lately, so that waiting for more is
   * useless.
   */
  get #isBatchComplete(): boolean {
    const expected = this.#terms.isFollowUp ? Infinity : this.#recentConcurrency;
    return this.#queue.length >= Math.min(expected, maxBatch.requests) && !this.#hasPendingCall;
  }

  /** True if the first request has missed its turn, probably because it was cancelled. */
  get #isStalled(): boolean {
    return this.#queue.length > 0 && this.#turn?.isOverdueBy(graceMs) === true;
  }

  async send(
    group: ReplicaGroupClient,
    request: ClientRequest,
    options: SendOptions,
  ): Promise<Attempt> {
    const { target, limit, deadline, asksOthers } = options;
    const { isFollowUp, isFirstAttempt } = this.#terms;
    this.#removeOverdue();
    const isStalled = this.#isStalled;
    if (!isStalled && !isFollowUp && this.#admission.isOverloaded)
      return withoutResponse("overloaded");
    const delayMs = this.#delayMs(group);
    const queued = this.#enqueue(request, options, delayMs);
    const isFirst = this.#queue.length === 1;
    if (isStalled) this.#sendBatch(group, queued);
    if (queued.isCollecting) await waitForWake(queued, delayMs);
    else if (!isFirst) await this.#waitForOthers(group, queued);
    if (queued.call === null && queued.result === undefined) {
      if (isFirst || limit.leftMs > 0) this.#sendBatch(group, queued);
      else this.#abandon([queued]);
    }
    if (queued.result === undefined) {
      if (queued.call?.sender === queued) await waitForWake(queued, deadline.leftMs);
      else await this.#waitForOthers(group, queued);
    }
    const attempt = queued.result ?? withoutResponse("lost");
    this.#admission.complete(queued.admitted, { hasResponse: hasResponse(attempt) });
    // The runtime has limited the request that sent the batch. If that was another one, this one can still call.
    const wasSenderLimited = attempt.result.type === "callerLimit";
    // The replica has refused the call as a whole, which may be due to any one of its requests.
    const wasRefused = attempt.result.type === "notSent" && queued.call !== null;
    if (!wasSenderLimited && !wasRefused) return attempt;
    return sendAlone(group, target, request, { deadline, isFirstAttempt, asksOthers });
  }

  #delayMs(group: ReplicaGroupClient): number {
    if (this.#terms.isFollowUp) return this.#hasPendingCall ? longDelayMs : followUpDelayMs;
    return wereAllJustEmpty(group) ? longDelayMs : batchDelayMs;
  }

  #enqueue(request: ClientRequest, options: SendOptions, delayMs: number): QueuedRequest {
    const isFirst = this.#queue.length === 0;
    const queued: QueuedRequest = {
      request,
      ...options,
      admitted: this.#admission.admit(),
      batchSoFar: sizeWith(request, this.#queue.at(-1)?.batchSoFar),
      isCollecting: isFirst && (this.#hasPendingCall || this.#hasRecentConcurrency),
      call: null,
      wake: () => {},
    };
    this.#queue.push(queued);
    const first = this.#queue[0]!;
    // A burst keeps the thread busy, and so delays the timer of the first request. Each further batch would take a connection.
    const isCollecting = first.isCollecting && Date.now() - first.admitted.atMs < maxBurstMs;
    if (isFirst || isCollecting) this.#turn = new Deadline(delayMs);
    if (!isFirst && this.#isBatchComplete) this.#wakeFirst();
    return queued;
  }

  /** Like `waitForWake` until the deadline, but takes over if the request that this one depends on was cancelled. */
  async #waitForOthers(group: ReplicaGroupClient, queued: QueuedRequest): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    queued.wake = resolve;
    // A request that did not fit in the last batch waits for the end of that call.
    const awaitedCall = (): BatchCall | undefined => queued.call ?? [...this.#pendingCalls].at(-1);
    const monitor = new PulseMonitor({
      deadline: queued.call === null ? queued.limit : queued.deadline,
      onTimeout: resolve,
      check: () => {
        if (queued.result !== undefined) return null;
        if (queued.call === null && this.#isStalled) this.#sendBatch(group, queued);
        return awaitedCall()?.pulse ?? null;
      },
      onCancelled: () => this.#endCall(awaitedCall()!, () => withoutResponse("senderCancelled")),
      isStandby: queued.batchSoFar.requests > closeMonitors,
    });
    await promise;
    monitor.stop();
  }

  #removeOverdue(): void {
    for (const call of this.#pendingCalls) {
      if (call.deadline.isOverdueBy(graceMs)) this.#endCall(call, () => withoutResponse("lost"));
      else if (isOverdue(call))
        for (const admitted of call.admitted.splice(0)) this.#admission.release(admitted);
    }
    const [first] = this.#queue;
    if (this.#isStalled || (first !== undefined && isOverdue(first))) this.#abandonOverdue();
  }

  #abandonOverdue(): void {
    const overdue = this.#queue.filter(isOverdue);
    if (overdue.length > 0) this.#abandon(overdue);
  }

  /** Ends requests whose time is over before a batch had room for them. */
  #abandon(requests: readonly QueuedRequest[]): void {
    for (const queued of requests) this.#endRequest(queued, withoutResponse("notSent"));
    this.#queue = this.#queue.filter(({ result }) => result === undefined);
    if (!this.#hasPendingCall) this.#wakeFirst();
  }

  /** Sends the first requests of the queue, as many as fit in a batch. */
  #sendBatch(group: ReplicaGroupClient, sender: QueuedRequest): void {
    const batch = this.#takeBatch();
    if (batch.length === 0) return;
    const deadline = new Deadline(
      Math.max(...batch.map((queued) => queued.deadline.leftMs)),
      null,
      sender.deadline.wholeMs,
    );
    const limit = new Deadline(Math.max(...batch.map((queued) => queued.limit.leftMs)));
    // With more calls, it takes fewer requests if the leader serves all of them alone.
    const asksOthers =
      this.#pendingCallCount < maxFastCalls && batch.every((queued) => queued.asksOthers);
    const { isFirstAttempt, isFollowUp } = this.#terms;
    const admitted = batch.map((queued) => queued.admitted);
    const call: BatchCall = {
      batch,
      sender,
      admitted,
      limit,
      deadline,
      pulse: null,
    };
    this.#pendingCalls.add(call);
    for (const queued of batch) queued.call = call;
    const isGuess = batch.every((queued) => queued.isGuess);
    const sending = sendFor(group, call, { deadline, isFirstAttempt, asksOthers, isGuess });
    const isShared = this.#queue.length > 0 || batch.some((queued) => queued !== sender);
    if (isShared) call.pulse = new Pulse(sending);
    const end = (attempts: readonly Attempt[]): void => {
      this.#recentConcurrency = batch.length + this.#queue.length;
      this.#concurrencyValidUntilMs = Date.now() + concurrencyWindowMs;
      this.#endCall(call, (i) => attempts[i]!);
    };
    group.request.waitUntil(sending.then(end));
    // Follow-ups have less time left, so those that did not fit do not wait for this call.
    if (isFollowUp && this.#queue.length > 0) this.#wakeFirst();
  }

  #takeBatch(): QueuedRequest[] {
    this.#abandonOverdue();
    this.#turn = null;
    let size: BatchSize | undefined;
    const end = this.#queue.findIndex(({ request }, i) => {
      size = sizeWith(request, size);
      return i > 0 && size.requests === 1;
    });
    return this.#queue.splice(0, end === -1 ? this.#queue.length : end);
  }

  /** Ends a call and its requests, unless another request has already done so. */
  #endCall(call: BatchCall, resultAt: (index: number) => Attempt): void {
    if (!this.#pendingCalls.delete(call)) return;
    for (const [i, queued] of call.batch.entries()) this.#endRequest(queued, resultAt(i));
    // Requests that did not fit in this batch do not wait for more.
    if (this.#queue[0]?.isCollecting === false || this.#isBatchComplete) this.#wakeFirst();
  }

  #endRequest(queued: QueuedRequest, result: Attempt): void {
    queued.result = result;
    this.#admission.release(queued.admitted);
    queued.wake();
  }

  /** Lets the first request send the next batch. */
  #wakeFirst(): void {
    this.#turn ??= new Deadline(0);
    this.#queue[0]?.wake();
  }
}

/**
 * Sends a batch for its requests. If others rely on the call, it must outlast the sender's need for it. So a shared hedge is not
 * cancelled, but becomes preemptible once all its requests have given it up.
 */
function sendFor(
  group: ReplicaGroupClient,
  { batch, sender }: BatchCall,
  options: DeliveryOptions,
): Promise<Attempt[]> {
  const [{ target }, requests] = [sender, batch.map(({ request }) => request)];
  const isHedge = target.kind === "hedge";
  if (batch.every((queued) => queued === sender))
    return sendAttempts(
      group,
      target,
      requests,
      isHedge ? { ...options, deadline: sender.limit } : options,
    );
  const isWanted = (): boolean => batch.some((queued) => queued.isWanted());
  const caller = isHedge ? group.with({ isPreemptible: () => !isWanted() }) : group;
  const sending = sendAttempts(caller, target, requests, options);
  group.request.connections.carry(sending, isWanted);
  return sending;
}

/** Returns the size of a batch after a request has joined it, or the size of a new batch if the request does not fit. */
function sizeWith(request: ClientRequest, batch: BatchSize | undefined): BatchSize {
  const alone = { requests: 1, bytes: requestBytes(request) };
  if (batch === undefined) return alone;
  const size = { requests: batch.requests + 1, bytes: batch.bytes + alone.bytes };
  return size.requests <= maxBatch.requests && size.bytes <= maxBatch.bytes ? size : alone;
}

const isOverdue = ({ limit }: { readonly limit: Deadline }): boolean => limit.isOverdueBy(graceMs);

/**
 * Resolves when another request calls `wake`, and after `ms` at the latest. The waiting request
 * sets and clears the timer, because a timer belongs to the request that made it.
 *
 * The promise must come from `Promise.withResolvers`. The runtime marks a promise with the request
 * that made it, and continues waiting code in the context of that request. Once the code is
 * optimised, promises of `new Promise` lack the mark: the waiting code continues in the context of
 * the request that resolves the promise, where the runtime refuses its response (seen in workerd of
 * 2026-11-02 after some thousand requests).
 */
async function waitForWake(queued: QueuedRequest, ms: number): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  queued.wake = resolve;
  const timer = setTimeout(resolve, ms);
  await promise;
  clearTimeout(timer);
}
