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
import { LocalCopy, readCreated, readRevision, type Source, type Update } from "./local-copy.ts";
import { PollPlan } from "./poll-plan.ts";

export interface SyncOptions {
  /** The age that the copy should stay below. Without it, the loop asks for no proofs, and never polls. */
  readonly maxStalenessMs?: number;
  /** Receives each error, and throws to end the loop. */
  onError(error: unknown): void;
}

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
  readonly #plan: PollPlan;
  /** Null until the first list, and after the watch has missed changes. */
  #copy: LocalCopy<Value> | null = null;
  /** The creation time of the namespace from which a copy of several pages was loaded. */
  #created: Promise<number | null> | undefined;
  #feed: Feed | null = null;
  #feedDelayMs = 0;
  #listFailures = 0;
  #watchFailures = 0;

  constructor(source: Source<Value>, options: SyncOptions) {
    this.#source = source;
    this.#options = options;
    this.#plan = new PollPlan(source.clock, options.maxStalenessMs ?? Infinity);
  }

  async next(): Promise<Update<Value> | null> {
    for (;;) {
      this.#source.signal?.throwIfAborted();
      const [copy, { waitMs }] = [this.#copy, this.#plan];
      const hasAdvanced = await (copy && waitMs > 0 ? this.#follow(copy, waitMs) : this.#list());
      if (!hasAdvanced) continue;
      const update = this.#copy!.takeUpdate();
      if (update) this.#plan.noteProof(update.provedMs);
      return update;
    }
  }

  closeFeed(): void {
    this.#feed?.close();
    this.#feed = null;
  }

  /** Applies the next change of the watch. Returns false if there was none. */
  async #follow(copy: LocalCopy<Value>, waitMs: number): Promise<boolean> {
    this.#feed ??= new Feed(this.#source, {
      from: () => (this.#copy ?? copy).revision,
      delayMs: this.#feedDelayMs,
      maxStalenessMs: this.#options.maxStalenessMs,
    });
    this.#feedDelayMs = 0;
    try {
      const change = await this.#feed.take(waitMs);
      if (change === null) return false;
      await copy.apply(change);
      this.#noteProof(copy, change);
      if (change.events.length > 0 || change.currentMs !== undefined) this.#watchFailures = 0;
      return true;
    } catch (error) {
      this.closeFeed();
      this.#feedDelayMs = this.#report(error, this.#watchFailures++);
      if (needsList(error)) await this.#discardCopy();
      return false;
    }
  }

  /** Spends the pause of the watch before the next list, but no more than the bound allows. */
  async #discardCopy(): Promise<void> {
    const pauseMs = Math.min(this.#feedDelayMs, (this.#options.maxStalenessMs ?? Infinity) / 8);
    this.#feedDelayMs -= pauseMs;
    this.#copy = null;
    await pause(pauseMs, this.#source.signal);
  }

  /** The request has arrived after it was sent, so no delay of the request or of the event makes the copy look younger. */
  #noteProof(copy: LocalCopy<Value>, { id, sentMs = -Infinity, currentMs }: Change): void {
    if (!this.#plan.noteStream(sentMs) || currentMs === undefined) return;
    const provedMs = sentMs + currentMs - maxDrift * Math.abs(currentMs);
    // A time in the future shows that one of the two clocks is wrong.
    if (provedMs <= this.#source.clock.now()) copy.prove({ revision: id, provedMs });
  }

  /** Loads the copy, or polls for it. Returns false if that has failed. */
  async #list(): Promise<boolean> {
    const copy = this.#copy;
    try {
      if (copy === null || !(await this.#poll(copy))) await this.#reload();
      this.#listFailures = 0;
      if (this.#plan.noteList()) this.closeFeed();
      return true;
    } catch (error) {
      const pauseMs = this.#report(error, this.#listFailures++);
      this.#plan.noteFailure(pauseMs);
      if (copy === null) await pause(pauseMs, this.#source.signal);
      return false;
    }
  }

  /** Renews a small copy from the edge cache, and compares the revision of a large one. Returns false if it must be loaded again. */
  async #poll(copy: LocalCopy<Value>): Promise<boolean> {
    if (copy.isSmall) {
      const cached = await this.#load(`${this.#plan.cachedMs}ms`);
      // Only a linearizable list can tell an older cache from a store that has lost its data.
      if (cached.revision < copy.revision) return false;
      this.#copy = cached;
      return true;
    }
    const proof = await readRevision(this.#source);
    if (proof.revision < copy.revision) return false;
    if (proof.revision > copy.revision && this.#plan.needsLoad) return false;
    if (this.#plan.mayBeReplaced && (await readCreated(this.#source)) !== (await this.#created))
      return false;
    copy.prove(proof);
    return true;
  }

  async #reload(): Promise<void> {
    const loaded = await this.#load();
    // The store has lost revisions, so the watch would continue after one that it has not reached.
    if (loaded.revision < (this.#copy?.revision ?? 0)) this.closeFeed();
    this.#copy = loaded;
  }

  async #load(maxStaleness?: string): Promise<LocalCopy<Value>> {
    const beganMs = this.#source.clock.now();
    const loaded = await LocalCopy.load(this.#source, maxStaleness);
    this.#plan.noteLoad(beganMs);
    if (!loaded.isSmall && this.#options.maxStalenessMs !== undefined)
      this.#created = readCreated(this.#source);
    return loaded;
  }

  /** Returns the pause before the next attempt, in ms. A refusal, such as that of a token, rarely ends soon. */
  #report(error: unknown, failures: number): number {
    this.#source.signal?.throwIfAborted();
    if (!needsList(error)) this.#options.onError(error);
    const maxMs = isTransient(error) || needsList(error) ? 5000 : 60_000;
    return backoffMs(failures, 200, maxMs, error instanceof QuorumKVError ? error.retryAfterMs : 0);
  }
}
