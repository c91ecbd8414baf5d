/**
 * Lets a burst, such as a `Promise.all` over 1,000 keys, wait for its own earlier requests.
 *
 * A small request leaves at once. Suppose that the store refuses it as overloaded, and that the client's _window_ of open
 * requests has overflowed meanwhile. The client has then caused that refusal itself. So the request waits until its namespace has served a part of
 * the window, and the window has room. That retry adds no overload, and needs no retry budget. Each window allows one such retry.
 *
 * The platform sheds excess large writes with an unknown outcome, so they wait before their first attempt.
 */
import { deadlineOf } from "../deadline.ts";
import { isRetryable, QuorumKVError } from "../error.ts";
import { bytesPerWeight, largeWeight, maxWeight } from "../limits.ts";
import { isUpload, type StoreRequest } from "../request.ts";
import { namespaceOf } from "../response.ts";
import { pause } from "../time.ts";
import { minAttemptMs, largeWriteProbeMs } from "../timeouts.ts";
import type { OpenRequest, OpenRequests } from "./open-requests.ts";
import type { SharedState } from "./shared-state.ts";

/**
 * Returns the weight of open large writes below which another one leaves: at first 9 to 13 MB, depending on their sizes. The limit rises
 * to twice that during the wait, so that neither new writes nor a cold start keep a write waiting.
 */
const largeLimit = (waitedMs: number): number => 400 + Math.min(400, waitedMs / 2);

export const burstRemedy =
  "there are too many parallel calls: start fewer at once, use get([keys]) or txn() for several keys, or raise the timeout";

type Counts = readonly [window: OpenRequests, served: number, overflows: number];

/** The place of one request, with all its attempts, in the windows of its client. */
export class BurstPlace {
  readonly #shared: SharedState;
  readonly #signal: AbortSignal;
  readonly #weight: number;
  /** The windows that count this request. */
  readonly #windows: readonly OpenRequests[];
  /** The windows that can still allow a retry. */
  #unused: readonly OpenRequests[];
  /** The counts of those windows when the last attempt left. */
  #before: readonly Counts[] = [];
  #attempt: OpenRequest | undefined;
  /** The namespace that the last response has named. */
  #namespace: string | undefined;

  constructor(shared: SharedState, { body }: StoreRequest, signal: AbortSignal) {
    const { windows, largeWrites } = shared;
    const weight = Math.min(maxWeight, 1 + Math.floor((body?.length ?? 0) / bytesPerWeight));
    this.#shared = shared;
    this.#signal = signal;
    // A request that waits for the caller's stream can stay open without loading the store.
    this.#weight = isUpload(body) ? 0 : weight;
    this.#windows = this.#weight < largeWeight ? windows : [...windows, largeWrites];
    this.#unused = windows;
  }

  /** True if the request must call `waitToBegin`. */
  get isPaced(): boolean {
    return this.#weight >= largeWeight && this.#shared.largeWrites.weight >= largeLimit(0);
  }

  /** True if the client's own requests can explain a refusal of the last attempt. */
  get isExcess(): boolean {
    return this.#exceeded.length > 0;
  }

  /** False if the overflow may be due to the requests of another tenant, or to cancelled ones, which the store never serves. */
  get isOwnExcess(): boolean {
    return this.#exceeded.some(
      ([window, served]) => window === this.#windows[0] && window.served > served,
    );
  }

  /** Requests can overtake each other, so an overflow after the attempt has left counts too. */
  get #exceeded(): Counts[] {
    return this.#before.filter(([window, , overflows]) => window.overflows > overflows);
  }

  /** Counts the next attempt as open, unless it is counted already. */
  take(): void {
    if (this.#attempt) return;
    this.#before = this.#unused.map((window) => [window, window.served, window.overflows]);
    this.#attempt = { weight: this.#weight, sentMs: Date.now() };
    for (const window of this.#windows) window.add(this.#attempt);
  }

  /** @param result that of the attempt, if it has one. */
  release(result?: Response | QuorumKVError): void {
    if (!this.#attempt) return;
    this.#namespace = result && namespaceOf(result);
    const isServed = result !== undefined && !isRetryable(result);
    for (const window of this.#windows) window.remove(this.#attempt, isServed, this.#namespace);
    this.#attempt = undefined;
  }

  /** @throws `overloaded` if the call has too little time left. */
  async waitToBegin(): Promise<void> {
    const { largeWrites } = this.#shared;
    const startMs = Date.now();
    const hasRoom = (): boolean =>
      largeWrites.weight < largeLimit(Date.now() - startMs) ||
      largeWrites.idleMs >= largeWriteProbeMs;
    const deadline = deadlineOf(this.#signal)!;
    const fields = { code: "overloaded", outcome: deadline.outcome, retryable: true } as const;
    if (await this.#takeWhen(hasRoom, Infinity)) return;
    throw new QuorumKVError(`the write was not sent; ${burstRemedy}`, { ...fields, status: 503 });
  }

  /**
   * @param retryAtMs the Unix time of an ordinary retry, which this wait does not delay.
   * @param retryEndMs the Unix time at which `retryMs` is over.
   * @returns false if the call has too little time left.
   */
  waitToRetry(retryAtMs: number, retryEndMs: number): Promise<boolean> {
    // All bindings share the budget, so the burst of one leaves half of it to the other tenants.
    const share = this.#exceeded[0]?.[0] === this.#windows[0] ? 0.5 : 1;
    // In the shared window, the successes of other namespaces say nothing about this one.
    const hasProgress = ([window, served]: Counts): boolean =>
      window.hasServedSince(served, window === this.#windows[0] ? undefined : this.#namespace);
    const mayRetry = (): boolean => {
      const [free] = this.#exceeded.find((each) => hasProgress(each) && !each[0].isFull) ?? [];
      if (!free) return Date.now() >= retryAtMs && this.#shared.retryBudget.trySpend(share);
      this.#unused = this.#unused.filter((window) => window !== free);
      return true;
    };
    return this.#takeWhen(mayRetry, retryEndMs);
  }

  /** Gives up before the deadline, because a write that its deadline cuts off has an unknown outcome. */
  async #takeWhen(mayLeave: () => boolean, untilMs: number): Promise<boolean> {
    const { endMs } = deadlineOf(this.#signal)!;
    const lastMs = Math.min(untilMs, endMs - Math.min(minAttemptMs, (endMs - Date.now()) / 2));
    while (Date.now() < lastMs) {
      if (mayLeave()) {
        this.take();
        return true;
      }
      const turnMs = this.#windows.at(-1)!.takePollTurn();
      await pause(Math.min(turnMs, Math.ceil(lastMs - Date.now())), this.#signal);
    }
    return false;
  }
}
