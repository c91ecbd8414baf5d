/**
 * The methods of a queue, for a client or a transaction.
 *
 * Invariant: a handler runs at least once, unless the job becomes a dead letter. The writes that it returns commit at most
 * once, because their transaction deletes the key of the receipt, and has that key as a condition.
 */
import { type CallOptions, type QuorumKV, QuorumKVError } from "../../client/index.ts";
import type { Attempt, Tx } from "../attempt.ts";
import type { Layout } from "../collection/layout.ts";
import { Collection } from "../collection/records.ts";
import { describe, isRetryable, pauseAfter } from "../errors.ts";
import { parseJson } from "../json.ts";
import { encodeId } from "../keys.ts";
import {
  checkDuration,
  checkFunction,
  checkNames,
  type Duration,
  type Limits,
  limitsOf,
} from "../options.ts";
import { decode, encode, type Schema } from "../schema.ts";
import { clientOf, runAttempts } from "../transact.ts";
import { warnOnce } from "../warnings.ts";
import { clockOf, type StoreClock } from "./clock.ts";
import {
  type Claimed,
  type ClaimHooks,
  type ConsumerOptions,
  drain,
  type DrainResult,
  type Effects,
  type Handler,
  type Job,
  jobTimeout,
  listen,
  type Source,
} from "./consumer.ts";
import { checkReceipt, formatReceipt, parseReceipt, type Receipt } from "./receipt.ts";

export interface DeadLetter {
  readonly data: unknown;
  readonly attempts: number;
  readonly error: string;
}

export interface EnqueueOptions extends CallOptions {
  readonly delay?: Duration | undefined;
  /** Of all jobs with this text, the queue accepts one within `onceFor`. */
  readonly once?: string | undefined;
}

/** The checked definition of a queue. */
export interface Settings<Data> {
  readonly name: string;
  readonly schema: Schema<unknown, Data>;
  readonly timeoutMs: number;
  readonly retriesMs: readonly number[];
  readonly onceForMs: number;
  readonly dead: Layout<DeadLetter>;
}

/** After a conflict, a consumer picks at random among this many of the oldest jobs. */
const spread = 64;

/** A dead letter with a job of this size still fits into a transaction. */
const maxJobBytes = 128 * 1024;

export const checkTimeout = (timeout: Duration): number =>
  checkDuration("timeout", timeout, "1ms", "12h");

export class Queue<Input, Data> {
  /** The jobs that have no attempt left, by id. */
  readonly dead: Collection<DeadLetter, DeadLetter>;
  readonly #store: QuorumKV | Tx;
  readonly #kv: QuorumKV;
  readonly #clock: StoreClock;
  readonly #settings: Settings<Data>;
  readonly #due: string;
  /** True from a conflict until the queue has no job that is due. */
  #hasRivals = false;

  constructor(store: QuorumKV | Tx, settings: Settings<Data>) {
    this.#store = store;
    this.#kv = clientOf(store);
    this.#clock = clockOf(this.#kv);
    this.#settings = settings;
    this.#due = `${settings.name}:due/`;
    this.dead = new Collection(store, settings.dead);
  }

  /** Returns the id of the job, or null if there has been a job with the same `once`. */
  async enqueue(data: Input, options: EnqueueOptions = {}): Promise<string | null> {
    const { name, schema, onceForMs } = this.#settings;
    const limits = limitsOf("enqueue", options, "delay", "once");
    const delayMs = checkDuration("delay", options.delay ?? 0, "0s", "3660d");
    const marker = options.once === undefined ? null : `${name}:once/${encodeId(options.once)}`;
    const id: string = crypto.randomUUID();
    const add = async (tx: Attempt): Promise<string | null> => {
      const { text } = await encode(schema, name, data, ({ message }) =>
        warnOnce(tx.kv, message, `JSON of ${name}`),
      );
      if (new TextEncoder().encode(text).length > maxJobBytes) {
        const message =
          "a job can have at most 128 KiB of JSON: store its data in a key, and enqueue that key";
        throw new QuorumKVError(message, { code: "value_too_large" });
      }
      if (marker !== null) {
        if ((await tx.read([marker]))[0]) return null;
        tx.put(marker, id, { ttl: `${onceForMs}ms` });
      }
      tx.put(this.#dataKey(id), text, { contentType: "application/json" });
      tx.put(
        this.#due + formatReceipt(this.#clock.tick() + delayMs, delayMs > 0 ? 0 : "new", id),
        "",
      );
      return id;
    };
    return runAttempts(this.#store, limits, (tx) => tx.inTurn(() => add(tx)));
  }

  /**
   * Returns a job that is due, or null. The attempt counts now, so that a job that kills its consumer ends too.
   *
   * @param options `timeout` replaces that of the queue for this job. Only `signal` limits the call.
   */
  async claim(options: CallOptions = {}): Promise<Job<Data> | null> {
    checkNames("claim", options, ["timeout", "signal"]);
    const { timeout, signal } = options;
    const timeoutMs = timeout === undefined ? this.#settings.timeoutMs : checkTimeout(timeout);
    return (await this.#claim(timeoutMs, { signal }, signal))?.job ?? null;
  }

  /** @param commitSignal aborts the write of the claim too, which can cost the job an attempt. */
  async #claim(
    timeoutMs: number,
    hooks: ClaimHooks,
    commitSignal?: AbortSignal,
  ): Promise<Claimed<Data> | null> {
    const { name, schema, retriesMs } = this.#settings;
    for (;;) {
      const old = await this.#pick(hooks);
      if (old === null) return null;
      const { id, attempts } = old;
      if (attempts > retriesMs.length) {
        const error = jobTimeout(name, id, timeoutMs);
        if (await this.#fail(old, error, () => ({ signal: hooks.signal })))
          hooks.onError?.(error, { id, attempt: attempts });
        continue;
      }
      const [attempt, key] = [attempts + 1, this.#dataKey(id)];
      const endMs = performance.now() + timeoutMs;
      const receipt = formatReceipt(this.#clock.latestMs + timeoutMs, attempt, id);
      const text = await this.#take(old, receipt, endMs, commitSignal);
      this.#hasRivals ||= text === null;
      if (text === null) continue;
      try {
        return { job: { id, data: await decode(schema, key, text), attempt, receipt }, endMs };
      } catch (error) {
        // During a deployment, a newer consumer may understand the job at its next attempt.
        hooks.onError?.(error, { id, attempt });
        await this.fail(receipt, error, { signal: commitSignal });
      }
    }
  }

  /**
   * Moves a job to its new receipt, and returns its data; null if another consumer was faster. It repeats a claim whose
   * outcome is unknown, because the job would lose an attempt without having run.
   */
  async #take(
    old: Receipt,
    receipt: string,
    endMs: number,
    signal: AbortSignal | undefined,
  ): Promise<string | null> {
    const [key, read] = [this.#dataKey(old.id), { consistency: "linearizable", signal } as const];
    for (let failures = 0, mayBeMine = false; ; failures++) {
      try {
        const taken = await this.#move(old, receipt, { signal }).get(key, "text").commit();
        if (!taken.succeeded && !(mayBeMine && (await this.#kv.has(this.#due + receipt, read))))
          return null;
        mayBeMine = true;
        const text = taken.succeeded ? taken.results[2].entry?.value : null;
        return text ?? (await this.#kv.get(key, read)) ?? "";
      } catch (error) {
        mayBeMine ||= isRetryable(error) && error.outcome === "unknown";
        if (!mayBeMine || performance.now() >= endMs) throw error;
        await pauseAfter(error, failures, signal);
      }
    }
  }

  /** Returns a job that is due. */
  async #pick({ signal, onListStart, onIdle }: ClaimHooks): Promise<Receipt | null> {
    onListStart?.();
    const prefix = this.#due;
    const page = await this.#kv.list({
      prefix,
      limit: spread,
      consistency: "linearizable",
      signal,
    });
    const first = page.keys.flatMap(({ name }) => parseReceipt(name.slice(prefix.length)) ?? []);
    if (first.length > 0) await this.#refreshClock(() => ({ signal }));
    const due = first.filter(({ dueMs }) => dueMs <= this.#clock.earliestMs);
    if (due.length > 0) return due[this.#hasRivals ? Math.floor(Math.random() * due.length) : 0]!;
    this.#hasRivals = false;
    onIdle?.(first, !page.list_complete);
    return null;
  }

  /** Ends a job. Returns false, and writes nothing, if the receipt is no longer valid. */
  async ack(receipt: string, effects?: Effects, options: CallOptions = {}): Promise<boolean> {
    if (effects !== undefined) checkFunction("the second argument of ack", effects);
    return this.#end(checkReceipt(receipt), limitsOf("ack", options), effects);
  }

  async #end(
    { text, id }: Receipt,
    limits: Limits,
    effects?: (tx: Attempt) => unknown,
  ): Promise<boolean> {
    const key = this.#due + text;
    let isFirst = true;
    return runAttempts(this.#kv, limits, async (tx) => {
      // Only a conflict needs the read, to learn whether the receipt has caused it.
      if (isFirst) tx.require({ key, exists: true });
      else if (!(await tx.read([key]))[0]) return false;
      isFirst = false;
      try {
        await effects?.(tx);
      } catch (error) {
        // The writes may fail only because another consumer has committed them.
        await tx.confirm();
        throw error;
      }
      tx.delete(key);
      tx.delete(this.#dataKey(id));
      return true;
    });
  }

  /** Schedules the next attempt, or turns the job into a dead letter. Returns false if the receipt is no longer valid. */
  async fail(receipt: string, error: unknown, options: CallOptions = {}): Promise<boolean> {
    return this.#fail(checkReceipt(receipt), error, limitsOf("fail", options));
  }

  async #fail(receipt: Receipt, error: unknown, limits: Limits): Promise<boolean> {
    const { id, attempts } = receipt;
    const waitMs = this.#settings.retriesMs[attempts - 1];
    if (waitMs !== undefined) {
      await this.#refreshClock(limits);
      // The random part spreads the retries of jobs that have failed together.
      const next = formatReceipt(
        this.#clock.earliestMs + waitMs * (1 + Math.random() / 4),
        attempts,
        id,
      );
      return (await this.#move(receipt, next, limits()).commit()).succeeded;
    }
    return this.#end(receipt, limits, async (tx) => {
      const text = (await tx.get(this.#dataKey(id))) ?? "";
      const data = parseJson(text);
      const letter = {
        data: data === undefined ? text : data,
        attempts,
        error: describe(error).slice(0, 1000),
      };
      tx.put(this.#settings.dead.keyOf(id), letter);
    });
  }

  /** Runs jobs until none is due, or the signal aborts. For a cron trigger or `waitUntil`. */
  async drain(handler: Handler<Data>, options: ConsumerOptions = {}): Promise<DrainResult> {
    return drain(this.#source("drain", handler, options), handler, options as ClaimHooks);
  }

  /** Runs jobs as they become due, also across outages, until the signal aborts. For a process. */
  async listen(handler: Handler<Data>, options: ConsumerOptions = {}): Promise<void> {
    return listen(
      this.#source("listen", handler, options),
      this.#kv,
      this.#clock,
      handler,
      options,
    );
  }

  #source(method: string, handler: Handler<Data>, options: ConsumerOptions): Source<Data> {
    checkNames(method, options, ["signal", "onError"]);
    // Each job would otherwise fail, and use up its attempts.
    checkFunction(`the handler of ${method}`, handler);
    const { name, timeoutMs } = this.#settings;
    return {
      name,
      timeoutMs,
      claim: (hooks) => this.#claim(timeoutMs, hooks),
      ack: (receipt, effects) => this.ack(receipt, effects),
      fail: (receipt, error) => this.fail(receipt, error),
    };
  }

  #move(from: Receipt, to: string, options: CallOptions) {
    const key = this.#due + from.text;
    return this.#kv
      .txn(options)
      .check({ key, exists: true })
      .delete(key)
      .put(this.#due + to, "");
  }

  #refreshClock(limits: Limits): Promise<void> {
    return this.#clock.refresh(`${this.#settings.name}:clock`, limits);
  }

  #dataKey(id: string): string {
    return `${this.#settings.name}:data/${id}`;
  }
}
