import type { ClientRequest } from "../protocol/client.ts";
import { type Attempt, withoutResponse } from "../edge/group/attempt.ts";
import { requestBytes } from "../edge/group/calls/batchable.ts";

/**
 * A request that a batcher holds until it has a result, or its time is over.
 *
 * Invariant: a request that has ended is never sent again, and its attempt says whether a call may have applied it.
 */
export class HeldRequest {
  readonly request: ClientRequest;
  readonly bytes: number;
  readonly arrivedMs = Date.now();
  /** The end of the hold time, at which the request ends without a result. */
  readonly endMs: number;
  readonly ended: Promise<Attempt>;
  /** True while a call carries the request, and after a call that has had no definite result for it. */
  mayBeApplied = false;
  #hasEnded = false;
  readonly #resolve: (attempt: Attempt) => void;
  readonly #timer: ReturnType<typeof setTimeout>;

  constructor(request: ClientRequest, holdMs: number) {
    const { promise, resolve } = Promise.withResolvers<Attempt>();
    this.request = request;
    this.bytes = requestBytes(request);
    this.endMs = this.arrivedMs + holdMs;
    this.ended = promise;
    this.#resolve = resolve;
    this.#timer = setTimeout(() => this.end(withoutResponse("notSent")), holdMs);
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Ends the request, unless it has ended already. */
  end(attempt: Attempt): void {
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    this.#resolve(this.mayBeApplied ? { ...attempt, mayBeApplied: true } : attempt);
  }
}
