/** A watch whose next change can be awaited for a limited time, without losing that change or closing the stream. */
import { hasCode } from "../../client/index.ts";
import { connectionOf } from "../../client/quorumkv.ts";
import { abortWith, ignore, pause, stop, type Timer } from "../../client/time.ts";
import { type Change, type Stream, watchRevisions } from "../../client/watch.ts";
import type { Source } from "./local-copy.ts";

export interface FeedOptions {
  /** Returns the revision after which the watch begins. */
  from(): number;
  /** The pause before the watch opens, in ms. */
  readonly delayMs: number;
  /** Asks for proofs of age within this bound. */
  readonly maxStalenessMs: number | undefined;
}

export class Feed {
  readonly #closed = new AbortController();
  readonly #detach: () => void;
  readonly #changes: Stream;
  #next: Promise<IteratorResult<Change, void>> | null = null;
  #hasArrived = false;
  /** Unlike `Promise.race`, a callback keeps no memory for each wait while the watch is silent. */
  #wake = ignore;

  constructor(source: Source<unknown>, options: FeedOptions) {
    this.#detach = abortWith(source.signal, this.#closed);
    this.#changes = watch({ ...source, signal: this.#closed.signal }, options);
  }

  /**
   * Returns the next change, or null after `waitMs`.
   *
   * @throws QuorumKVError if reconnecting cannot help, or the reason of the signal.
   */
  async take(waitMs: number): Promise<Change | null> {
    const next = (this.#next ??= this.#request());
    let timer: Timer = null;
    if (!this.#hasArrived)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        if (waitMs < Infinity) timer = setTimeout(resolve, waitMs);
      });
    stop(timer);
    if (!this.#hasArrived) return null;
    [this.#next, this.#hasArrived] = [null, false];
    return (await next).value ?? null;
  }

  #request(): Promise<IteratorResult<Change, void>> {
    const next = this.#changes.next();
    const onArrival = (): void => {
      this.#hasArrived = true;
      this.#wake();
    };
    next.then(onArrival, onArrival);
    return next;
  }

  close(): void {
    this.#detach();
    this.#closed.abort();
    this.#changes.return().catch(ignore);
  }
}

async function* watch({ kv, range, clock, signal }: Source<unknown>, options: FeedOptions): Stream {
  const { delayMs, maxStalenessMs } = options;
  if (delayMs > 0) await pause(delayMs, signal);
  const open = (proofs?: { maxStaleness: string; now(): number }): Stream =>
    watchRevisions(connectionOf(kv), { ...range, from: options.from(), signal, proofs });
  if (maxStalenessMs !== undefined) {
    try {
      yield* open({ maxStaleness: `${maxStalenessMs}ms`, now: () => clock.now() });
    } catch (error) {
      // Release 0.14 refuses the parameter. It still pushes the changes, and lists prove the age.
      if (!hasCode(error, "bad_parameter")) throw error;
    }
  }
  yield* open();
}
