/**
 * Runs the handler for one claimed job, and records its result.
 *
 * A handler can also extend or end its job through the queue, with any client. The queue finds the running job by its
 * receipt, so that the consumer follows the change, and does not mistake it for a timeout.
 */
import { hasCode } from "../../client/index.ts";
import { abortWith, ignore, stop, type Timer, until } from "../../client/time.ts";
import { isRetryable, pauseAfter } from "../errors.ts";
import type { Patience } from "./patience.ts";
import type { Receipt } from "./receipt.ts";
import {
  type Claim,
  type Effects,
  type Hold,
  type Job,
  jobTimeout,
  type Transitions,
} from "./transitions.ts";

/** `signal` aborts at the end of the job's timeout. */
export type Handler<Data> = (
  job: Job<Data>,
  signal: AbortSignal,
) => Effects | void | Promise<Effects | void>;

/** `job` is undefined for an error of the store, which only a listener passes on. */
export type ErrorHandler = (error: unknown, job?: Pick<Job<unknown>, "id" | "attempt">) => void;

/** Receives a failed attempt. `isLast` is true if the job becomes a dead letter. */
export type Report = (
  error: unknown,
  job: Pick<Job<unknown>, "id" | "attempt">,
  isLast: boolean,
) => void;

export type Result = "done" | "failed" | "lost";

/** The jobs that run in this isolate, by their first and their current receipt. */
const running = new Map<string, RunningJob<unknown>>();

/** A Worker's request can be cancelled at any point, and then leaves its jobs in the map for this long. */
const forgetAfterMs = 60_000;

/** The timeout waits this long for the response to an extension. */
const extensionGraceMs = 2000;

export const findRunning = (receipt: Receipt): RunningJob<unknown> | undefined =>
  running.get(receipt.text);

/** Pauses before a retry, until one of two signals aborts. */
async function pauseUntilEither(
  error: unknown,
  failures: number,
  ...signals: AbortSignal[]
): Promise<void> {
  const either = new AbortController();
  const detachers = signals.map((signal) => abortWith(signal, either));
  await pauseAfter(error, failures, either.signal).catch(ignore);
  for (const detach of detachers) detach();
}

export class RunningJob<Data> {
  /** Resolves when the handler returns or throws, also after its timeout. Null unless the handler runs. */
  handlerEnd: Promise<unknown> | null = null;
  readonly #jobs: Transitions<Data>;
  readonly #claim: Claim;
  readonly #patience: Patience;
  readonly #timeout = new AbortController();
  #job: Pick<Job<unknown>, "id" | "attempt" | "receipt">;
  #hold: Hold;
  #timer: Timer = null;
  #result: Result | undefined;
  /** True if the consumer has stopped during an outage. The job then returns after its timeout. */
  #isAbandoned = false;
  /** The last extension, which changes the receipt. Every other step waits for it. */
  #extension: Promise<unknown> = Promise.resolve();
  #pendingExtensions = 0;
  /** The calls that are ending the job. */
  readonly #endings = new Set<Promise<boolean>>();

  constructor(jobs: Transitions<Data>, claim: Claim, patience: Patience) {
    const { id, attempts, text } = claim.receipt;
    this.#jobs = jobs;
    this.#claim = claim;
    this.#patience = patience;
    this.#hold = claim;
    this.#job = { id, attempt: attempts, receipt: text };
  }

  /** @throws QuorumKVError if the store has not recorded the result. */
  async run(handler: Handler<Data>, report: Report): Promise<Result> {
    const [jobs, { signal }, { limits }] = [this.#jobs, this.#timeout, this.#patience];
    this.#register();
    this.#startTimer();
    try {
      const handled = jobs.toJob(this.#claim, limits).then((job) => {
        this.#job = job;
        // The timer may not have fired yet, for example if other handlers have blocked the thread.
        jobs.checkHold(this.#hold);
        return this.#result ? undefined : handler(job, signal);
      });
      this.handlerEnd = handled.catch(ignore).then(() => (this.handlerEnd = null));
      const result = await until(signal, handled);
      const effects: Effects | undefined =
        typeof result === "function"
          ? (tx) => until(signal, Promise.resolve(result(tx)))
          : undefined;
      await this.#afterEndings();
      if (effects && this.#result === "done")
        throw new Error(
          `job ${this.#job.id} is acknowledged already, so the writes that the handler returns do not commit`,
        );
      await this.#record("done", (receipt) => jobs.ack(receipt, limits, effects), !!effects);
      // Before the timeout, only a deliberate call can have ended the job.
      if (!this.#result && signal.aborted) report(signal.reason, this.#job, false);
    } catch (error) {
      if (this.#isAbandoned) throw error;
      const isTimeout = signal.aborted && error === signal.reason;
      const isLast =
        !this.#result && jobs.retryPauseMs(this.#claim.receipt.attempts, error) === undefined;
      if (!(isTimeout && this.#result)) report(error, this.#job, isLast);
      await this.#afterEndings();
      await this.#record("failed", (receipt) => jobs.fail(receipt, limits, error));
    } finally {
      stop(this.#timer);
      for (const { receipt } of [this.#claim, this.#hold]) running.delete(receipt.text);
    }
    return this.#result ?? "lost";
  }

  #register(): void {
    const limitMs = performance.now() - forgetAfterMs;
    for (const [receipt, job] of running) if (job.#hold.endMs < limitMs) running.delete(receipt);
    running.set(this.#claim.receipt.text, this);
  }

  /** An extension does not touch the timer, which belongs to the consumer's request. */
  #startTimer(): void {
    const { endMs, timeoutMs, receipt } = this.#hold;
    const expire = (): void => {
      if (this.#hold.endMs > endMs) this.#startTimer();
      else this.#timeout.abort(jobTimeout(this.#jobs.settings.name, receipt.id, timeoutMs));
    };
    // An extension that is under way may have succeeded already.
    const onTimeout = (): void => {
      if (this.#pendingExtensions === 0 || this.#hold.endMs > endMs) expire();
      else this.#timer = setTimeout(expire, extensionGraceMs);
    };
    this.#timer = setTimeout(onTimeout, Math.max(0, endMs - performance.now()));
  }

  #afterEndings(): Promise<unknown> {
    return until(this.#timeout.signal, Promise.allSettled(this.#endings)).catch(ignore);
  }

  /**
   * Retries until the timeout, so that a short outage neither runs the job again nor loses its error. After a stop, it gives
   * up at the first request that fails after the grace period.
   */
  async #record(
    result: Result,
    step: (receipt: Receipt) => Promise<boolean>,
    hasEffects = false,
  ): Promise<void> {
    const [{ signal }, graceEnd] = [this.#timeout, this.#patience.signal()];
    // A step without writes of the handler only waits for the store, which has then failed for the whole period.
    const cutOff = hasEffects ? undefined : graceEnd;
    let lastError: unknown;
    for (let failures = 0, mayBeRecorded = false; !this.#result; failures++) {
      try {
        await until(failures > 0 ? cutOff : undefined, this.end(result, step));
        // No other consumer can have the job before the end of its timeout.
        if (mayBeRecorded && performance.now() < this.#hold.endMs) this.#result ??= result;
        return;
      } catch (error) {
        // The timeout has only ended the retries.
        if (signal.aborted && error === signal.reason) throw lastError ?? error;
        if (!isRetryable(error) || signal.aborted) throw error;
        lastError = error;
        mayBeRecorded ||= error.outcome === "unknown";
        if (hasCode(error, "precondition_failed")) {
          await pauseAfter(error, failures, signal).catch(ignore);
          continue;
        }
        if (!graceEnd.aborted) {
          this.#patience.report(error);
          await pauseUntilEither(error, failures, signal, graceEnd);
          if (!cutOff?.aborted) continue;
        }
        this.#isAbandoned = true;
        throw error;
      }
    }
  }

  /** Runs a step that ends the job, with the current receipt. */
  async end(result: Result, step: (receipt: Receipt) => Promise<boolean>): Promise<boolean> {
    const ending = this.#extension.then(async () => {
      const hasEnded = await step(this.#hold.receipt);
      if (hasEnded) this.#result = result;
      return hasEnded;
    });
    this.#endings.add(ending);
    return ending.finally(() => this.#endings.delete(ending));
  }

  noteCancelled(): void {
    this.#result = "lost";
  }

  /** Runs a step that extends the job, with the current receipt, unless the job is overdue or ending. */
  async extend(
    step: (receipt: Receipt, patience: Patience) => Promise<Hold | undefined>,
  ): Promise<Hold | undefined> {
    if (this.#endings.size > 0 || this.#timeout.signal.aborted) return undefined;
    const extension = this.#extension.then(async () => {
      const [old, next] = [this.#hold, await step(this.#hold.receipt, this.#patience)];
      if (!next) return undefined;
      if (old.receipt.text !== this.#claim.receipt.text) running.delete(old.receipt.text);
      running.set(next.receipt.text, this);
      this.#hold = next.endMs > old.endMs ? next : { ...old, receipt: next.receipt };
      Reflect.set(this.#job, "receipt", next.receipt.text);
      return this.#timeout.signal.aborted ? undefined : next;
    });
    this.#pendingExtensions++;
    this.#extension = extension.catch(ignore).then(() => this.#pendingExtensions--);
    return extension;
  }
}
