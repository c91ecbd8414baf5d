/**
 * The time limit of an operation in the edge, with its retry loop and backoff.
 *
 * An operation creates one `Deadline` and passes it to its steps. A step that must leave time for others takes a part
 * with `within`. A `timeoutMs` is only a duration that has not begun: a parameter of a request, or the time of each of
 * many calls.
 *
 * A deadline has a timer only while a step waits, because a timer keeps a Durable Object active, and billed. Other requests
 * of the isolate may use only `leftMs` and `isOverdueBy`.
 */
export class Deadline {
  /** The duration of the whole operation, of which this deadline may be a part. */
  readonly wholeMs: number;
  #startMs = Date.now();
  /** The clock at the beginning or end of the last wait. */
  #seenMs = this.#startMs;
  #durationMs: number;
  #postponedMs = 0;
  readonly #cancellation: AbortSignal | null;
  #hasTimedOut = false;

  /** @param cancellation ends the deadline early when it aborts. */
  constructor(ms: number, cancellation: AbortSignal | null = null, wholeMs = ms) {
    this.wholeMs = wholeMs;
    this.#durationMs = Math.max(Math.ceil(ms), 0);
    this.#cancellation = cancellation;
  }

  /** The remaining time. It never exceeds the duration, even if the clock is set back. */
  get leftMs(): number {
    const elapsedMs = Math.max(Date.now() - this.#startMs, 0);
    return Math.max(this.#durationMs - elapsedMs, 0);
  }

  /** The part of the remaining time that `postpone` has added. */
  get postponedMs(): number {
    return this.#postponedMs;
  }

  get isOver(): boolean {
    // The clock may stand still as long as the Worker has no I/O.
    return this.#hasTimedOut || this.isCancelled || this.leftMs === 0;
  }

  get isCancelled(): boolean {
    return this.#cancellation?.aborted === true;
  }

  /** True if a wait has ended because the time was over, and not by a cancellation. */
  get hasTimedOut(): boolean {
    return this.#hasTimedOut;
  }

  /**
   * Runs a step with a signal that aborts at the deadline, or with the reason of the cancellation. The step can abort
   * it earlier, which does not end the deadline. That saves it two further signals, which are expensive in workerd.
   */
  async during<T>(step: (signal: AbortSignal, abort: () => void) => Promise<T>): Promise<T> {
    this.#followClock();
    const timeout = new AbortController();
    const durationMs = this.#durationMs;
    // With a reason, workerd would log each aborted call as an uncaught exception.
    const abort = (): void => timeout.abort();
    const timeOut = (): void => {
      this.#hasTimedOut ||= !this.isCancelled && durationMs === this.#durationMs;
      abort();
    };
    const timer = this.isOver ? null : setTimeout(timeOut, this.leftMs);
    if (timer === null) timeOut();
    const { signal } = timeout;
    try {
      return await step(
        this.#cancellation ? AbortSignal.any([this.#cancellation, signal]) : signal,
        abort,
      );
    } finally {
      if (timer !== null) clearTimeout(timer);
      this.#followClock();
    }
  }

  /** Keeps a clock that is set back from prolonging a retry loop by as much. */
  #followClock(): void {
    const nowMs = Date.now();
    this.#startMs -= Math.max(this.#seenMs - nowMs, 0);
    this.#seenMs = nowMs;
  }

  /** True if the deadline has passed more than `graceMs` ago, or if the clock was set back by as much. */
  isOverdueBy(graceMs: number): boolean {
    return Math.abs(Date.now() - this.#startMs) > this.#durationMs + graceMs;
  }

  /** Returns a deadline in `ms`, or this one if it is earlier. */
  within(ms: number): Deadline {
    return ms < this.leftMs && !this.isOver
      ? new Deadline(ms, this.#cancellation, this.wholeMs)
      : this;
  }

  /** Returns this deadline, or one in `ms` if less time is left: for a last step that is worth a short delay. */
  atLeast(ms: number): Deadline {
    return ms > this.leftMs ? new Deadline(ms, this.#cancellation) : this;
  }

  /** Returns the same deadline, which also ends when `cancellation` aborts. */
  until(cancellation: AbortSignal): Deadline {
    const both = this.#cancellation && AbortSignal.any([this.#cancellation, cancellation]);
    return new Deadline(this.isOver ? 0 : this.leftMs, both ?? cancellation, this.wholeMs);
  }

  /** Gives back the time of a wait that does not count. Running steps keep their limit. */
  postpone(ms: number): void {
    this.#durationMs += Math.max(ms, 0);
    this.#postponedMs += Math.max(ms, 0);
    this.#hasTimedOut = false;
  }

  /** Waits for a call that has a deadline of its own, and fails at this one. The call continues. */
  limit<T>(call: Promise<T>): Promise<T> {
    return this.during((signal) => {
      const { promise, resolve, reject } = Promise.withResolvers<T>();
      const giveUp = (): void => reject(this.isCancelled ? signal.reason : timeoutError());
      if (signal.aborted) giveUp();
      signal.addEventListener("abort", giveUp);
      call.then(resolve, reject);
      return promise.finally(() => signal.removeEventListener("abort", giveUp));
    });
  }

  /** Waits for `ms`, at most until the deadline. */
  pause(ms: number): Promise<void> {
    return this.during((signal) => pause(ms, signal));
  }

  /** Waits before retry `n` (from 0), at most until the deadline. */
  backOff(n: number, maxBackoffMs: number): Promise<void> {
    return this.pause(backoffMs(n, maxBackoffMs));
  }

  /**
   * Yields the number of each attempt of a retry loop: the first one at once and in any case, and each further one
   * after a backoff, unless the deadline is over by then.
   *
   * @param first continues the count of an earlier loop. Above 0, this loop begins with a backoff too.
   */
  async *attempts(maxBackoffMs: number, first = 0): AsyncGenerator<number, void> {
    for (let n = first; ; n++) {
      if (n > 0) await this.backOff(n - 1, maxBackoffMs);
      if (n > 0 && this.isOver) return;
      yield n;
    }
  }
}

const timeoutError = (): DOMException =>
  new DOMException("The operation was aborted due to timeout", "TimeoutError");

/** The range of the first delay, in ms. Random, so that clients and edges do not retry in step. */
const initialBackoffMs = { min: 10, max: 100 };

/**
 * The delay before retry `n` (from 0), in ms. It doubles with each retry up to about `longestMs`,
 * because during an election all requests ask the same few replicas.
 */
export function backoffMs(n: number, longestMs: number): number {
  const scale = Math.min(2 ** n, Math.max(1, longestMs / initialBackoffMs.max));
  return (
    scale * (initialBackoffMs.min + Math.random() * (initialBackoffMs.max - initialBackoffMs.min))
  );
}

/** Waits for `ms`, or until `signal` is aborted. Leaves no timer behind. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted === true) return;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal?.addEventListener("abort", end);
  });
}
