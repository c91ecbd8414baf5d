/**
 * The loop that keeps a copy current, for mirrors and for the `watch` of collections. It lists the range, and then applies the
 * changes of a watch. It lists again only if the watch has missed changes.
 *
 * A copy with a bound also needs proofs of its age, which the watch normally brings. Whatever keeps them from arriving has
 * one remedy: the loop polls, while the watch stays open or reconnects. Polls and changes take turns, so nothing interleaves.
 */
import { QuorumKVError } from "../../client/index.ts";
import { backoffMs, pause } from "../../client/time.ts";
import type { Change } from "../../client/watch.ts";
import { isTransient, needsList } from "../errors.ts";
import { Feed } from "./feed.ts";
import { LocalCopy, readRevision, type Source, type Update } from "./local-copy.ts";

export interface SyncOptions {
  /** The age that the copy should stay below. Without it, the loop asks for no proofs, and never polls. */
  readonly maxStalenessMs?: number;
  /** Receives each error, and throws to end the loop. */
  onError(error: unknown): void;
}

/** These times are fractions of the bound. The age of a healthy watch stays below 0.35, plus a round trip. */
const polls = { dueAtAge: 0.5, jitter: 0.05, minPause: 0.125, cacheBound: 0.25 };

/**
 * A slow start, clock drift or a jump of the clock makes all later proofs of a stream late. So a poll replaces a stream
 * that is not silent, but only with this probability, because a fault makes all copies poll at the same time.
 */
const replacedShare = 1 / 8;

/** A copy of several pages waits for its watch for this many times the duration of its load, before it is loaded again. */
const loadPatience = 4;

/** The clock of the store may run faster than that of the client by this fraction. */
const maxDrift = 1e-4;

/** Yields after each list and each change: an update, or null if the copy is between two revisions. */
export async function* sync<Value>(
  source: Source<Value>,
  options: SyncOptions,
): AsyncGenerator<Update<Value> | null, never, undefined> {
  const loop = new SyncLoop(source, options);
  try {
    for (;;) yield await loop.next();
  } finally {
    loop.closeFeed();
  }
}

class SyncLoop<Value> {
  readonly #source: Source<Value>;
  readonly #options: SyncOptions;
  /** Infinity without a bound. */
  readonly #boundMs: number;
  /** Null until the first list, and after the watch has missed changes. */
  #copy: LocalCopy<Value> | null = null;
  #feed: Feed | null = null;
  #feedDelayMs = 0;
  /** True if the watch has sent anything since the last poll. */
  #isHeard = false;
  #listFailures = 0;
  #watchFailures = 0;
  /** The times below are by the clock of the source. */
  #provedMs = -Infinity;
  #noPollBeforeMs = -Infinity;
  /** The start of the last load, or the end of the last outage. The watch has had no chance before. */
  #waitingSinceMs = -Infinity;
  /** The duration of the last load. */
  #loadMs = 0;
  readonly #dueAtAge = polls.dueAtAge + polls.jitter * (Math.random() - 0.5);

  constructor(source: Source<Value>, options: SyncOptions) {
    this.#source = source;
    this.#options = options;
    this.#boundMs = options.maxStalenessMs ?? Infinity;
  }

  async next(): Promise<Update<Value> | null> {
    for (;;) {
      this.#source.signal?.throwIfAborted();
      const copy = this.#copy;
      const waitMs = copy ? this.#untilPollMs() : 0;
      if (!(await (copy && waitMs > 0 ? this.#follow(copy, waitMs) : this.#list()))) continue;
      const update = this.#copy!.takeUpdate();
      this.#provedMs = Math.max(this.#provedMs, update?.provedMs ?? -Infinity);
      return update;
    }
  }

  closeFeed(): void {
    this.#feed?.close();
    this.#feed = null;
  }

  /** A poll that has failed stays due, because the store may have been replaced while it could not be reached. */
  #untilPollMs(): number {
    if (this.#boundMs === Infinity) return Infinity;
    const dueMs = this.#listFailures > 0 ? 0 : this.#provedMs + this.#dueAtAge * this.#boundMs;
    return Math.max(dueMs, this.#noPollBeforeMs) - this.#source.clock.now();
  }

  /** Applies the next change of the watch. Returns false if there was none. */
  async #follow(copy: LocalCopy<Value>, waitMs: number): Promise<boolean> {
    this.#feed ??= new Feed(this.#source, {
      from: () => this.#copy?.revision ?? copy.revision,
      delayMs: this.#feedDelayMs,
      maxStalenessMs: this.#options.maxStalenessMs,
    });
    this.#feedDelayMs = 0;
    try {
      const change = await this.#feed.take(waitMs);
      if (change === null) return false;
      await copy.apply(change);
      this.#noteProof(copy, change);
      this.#isHeard = true;
      if (change.events.length > 0 || change.currentMs !== undefined) this.#watchFailures = 0;
      return true;
    } catch (error) {
      this.closeFeed();
      this.#feedDelayMs = this.#pauseAfter(error, this.#watchFailures++);
      if (needsList(error)) await this.#discardCopy();
      return false;
    }
  }

  /** Spends the pause of the watch before the next list, as far as the bound allows. */
  async #discardCopy(): Promise<void> {
    const pauseMs = Math.min(this.#feedDelayMs, polls.minPause * this.#boundMs);
    this.#feedDelayMs -= pauseMs;
    this.#copy = null;
    await pause(pauseMs, this.#source.signal);
  }

  /** The request has arrived after it was sent, so no delay of the request or of the event makes the copy look younger. */
  #noteProof(copy: LocalCopy<Value>, { id, sentMs, currentMs }: Change): void {
    if (sentMs === undefined || currentMs === undefined) return;
    const provedMs = sentMs + currentMs - maxDrift * Math.abs(currentMs);
    // A time in the future shows that one of the two clocks is wrong.
    if (provedMs <= this.#source.clock.now()) copy.prove({ revision: id, provedMs });
  }

  /** Loads the copy, or polls for it. Returns false if that has failed. */
  async #list(): Promise<boolean> {
    const copy = this.#copy;
    let pauseMs = polls.minPause * this.#boundMs * (0.5 + Math.random());
    try {
      if (copy === null || !(await this.#poll(copy))) await this.#reload();
      this.#listFailures = 0;
      if (this.#isHeard && Math.random() < replacedShare) this.closeFeed();
      this.#isHeard = false;
    } catch (error) {
      pauseMs = this.#pauseAfter(error, this.#listFailures++);
      this.#waitingSinceMs = this.#source.clock.now() + pauseMs;
      if (copy === null) await pause(pauseMs, this.#source.signal);
    }
    this.#noPollBeforeMs = this.#source.clock.now() + pauseMs;
    return this.#listFailures === 0;
  }

  /** Brings the copy up to date with one request. Returns false if it must be loaded again. */
  async #poll(copy: LocalCopy<Value>): Promise<boolean> {
    if (copy.isSmall) {
      const cached = await this.#loadCopy(`${Math.floor(polls.cacheBound * this.#boundMs)}ms`);
      // Only a linearizable list can tell an older cache from a store that has lost its data.
      if (cached.revision < copy.revision) return false;
      this.#copy = cached;
      return true;
    }
    const proof = await readRevision(this.#source);
    if (proof.revision < copy.revision) return false;
    copy.prove(proof);
    const waitedMs = this.#source.clock.now() - Math.max(this.#provedMs, this.#waitingSinceMs);
    return proof.revision === copy.revision || waitedMs < loadPatience * this.#loadMs;
  }

  async #reload(): Promise<void> {
    const loaded = await this.#loadCopy();
    if (loaded.revision < (this.#copy?.revision ?? 0)) this.closeFeed();
    this.#copy = loaded;
  }

  async #loadCopy(maxStaleness?: string): Promise<LocalCopy<Value>> {
    const beganMs = this.#source.clock.now();
    const loaded = await LocalCopy.load(this.#source, maxStaleness);
    this.#waitingSinceMs = beganMs;
    this.#loadMs = this.#source.clock.now() - beganMs;
    return loaded;
  }

  /** Reports an error, and returns the pause before the next attempt, in ms. A refusal, such as that of a token, rarely ends soon. */
  #pauseAfter(error: unknown, failures: number): number {
    this.#source.signal?.throwIfAborted();
    if (!needsList(error)) this.#options.onError(error);
    const maxMs = isTransient(error) || needsList(error) ? 5000 : 60_000;
    return backoffMs(failures, 200, maxMs, error instanceof QuorumKVError ? error.retryAfterMs : 0);
  }
}
