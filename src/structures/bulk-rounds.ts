/**
 * Sends many batches of keys, several at once: for the adapters, `buildIndexes`, `rewrite` and a restore from the history.
 *
 * Each round waits for the previous one, and its size follows from that one's time (client/rounds.ts). So a slow link, a slow
 * leader or a failover makes the next round smaller, down to one batch.
 */
import { nextRoundSize } from "../client/rounds.ts";

const maxRoundBytes = 1_000_000;

/** The time that a round should take. With longer rounds, a slow leader counts as overloaded, and refuses other clients' writes. */
const writeRoundMs = 750;

/** The time that a round may take beyond that of a single batch. Near the leader, almost all of a round is spent in its queue. */
const maxQueueMs = 400;

/** The condition and the write of a small key take about this many bytes. */
export const bytesPerKey = 200;

export interface Load {
  /** An estimate of the bytes that the batch transfers. */
  readonly bytes: number;
  /** The keys that other batches may write too. Batches that share one run in their order. */
  readonly claims?: readonly string[];
}

export class Rounds<Batch> {
  readonly #maxParallel: number;
  readonly #loadOf: (batch: Batch) => Load;
  readonly #beginsAlone: boolean;
  #maxBytes: number;
  #targetMs = writeRoundMs;

  /** @param firstBytes the size of the first round. By default, one batch measures the link alone. */
  constructor(maxParallel: number, loadOf: (batch: Batch) => Load, firstBytes = 0) {
    this.#maxBytes = firstBytes;
    this.#beginsAlone = firstBytes === 0;
    this.#maxParallel = maxParallel;
    this.#loadOf = loadOf;
  }

  /** Lets the next round have a single batch. */
  slowDown(): void {
    this.#maxBytes = 0;
  }

  /** Runs the first batches, at least one. Returns their results when all have ended. */
  async runOne<Result>(
    batches: readonly Batch[],
    run: (batch: Batch, place: number) => Promise<Result>,
  ): Promise<PromiseSettledResult<Result>[]> {
    const claimed = new Set<string>();
    let [count, total] = [0, 0];
    for (const batch of batches.slice(0, this.#maxParallel)) {
      const { bytes, claims = [] } = this.#loadOf(batch);
      const fits = total + bytes <= this.#maxBytes && !claims.some((key) => claimed.has(key));
      if (count > 0 && !fits) break;
      [count, total] = [count + 1, total + bytes];
      for (const key of claims) claimed.add(key);
    }
    const startMs = Date.now();
    const results = await Promise.allSettled(batches.slice(0, count).map(run));
    if (total === 0) return results;
    if (this.#beginsAlone)
      this.#targetMs = Math.min(this.#targetMs, Date.now() - startMs + maxQueueMs);
    this.#maxBytes = nextRoundSize(total, startMs, maxRoundBytes, this.#targetMs);
    return results;
  }

  /** Runs all batches, and yields their results in order. It reads one round ahead, and ends after a round with a failure. */
  async *runAll<Result>(
    batches: AsyncIterable<Batch> | Iterable<Batch>,
    run: (batch: Batch) => Promise<Result>,
  ): AsyncGenerator<Awaited<Result>, undefined> {
    const waiting: Batch[] = [];
    let bytes = 0;
    const next = async (): Promise<Result[]> => {
      const results = await this.runOne(waiting, run);
      for (const batch of waiting.splice(0, results.length)) bytes -= this.#loadOf(batch).bytes;
      return results.map((result) => {
        if (result.status === "rejected") throw result.reason;
        return result.value;
      });
    };
    for await (const batch of batches) {
      waiting.push(batch);
      bytes += this.#loadOf(batch).bytes;
      while (waiting.length === this.#maxParallel || bytes > this.#maxBytes) yield* await next();
    }
    while (waiting.length > 0) yield* await next();
  }
}
