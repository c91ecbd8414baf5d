/**
 * Decides when a copy must poll, because its watch does not prove that the copy is young enough.
 *
 * A store that has lost all storage uses its revisions again, and a resumed watch cannot notice that. So the proofs of a stream
 * count only if a list has succeeded after the stream was opened, or just before. The poll of several pages compares only
 * revisions, so after a long silence it also checks that the namespace is the same.
 */
import type { Clock } from "./clock.ts";

/** A poll is due at a random age in this range, as a fraction of the bound. The store sends a proof after each fifth of it. */
const dueAge = { min: 0.475, max: 0.525 };

/** A poll accepts a cached list of a quarter of the bound, but at most of this age, in ms. */
const maxCachedMs = 2000;

/** A list vouches for the streams that are opened up to this much later, in ms. */
const listVouchesMs = 2000;

/**
 * A slow start, clock drift or a jump of the clock makes all later proofs of a stream late. So a poll replaces a stream
 * that is not silent, but only with this probability, because a fault makes all copies poll at the same time.
 */
const replacedShare = 1 / 8;

/** A copy of several pages waits for its watch for this many times the duration of its load, before it is loaded again. */
const loadPatience = 3;

/** No operator replaces a lost namespace, and overtakes its revision, in less than this time, in ms. */
const minReplacementMs = 10_000;

export class PollPlan {
  /** The age of a cached list that a poll accepts. */
  readonly cachedMs: number;
  readonly #clock: Clock;
  readonly #dueAgeMs: number;
  /** True if a stream has sent anything since the last list. */
  #isHeard = false;
  /** True while a new stream waits for a list that vouches for it. */
  #isInDoubt = false;
  /** The duration of the last load. */
  #loadMs = 0;
  /** These are times of the clock. */
  #provedMs = -Infinity;
  #loadedMs = -Infinity;
  #listedMs = -Infinity;
  #notBeforeMs = -Infinity;
  #outageEndMs = -Infinity;

  /** @param boundMs Infinity for a copy that never polls. */
  constructor(clock: Clock, boundMs: number) {
    this.#clock = clock;
    this.#dueAgeMs = boundMs * (dueAge.min + (dueAge.max - dueAge.min) * Math.random());
    this.cachedMs = Math.floor(Math.min(boundMs / 4, maxCachedMs));
  }

  /** The time until the next poll, in ms. */
  get waitMs(): number {
    if (this.#dueAgeMs === Infinity) return Infinity;
    const dueMs = this.#isInDoubt ? -Infinity : this.#provedMs + this.#dueAgeMs;
    return Math.max(dueMs, this.#notBeforeMs) - this.#clock.now();
  }

  noteProof(provedMs: number): void {
    this.#provedMs = Math.max(this.#provedMs, provedMs);
  }

  /** Notes a message of the stream that was requested at `sentMs`. Returns true if its proofs count. */
  noteStream(sentMs: number): boolean {
    this.#isInDoubt ||= sentMs > this.#listedMs + listVouchesMs;
    this.#isHeard = !this.#isInDoubt;
    return !this.#isInDoubt;
  }

  noteLoad(beganMs: number): void {
    this.#loadedMs = this.#clock.now();
    this.#loadMs = this.#loadedMs - beganMs;
  }

  /** Notes a successful load or poll. Returns true if the stream should be replaced. */
  noteList(): boolean {
    const isReplaced = this.#isHeard && Math.random() < replacedShare;
    this.#isHeard = this.#isInDoubt = false;
    this.#listedMs = this.#clock.now();
    // The watch gets its turn, also if each poll takes longer than the bound.
    this.#notBeforeMs = this.#listedMs + (this.cachedMs / 2) * (0.5 + Math.random());
    return isReplaced;
  }

  noteFailure(pauseMs: number): void {
    this.#notBeforeMs = this.#outageEndMs = this.#clock.now() + pauseMs;
  }

  /** True if a copy of several pages that is behind should be loaded again. During an outage, its watch has had no chance. */
  get needsLoad(): boolean {
    const waitedMs = Math.min(this.#unprovedMs, this.#clock.now() - this.#outageEndMs);
    return waitedMs >= loadPatience * this.#loadMs;
  }

  /** True if another namespace may have taken the name since the last proof. */
  get mayBeReplaced(): boolean {
    return this.#unprovedMs > minReplacementMs;
  }

  get #unprovedMs(): number {
    return this.#clock.now() - Math.max(this.#provedMs, this.#loadedMs);
  }
}
