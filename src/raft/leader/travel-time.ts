/**
 * Estimates how long a large AppendEntries needs to reach one follower (docs/internals/raft-rules.md, L17). Smaller
 * messages overtake it, so their rejection shows its loss only after that time. A wrong estimate costs a second copy
 * or a delay, and never safety. A batcher estimates its large writes in the same way (W6).
 */

/** The rate of a link that has not been measured: 1 MB/s. */
const assumedBytesPerMs = 1000;

/** The duration of a smaller message says more about the round trip than about the rate. */
export const minMeasuredBytes = 256 * 1024;

/** A message may take this many times as long as the last one, since it may have to share the link with another. */
const tolerance = 2;

/** The range of the time that a message is allowed. */
interface TravelLimits {
  readonly minMs: number;
  readonly maxMs: number;
}

export class TravelTime {
  readonly #limits: TravelLimits;
  /** The last measured message; null before the first. */
  #last: { readonly bytes: number; readonly ms: number } | null = null;
  /** The time that two measured messages in a row have needed, or an overdue one. */
  #lastingMs = 0;

  constructor(limits: TravelLimits) {
    this.#limits = limits;
  }

  /** True if a measurement lets a loss show within twice the least time, however many bytes are in flight. */
  get isShort(): boolean {
    return this.#last !== null && this.#last.ms <= this.#limits.minMs;
  }

  /** Records that a message has taken `ms`, or at least that long if it is overdue. */
  record(bytes: number, ms: number, { isOverdue = false } = {}): void {
    if (bytes < minMeasuredBytes) return;
    this.#lastingMs = isOverdue ? ms : Math.min(ms, this.#last?.ms ?? 0);
    this.#last = { bytes, ms };
  }

  forget(): void {
    this.#last = null;
  }

  /**
   * The time after which a message is overdue, in ms.
   *
   * @param inflightBytes the size of all messages in flight, including this one.
   */
  allowedMs(bytes: number, inflightBytes: number): number {
    const { minMs, maxMs } = this.#limits;
    const last = this.#last;
    let ms = inflightBytes / assumedBytesPerMs;
    if (last !== null) {
      // A cold start or a stall may have delayed the last message, and such a delay neither repeats nor grows with the size.
      const limitMs = Math.max(ms, tolerance * this.#lastingMs);
      ms = Math.min(limitMs, (tolerance * last.ms * bytes) / last.bytes);
    }
    return Math.min(Math.max(Math.ceil(ms), minMs), maxMs);
  }
}
