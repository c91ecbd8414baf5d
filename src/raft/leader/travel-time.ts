/**
 * Estimates how long a large AppendEntries needs to reach one follower (docs/internals/raft-rules.md, L17). Smaller
 * messages overtake it, so their rejection shows its loss only after that time. A wrong estimate costs a second copy
 * or a delay, and never safety.
 */

import type { RaftConfig } from "../config.ts";

/** The rate of a link that has not been measured: 1 MB/s. */
const assumedBytesPerMs = 1000;

/** The duration of a smaller message says more about the round trip than about the rate. */
const minMeasuredBytes = 256 * 1024;

/** A message may take this many times as long as the last one, since it may have to share the link with another. */
const tolerance = 2;

export type TravelLimits = Pick<RaftConfig, "heartbeatMs" | "electionMaxMs">;

export class TravelTime {
  readonly #limits: TravelLimits;
  /** The last measured message; null before the first. */
  #last: { readonly bytes: number; readonly ms: number } | null = null;

  constructor(limits: TravelLimits) {
    this.#limits = limits;
  }

  /** Records that a message has taken `ms`, or at least that long if it is overdue. */
  record(bytes: number, ms: number): void {
    if (bytes >= minMeasuredBytes) this.#last = { bytes, ms };
  }

  /**
   * The time after which a message is overdue, in ms.
   *
   * @param inflightBytes the size of all messages in flight, including this one.
   */
  allowedMs(bytes: number, inflightBytes: number): number {
    const { heartbeatMs, electionMaxMs } = this.#limits;
    const last = this.#last;
    let ms = inflightBytes / assumedBytesPerMs;
    if (last !== null) {
      // A cold start or a stall may have delayed the last message, and such a delay does not grow with the size.
      const limitMs = Math.max(ms, tolerance * last.ms);
      ms = Math.min(limitMs, (tolerance * last.ms * bytes) / last.bytes);
    }
    return Math.min(Math.max(Math.ceil(ms), heartbeatMs), electionMaxMs);
  }
}
