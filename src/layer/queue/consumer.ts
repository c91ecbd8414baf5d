/** Runs the handler of a queue: for the jobs that are due, or for all jobs as they become due. */
import { type QuorumKV, QuorumKVError } from "../../client/index.ts";
import { abortWith, ignore, pause, stop, until } from "../../client/time.ts";
import type { Tx } from "../attempt.ts";
import { isRetryable, needsList, pauseAfter } from "../errors.ts";
import type { StoreClock } from "./clock.ts";
import { parseReceipt, type Receipt } from "./receipt.ts";

export interface Job<Data> {
  readonly id: string;
  readonly data: Data;
  /** Counts from 1. */
  readonly attempt: number;
  /** Valid until the job is acknowledged, has failed, or is claimed again. Another request or process can use it. */
  readonly receipt: string;
}

/** Writes that take effect together with the acknowledgement, or not at all. The function runs again after a conflict. */
export type Effects = (tx: Tx) => unknown;

/** `signal` aborts at the end of the job's timeout. */
export type Handler<Data> = (
  job: Job<Data>,
  signal: AbortSignal,
) => Effects | void | Promise<Effects | void>;

/** `job` is undefined for an error of the store. */
export type ErrorHandler = (error: unknown, job?: Pick<Job<unknown>, "id" | "attempt">) => void;

export interface ConsumerOptions {
  /** Stops the consumer after the job that is running. */
  readonly signal?: AbortSignal | undefined;
  /** Receives each failed attempt, and each error after which `listen` continues. Default: `console.error`. */
  readonly onError?: ErrorHandler | undefined;
}

export interface DrainResult {
  /** Acknowledged. */
  done: number;
  /** Scheduled for a retry, or turned into a dead letter. */
  failed: number;
  /** Claimed by another consumer before the result was recorded. */
  lost: number;
}

export interface ClaimHooks extends ConsumerOptions {
  /** Receives the errors of the jobs that fail without reaching a handler. */
  readonly onError?: ErrorHandler;
  readonly onListStart?: () => void;
  /** Receives the first jobs of a queue in which none is due, and whether more follow. */
  readonly onIdle?: (waiting: readonly Receipt[], hasMore: boolean) => void;
}

export interface Claimed<Data> {
  readonly job: Job<Data>;
  /** The time, by `performance.now`, from which another consumer may claim the job. */
  readonly endMs: number;
}

/** The queue as a consumer uses it. */
export interface Source<Data> {
  readonly name: string;
  readonly timeoutMs: number;
  claim(hooks: ClaimHooks): Promise<Claimed<Data> | null>;
  ack(receipt: string, effects?: Effects): Promise<boolean>;
  fail(receipt: string, error: unknown): Promise<boolean>;
}

/** The longest pause of an idle listener before a claim. It keeps all listeners from going for a new job together. */
const maxJitterMs = 250;

/** A listener that has lost a job to another one leaves the next jobs to it, for at most this long. */
const maxYieldMs = 2000;

/** An idle listener remembers this many waiting jobs, and then lists the first ones again. */
const maxWaiting = 1000;

const maxTimerMs = 2 ** 31 - 1;

export const jobTimeout = (name: string, id: string, timeoutMs: number): QuorumKVError =>
  new QuorumKVError(
    `job ${id} of ${name} has not finished within its timeout of ${timeoutMs} ms: raise the timeout of the queue, or split the job`,
    { code: "job_timeout" },
  );

const logTo =
  (name: string): ErrorHandler =>
  (error, job) =>
    console.error(
      `quorumkv: ${job ? `attempt ${job.attempt} of job ${job.id}` : "a listener"} of ${name} has failed:`,
      error,
    );

export async function drain<Data>(
  source: Source<Data>,
  handler: Handler<Data>,
  { onError = logTo(source.name), ...hooks }: ClaimHooks,
): Promise<DrainResult> {
  const counts = { done: 0, failed: 0, lost: 0 };
  const count: ErrorHandler = (error, job) => {
    counts.failed++;
    onError(error, job);
  };
  while (!hooks.signal?.aborted) {
    const claimed = await source.claim({ ...hooks, onError: count }).catch((error: unknown) => {
      if (hooks.signal?.aborted && error === hooks.signal.reason) return null;
      throw error;
    });
    if (claimed === null) break;
    counts[await run(source, claimed, handler, onError)]++;
  }
  return counts;
}

async function run<Data>(
  source: Source<Data>,
  { job, endMs }: Claimed<Data>,
  handler: Handler<Data>,
  onError: ErrorHandler,
): Promise<keyof DrainResult> {
  const timeout = new AbortController();
  const { signal } = timeout;
  const overdue = (): QuorumKVError => jobTimeout(source.name, job.id, source.timeoutMs);
  const timer = setTimeout(() => timeout.abort(overdue()), Math.max(0, endMs - performance.now()));
  try {
    // A handler that ignores the signal must not block its consumer.
    const result = await until(signal, (async () => handler(job, signal))());
    const effects =
      typeof result === "function"
        ? (tx: Tx) => until(signal, Promise.resolve(result(tx)))
        : undefined;
    // The job has run, so a short outage must not make it run again.
    for (let failures = 0, mayBeDone = false; ; failures++) {
      try {
        // No other consumer can have the job before the end of its timeout.
        if ((await source.ack(job.receipt, effects)) || (mayBeDone && !signal.aborted))
          return "done";
        break;
      } catch (error) {
        if (!isRetryable(error) || signal.aborted) throw error;
        mayBeDone ||= error.outcome === "unknown";
        await pauseAfter(error, failures, signal).catch(ignore);
      }
    }
  } catch (error) {
    onError(error, job);
    return (await source.fail(job.receipt, error)) ? "failed" : "lost";
  } finally {
    stop(timer);
  }
  onError(overdue(), job);
  return "lost";
}

/** Drains the queue, and then sleeps until its watch shows a job that is due. */
export async function listen<Data>(
  source: Source<Data>,
  kv: QuorumKV,
  clock: StoreClock,
  handler: Handler<Data>,
  { signal, onError = logTo(source.name) }: ConsumerOptions,
): Promise<void> {
  const prefix = `${source.name}:due/`;
  /** The due times by receipt: those of the last list, and of the changes since it began. */
  const waiting = new Map<string, number>();
  const hooks: ClaimHooks = {
    onError,
    onListStart: () => waiting.clear(),
    onIdle(first, hasMore) {
      for (const { text, dueMs } of first) waiting.set(text, dueMs);
      // The jobs behind the list must not be forgotten if all listed ones are deleted.
      if (hasMore) waiting.set("more", first.at(-1)?.dueMs ?? Infinity);
    },
  };
  const leftMs = (): number =>
    waiting.size === 0
      ? Infinity
      : waiting.size > maxWaiting
        ? 0
        : Math.min(...waiting.values()) - clock.earliestMs;
  for (let failures = 0; ; failures++) {
    const round = new AbortController();
    const end = round.signal;
    const detach = abortWith(signal, round);
    let wake = ignore;
    const follow = async (from: number): Promise<void> => {
      for await (const { type, key } of kv.watch({ prefix, from, signal: end })) {
        const receipt = parseReceipt(key.slice(prefix.length));
        if (receipt && type === "put") waiting.set(receipt.text, receipt.dueMs);
        else if (receipt) waiting.delete(receipt.text);
        wake();
      }
    };
    try {
      const { revision } = await kv.list({
        prefix,
        limit: 1,
        consistency: "linearizable",
        signal: end,
      });
      follow(revision).catch((error: unknown) => round.abort(error));
      for (let isWoken = false; ; isWoken = true) {
        const startMs = performance.now();
        const { done, failed } = await drain(source, handler, { ...hooks, signal: end });
        end.throwIfAborted();
        failures = 0;
        // A claim of the other listener takes about as long as the one that was in vain.
        const inVainMs = isWoken && done + failed === 0 ? performance.now() - startMs : 0;
        for (let isLeft = false; !isLeft;) {
          for (let ms = leftMs(); ms > 0; ms = leftMs()) {
            const woken = new Promise<void>((resolve) => (wake = resolve));
            // The watch keeps a process alive, and only a waiting job needs a timer.
            const timer =
              ms < Infinity ? setTimeout(wake, Math.min(Math.ceil(ms), maxTimerMs)) : null;
            await until(end, woken).finally(() => stop(timer));
          }
          const due = [...waiting].filter(([, dueMs]) => dueMs <= clock.earliestMs);
          await pause(Math.min(maxYieldMs, 3 * inVainMs) + maxJitterMs * Math.random(), end);
          isLeft = waiting.size > maxWaiting || due.some(([receipt]) => waiting.has(receipt));
        }
      }
    } catch (error) {
      detach();
      if (signal?.aborted) return;
      round.abort();
      // This throws at once, unless a later attempt can succeed.
      const paused = pauseAfter(error, failures, signal).catch(ignore);
      if (!needsList(error)) onError(error);
      await paused;
    }
  }
}
