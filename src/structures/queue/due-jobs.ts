/** Tells an idle listener when to claim again. It knows the first jobs from the last list, and later changes from a watch. */
import type { QuorumKV } from "../../client/index.ts";
import { ignore, pause, stop, until } from "../../client/time.ts";
import type { StoreClock } from "./clock.ts";
import { parseReceipt, type Receipt } from "./receipt.ts";

/** The longest random pause before a claim. It keeps all listeners from going for a new job together. */
const maxJitterMs = 250;

/** A listener remembers this many jobs, and then lists the first ones again. */
const maxKnown = 2000;

export const maxTimerMs = 2 ** 31 - 1;

export class DueJobs {
  readonly #clock: StoreClock;
  /** The due times by receipt. */
  readonly #known = new Map<string, number>();
  /** The earliest time at which a job that is not known can be due. */
  #unknownMs = Infinity;
  #hasSkipped = false;
  #wake = ignore;

  constructor(clock: StoreClock) {
    this.#clock = clock;
  }

  /** Records the changes after a revision, until the watch fails or the signal aborts. */
  async follow(kv: QuorumKV, prefix: string, from: number, signal: AbortSignal): Promise<void> {
    for await (const { type, key } of kv.watch({ prefix, from, readOmitted: false, signal })) {
      const receipt = parseReceipt(key.slice(prefix.length));
      if (!receipt) continue;
      if (type !== "put") this.#known.delete(receipt.text);
      else if (this.#known.size < maxKnown) this.#known.set(receipt.text, receipt.dueMs);
      else this.#unknownMs = 0;
      this.#wake();
    }
  }

  beginList(): void {
    this.#known.clear();
    this.#unknownMs = Infinity;
    this.#hasSkipped = false;
  }

  endList(first: readonly Receipt[], isComplete: boolean): void {
    for (const { text, dueMs } of first) this.#known.set(text, dueMs);
    if (!isComplete) this.#unknownMs = Math.min(this.#unknownMs, first.at(-1)?.dueMs ?? Infinity);
  }

  /** Ignores jobs of the last list until the listener is idle. */
  skip(jobs: readonly Receipt[]): void {
    for (const { text } of jobs) this.#known.delete(text);
    this.#hasSkipped = jobs.length > 0;
  }

  noteIdle(): void {
    if (!this.#hasSkipped) return;
    this.#unknownMs = 0;
    this.#wake();
  }

  /** Waits for a job that has been due for `yieldMs` and a random pause, without another consumer taking it. */
  async wait(yieldMs: number, signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#untilDue(signal);
      const nowMs = this.#clock.earliestMs;
      const due = [...this.#known].filter(([, dueMs]) => dueMs <= nowMs);
      await pause(yieldMs + maxJitterMs * Math.random(), signal);
      if (this.#unknownMs < nowMs || due.some(([receipt]) => this.#known.has(receipt))) return;
    }
  }

  async #untilDue(signal: AbortSignal): Promise<void> {
    for (;;) {
      const nextMs = Math.min(this.#unknownMs, ...this.#known.values());
      const leftMs = nextMs === Infinity ? Infinity : nextMs - this.#clock.earliestMs;
      if (leftMs <= 0) return;
      const woken = new Promise<void>((resolve) => (this.#wake = resolve));
      // The watch keeps a process alive, and only a waiting job needs a timer.
      const timer =
        leftMs < Infinity ? setTimeout(this.#wake, Math.min(Math.ceil(leftMs), maxTimerMs)) : null;
      await until(signal, woken).finally(() => stop(timer));
    }
  }
}
