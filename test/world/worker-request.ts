/**
 * A request that ends as on Cloudflare: with its response and its `waitUntil` work, or earlier by a fault. From then
 * on its timers do not fire, its calls do not leave or return, its WebSockets are closed, and its promises of
 * `Promise.withResolvers` do not settle. A call that has already left still takes effect.
 *
 * Each of these events is a _step_ of the request, so a test can end a request at each point of its life.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Scheduler } from "../simulation/scheduler.ts";

/** `waitUntil` keeps a request running for this long after its client has gone, in ms. */
const maxWaitUntilMs = 30_000;

/**
 * - "cancel": the runtime ends the request with its `waitUntil` work, as at the CPU limit.
 * - "disconnect": the client goes away. The signal of the request aborts, and it ends with its `waitUntil` work.
 */
export type RequestFault = "cancel" | "disconnect";

export interface PlannedFault {
  readonly type: RequestFault;
  /** The first step is 1. A request with fewer steps has no fault. */
  readonly atStep: number;
}

const requests = new AsyncLocalStorage<WorkerRequest | null>();

/** The request whose code runs; null for other code, and for requests that never end. */
export const currentRequest = (): WorkerRequest | null => requests.getStore() ?? null;

/** Runs code that does not end with the current request. */
export const outsideRequests = <T>(work: () => T): T =>
  currentRequest() === null ? work() : requests.run(null, work);

const withResolvers = Promise.withResolvers.bind(Promise);

/** Replaces `Promise.withResolvers`, with which requests wait for each other. */
export const withResolversOfRequest = <T>(): PromiseWithResolvers<T> =>
  currentRequest()?.withResolvers() ?? withResolvers();

export class WorkerRequest {
  /** The number of steps so far. */
  steps = 0;
  /** The steps in which a call has left. */
  readonly callSteps = new Set<number>();
  /** The number of promises that other requests have settled after this one had ended. The runtime warns of each. */
  lateSettlements = 0;
  readonly context = {
    waitUntil: (work: Promise<unknown>): void => this.#waitUntil(work),
  } as ExecutionContext;
  readonly #agenda: Scheduler;
  readonly #fault: PlannedFault | null;
  readonly #connection = new AbortController();
  readonly #clientEnd = withResolvers<null>();
  readonly #end = withResolvers<void>();
  #hasClient = true;
  #isOver = false;
  /** The number of promises of `waitUntil` that have not settled. */
  #pendingWork = 0;

  constructor(agenda: Scheduler, fault: PlannedFault | null) {
    this.#agenda = agenda;
    this.#fault = fault;
  }

  get signal(): AbortSignal {
    return this.#connection.signal;
  }

  /** Resolves when the request has ended, including its `waitUntil` work. */
  get ended(): Promise<void> {
    return this.#end.promise;
  }

  /** Runs the handler. Returns its result, or null if the client gets none. */
  async handle<T>(handler: () => Promise<T>): Promise<T | null> {
    try {
      return await Promise.race([this.#clientEnd.promise, requests.run(this, handler)]);
    } finally {
      this.#loseClient();
    }
  }

  cancel(): void {
    this.#isOver = true;
    this.#clientEnd.resolve(null);
    this.#end.resolve();
  }

  disconnect(): void {
    if (!this.#hasClient || this.#isOver) return;
    this.#loseClient();
    requests.run(this, () => this.#connection.abort());
  }

  /** Continues the request with `work`, unless it has ended. */
  step(work: () => void): void {
    if (this.#isOver) return;
    if (++this.steps === this.#fault?.atStep) this[this.#fault.type]();
    if (!this.#isOver) requests.run(this, work);
  }

  withResolvers<T>(): PromiseWithResolvers<T> {
    const { promise, resolve, reject } = withResolvers<T>();
    let isSettled = false;
    const settle = (work: () => void): void => {
      const isByOther = ![null, this].includes(currentRequest());
      if (!isSettled && this.#isOver && isByOther) this.lateSettlements++;
      if (!isSettled) this.step(work);
      isSettled = true;
    };
    return {
      promise,
      resolve: (value) => settle(() => resolve(value)),
      reject: (error) => settle(() => reject(error)),
    };
  }

  /** Makes a call. Its departure and its response are two steps. */
  call<T>(send: () => Promise<T>): Promise<T> {
    const { promise, resolve, reject } = this.withResolvers<T>();
    this.callSteps.add(this.steps + 1);
    this.step(() => void outsideRequests(send).then(resolve, reject));
    return promise;
  }

  #waitUntil(work: Promise<unknown>): void {
    this.#pendingWork++;
    const settle = (): void => {
      this.#pendingWork--;
      this.#endIfIdle();
    };
    work.then(settle, settle);
  }

  #loseClient(): void {
    if (!this.#hasClient) return;
    this.#hasClient = false;
    this.#clientEnd.resolve(null);
    this.#agenda.after(maxWaitUntilMs, () => this.cancel());
    this.#endIfIdle();
  }

  /** The code that runs at this instant can still call `waitUntil`. */
  #endIfIdle(): void {
    if (this.#hasClient) return;
    this.#agenda.after(0, () => void (this.#pendingWork === 0 && this.cancel()));
  }
}
