import { AsyncLocalStorage } from "node:async_hooks";

const ofRequests = new AsyncLocalStorage<Connections | null>();

/** The connections of the request whose code runs; null outside of requests. */
export const currentConnections = (): Connections | null => ofRequests.getStore() ?? null;

export const withConnections = <T>(connections: Connections | null, work: () => T): T =>
  currentConnections() === connections ? work() : ofRequests.run(connections, work);

/** Limits the concurrent calls of an object or a request. Calls beyond the limit wait in order. */
export class Connections {
  #free: number;
  readonly #waiting: (() => void)[] = [];
  /** The calls that are sent or waiting. */
  readonly #open = new Set<{ readonly signal: AbortSignal | null }>();
  readonly #onCall: ((open: number) => void) | null;

  /** @param onCall gets the number of open calls, including the new one. */
  constructor(most: number, onCall: ((open: number) => void) | null = null) {
    this.#free = most;
    this.#onCall = onCall;
  }

  /** The signal aborts the call, waiting or sent. */
  use<T>(call: () => Promise<T>, signal: AbortSignal | null): Promise<T> {
    return untilAborted(this.#inTurn(call, signal), signal);
  }

  async #inTurn<T>(call: () => Promise<T>, signal: AbortSignal | null): Promise<T> {
    const open = { signal };
    this.#open.add(open);
    this.#onCall?.([...this.#open].filter((each) => each.signal?.aborted !== true).length);
    if (this.#free === 0) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#free--;
    try {
      signal?.throwIfAborted();
      return await untilAborted(call(), signal);
    } finally {
      this.#open.delete(open);
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
}

function untilAborted<T>(work: Promise<T>, signal: AbortSignal | null): Promise<T> {
  if (signal === null) return work;
  let abort = (): void => {};
  const aborted = new Promise<never>((_, reject) => (abort = () => reject(signal.reason as Error)));
  signal.addEventListener("abort", abort);
  // Node keeps a signal of `AbortSignal.any` alive while it has a listener, and with it the whole request.
  const forget = (): void => signal.removeEventListener("abort", abort);
  work.then(forget, forget);
  return Promise.race([work, aborted]);
}
