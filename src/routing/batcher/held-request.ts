import type { ClientRequest } from "../../protocol/client.ts";
import { costOf, isExpensive, isScan, smallCostOf } from "../../protocol/cost.ts";
import { Deadline } from "../../base/deadline.ts";
import { type Attempt, hasUnknownOutcome, withoutResponse } from "../attempt.ts";
import { requestBytes } from "../calls/batchable.ts";

/** Expresses a cost as a whole number of small requests. */
export const weightOf = (request: ClientRequest, cost: number): number =>
  Math.max(1, Math.round(cost / smallCostOf(request)));

/**
 * A request that a batcher holds until it has a result, or its time is over.
 *
 * Invariant: a request is not sent after its end or its hold time, and its attempt says whether a call may have applied it.
 */
export class HeldRequest {
  readonly request: ClientRequest;
  readonly bytes: number;
  /** The estimated cost, as a number of small requests. */
  readonly weight: number;
  readonly isExpensive: boolean;
  readonly arrivedMs = Date.now();
  /** The end of the hold time, at which the request ends without a result unless a call carries it. */
  readonly endMs: number;
  /** The time for which the request waits for such a call. */
  readonly wait: Deadline;
  readonly ended: Promise<Attempt>;
  #hasEnded = false;
  #isInCall = false;
  #isLate = false;
  #hasUnknownOutcome = false;
  readonly #resolve: (attempt: Attempt) => void;
  #timer: ReturnType<typeof setTimeout>;

  /** @param scanCost the usual cost of a list or count, most of which meet far fewer keys than they could. */
  constructor(request: ClientRequest, holdMs: number, scanCost = Infinity, waitMs = holdMs) {
    const { promise, resolve } = Promise.withResolvers<Attempt>();
    this.request = request;
    this.bytes = requestBytes(request);
    const cost = Math.min(costOf(request), isScan(request) ? scanCost : Infinity);
    this.weight = weightOf(request, cost);
    this.isExpensive = isExpensive(request, cost);
    this.endMs = this.arrivedMs + holdMs;
    this.wait = new Deadline(waitMs);
    this.ended = promise;
    this.#resolve = resolve;
    this.#timer = setTimeout(() => {
      this.#isLate = true;
      if (this.#isInCall) this.#timer = setTimeout(() => this.endIfLate(), waitMs - holdMs);
      else this.endIfLate();
    }, holdMs);
  }

  /** True while a call carries the request, and after a call that has had no definite result for it. */
  get mayBeApplied(): boolean {
    return this.#isInCall || this.#hasUnknownOutcome;
  }

  beginCall(): void {
    this.#isInCall = true;
  }

  endCall(attempt: Attempt): void {
    this.#isInCall = false;
    this.#hasUnknownOutcome ||= hasUnknownOutcome(attempt);
  }

  /** Ends the request if its hold time is over. Its edge then checks the token, and sends it again. */
  endIfLate(): void {
    if (this.#isLate) this.end(withoutResponse("notSent"));
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Ends the request with `overloaded`. */
  refuse(isForCost = this.isExpensive): void {
    this.end({ ...withoutResponse("overloaded"), ...(isForCost && { isExpensive: true }) });
  }

  /**
   * Ends a request that is too large to share a batch. If the replica has room, the edge calls it directly, so that the
   * requests behind this one need not wait.
   */
  turnAway({ hasLongQueue }: { readonly hasLongQueue: boolean }): void {
    if (hasLongQueue) this.refuse(true);
    else this.end(withoutResponse("declined"));
  }

  /** Ends the request, unless it has ended already. */
  end(attempt: Attempt): void {
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    this.#resolve(this.mayBeApplied ? { ...attempt, mayBeApplied: true } : attempt);
  }
}
