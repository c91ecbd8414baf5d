/**
 * Serves the bounded reads of one namespace, from the memory of the isolate if possible (docs/internals/edge-rules.md, "Edge
 * cache", has the proof).
 *
 * The cache has results of one revision (cached-state.ts), and a time at which that revision was current: it includes
 * every write that was acknowledged by then. A read takes one of three routes:
 *
 * - A _hit_: that time is within the bound, and the result is in memory.
 * - That time is within the bound, but the result is missing. Any replica that has reached the revision serves the read.
 * - That time is too old. The nearest replica serves the read if it is fresh enough itself. Otherwise the read is
 *   linearizable (attempts/confirmed-read.ts).
 *
 * Each response names the keys that have changed, and so advances the revision. A response that proves its age also
 * _renews_ the cache, that is, advances the time. While reads are frequent, one of them starts a renewal in the
 * background before the bound ends.
 *
 * Requests share data, but never a promise, which the runtime would tie to the request that made it.
 */
import type { ClientCommand } from "../../kv/command.ts";
import type {
  AcceptedState,
  AchievedConsistency,
  ChangesRequest,
  StateRead,
} from "../../protocol/client.ts";
import { logErrorOf } from "../../protocol/error-log.ts";
import {
  internalTimeoutMs,
  jurisdictionOf,
  maxChangedKeys,
  maxChangedValues,
  maxStalenessMs as largestBoundMs,
} from "../../protocol/limits.ts";
import { ReadRate } from "../../protocol/read-rate.ts";
import type { Position } from "../../protocol/watch/messages.ts";
import { Deadline } from "../../base/deadline.ts";
import type { ReplicaGroupClient } from "../calls/client.ts";
import type { KnownGroup } from "../known/known-group.ts";
import type { DefiniteResult, Executed } from "../../base/result.ts";
import { budgetsOf } from "./budget.ts";
import { CachedState } from "./cached-state.ts";
import { ElapsedTime } from "./elapsed-time.ts";
import { OwnWrites } from "./own-writes.ts";
import { propertiesOf } from "../../protocol/request-types.ts";

/**
 * Sends a read to the replicas. It is linearizable unless it has `accepts`.
 *
 * @param deadline by default that of the client.
 */
export type SendRead = (read: StateRead, deadline?: Deadline) => Promise<Executed>;

interface AgedResult {
  readonly result: DefiniteResult;
  readonly stalenessMs: number;
}

/** A revision that includes every write (K4) and every expiry (K14) from more than `stalenessMs` ago. */
export interface ProvedState {
  /** Stays the same as long as revisions can be compared (K3). */
  readonly history: object;
  /** Null until the isolate has seen the namespace. */
  readonly epoch: number | null;
  readonly revision: number;
  readonly stalenessMs: number;
}

/** After this time without a response, in ms, a renewal no longer keeps the next one from starting. */
const maxRenewalMs = 1000;

/** The changes that an isolate with rare reads asks for. More would cost the replica more rows than they save. */
const fewChanges = { maxKeys: 16, maxValues: 0 } as const;
const manyChanges = { maxKeys: maxChangedKeys, maxValues: maxChangedValues } as const;

/** The read of a renewal. No key is empty, so only the changes in the response matter. */
const renewal = { type: "get", key: "", metadataOnly: true } as const;

const isolateCaches = new WeakMap<KnownGroup, ReadCache>();

export function readCacheOf(known: KnownGroup): ReadCache {
  return isolateCaches.getOrInsertComputed(
    known,
    () => new ReadCache(known, { knowsAllWrites: !known.mayHaveBeenForgotten }),
  );
}

class ReadCache {
  readonly #ownWrites = new OwnWrites();
  readonly #state: CachedState;
  readonly #time = new ElapsedTime();
  readonly #rate = new ReadRate();
  #currentAtMs = Number.NEGATIVE_INFINITY;
  /** No value of the cache's revision expires before this time. */
  #nextExpiryMs = Infinity;
  /** A time at which the namespace did not exist yet. */
  #missingAtMs = Number.NEGATIVE_INFINITY;
  /** False if `#ownWrites` may lack earlier writes of the isolate. Reads are then linearizable until one has returned. */
  #knowsAllWrites: boolean;
  /** A time of the wall clock, since `#time` would overstate the time since the write after a step back. */
  #lastWriteWallMs: number;
  #renewingUntilMs = Number.NEGATIVE_INFINITY;
  /** The duration of recent renewals. It falls slowly after a long one. */
  #renewalMs = 0;

  constructor(known: KnownGroup, { knowsAllWrites }: { readonly knowsAllWrites: boolean }) {
    this.#state = new CachedState(budgetsOf(known.edge));
    this.#knowsAllWrites = knowsAllWrites;
    this.#lastWriteWallMs = knowsAllWrites ? Number.NEGATIVE_INFINITY : Date.now();
  }

  /** To be called before the client of a write gets its response. */
  noteWrite(command: ClientCommand, revision: number): void {
    this.#ownWrites.note(command, revision);
    // A later reading below this one shows a step back.
    this.#time.earliestMs();
    this.#lastWriteWallMs = Math.max(this.#lastWriteWallMs, Date.now());
  }

  /** Returns the revision of the isolate's last write that changes the result of a read; null if the cache includes it. */
  ownRevisionFor(read: StateRead): number | null {
    return this.#ownWrites.revisionFor(read);
  }

  /**
   * To be called when a request begins, also one that does not use the cache, since only a reading of the clock shows a step
   * back. After a wait, the clock of the request may lag.
   */
  observeClock(): void {
    this.#time.nowMs();
  }

  /**
   * Returns a result from memory, however old it is; null if there is none. This does not count as a read, so it causes
   * no renewal.
   *
   * @param timerDueMs see `ElapsedTime.nowMs`.
   */
  peek(read: StateRead, timerDueMs?: number): AgedResult | null {
    const stalenessMs = this.#stalenessAt(this.#time.nowMs(timerDueMs));
    const found = this.#ownWrites.revisionFor(read) === null ? this.#state.find(read) : null;
    return found && { result: found.result, stalenessMs };
  }

  /**
   * Returns the revision of the cache and its age to a stream. This does not count as a read.
   *
   * @param timerDueMs see `ElapsedTime.nowMs`.
   */
  provedState(timerDueMs: number): ProvedState {
    const { epoch, revision } = this.#state;
    const nowMs = this.#time.nowMs(timerDueMs);
    if (epoch === null)
      return { history: this, epoch, revision, stalenessMs: nowMs - this.#missingAtMs + 1 };
    const sinceExpiryMs = Math.ceil(nowMs - this.#nextExpiryMs) + 1;
    const stalenessMs = Math.max(this.#stalenessAt(nowMs), sinceExpiryMs);
    return { history: this.#state, epoch, revision, stalenessMs };
  }

  /** Renews `provedState` if a position check shows that its revision is the newest (H9), or a read finds the namespace missing (B5). */
  async confirm(ask: () => Promise<Position | "missing" | null>): Promise<void> {
    const sentMs = this.#time.earliestMs();
    const position = await ask();
    if (position === "missing") this.#missingAtMs = Math.max(this.#missingAtMs, sentMs);
    else if (position !== null && this.#state.isAt(position))
      this.#currentAtMs = Math.max(this.#currentAtMs, sentMs);
  }

  /** The age of the cache, for a request that has called `observeClock`. */
  get stalenessMs(): number {
    return this.#stalenessAt(this.#time.latestMs());
  }

  /** True if the cache meets the bound of a read, which any replica with the cache's revision can then serve. */
  isFreshFor(known: KnownGroup, read: StateRead, maxStalenessMs: number): boolean {
    const isDeleted = this.#state.revision < known.leader.deletedAt;
    return this.stalenessMs <= maxStalenessMs && !propertiesOf(read).lacksRevision && !isDeleted;
  }

  /** @param maxStalenessMs is infinite for a read that accepts any age. */
  async read(
    group: ReplicaGroupClient,
    read: StateRead,
    maxStalenessMs: number,
    send: SendRead,
  ): Promise<Executed> {
    const nowMs = this.#time.latestMs();
    this.#rate.note(nowMs);
    const stalenessMs = this.#stalenessAt(nowMs);
    const isFresh = this.isFreshFor(group.known, read, maxStalenessMs);
    const written = this.#ownWrites.revisionFor(read);
    if (isFresh) {
      if (this.#isRenewalDue(nowMs, stalenessMs, maxStalenessMs))
        group.request.waitUntil(this.#renew(group, send));
      const hit = written === null ? this.#state.find(read) : null;
      if (hit !== null) return withStaleness(hit, stalenessMs, "hit");
    }
    // Without a revision, only the time shows whether a state includes the own writes.
    const sinceWriteMs = !propertiesOf(read).lacksRevision
      ? Infinity
      : Date.now() - this.#lastWriteWallMs - 1;
    const boundMs = Math.max(0, Math.min(maxStalenessMs, sinceWriteMs));
    const accepts: AcceptedState = {
      revision: Math.max(this.#state.revision, written ?? 0),
      maxStalenessMs: isFresh || boundMs === Infinity ? null : Math.min(boundMs, largestBoundMs),
    };
    const limits = this.#rate.isFrequentFor(maxStalenessMs) ? manyChanges : fewChanges;
    const request = this.#knowsAllWrites ? { ...read, accepts } : read;
    const executed = await this.#ask(group, request, accepts.revision, limits, send);
    const shown = shownIn(executed);
    if (shown?.level !== "bounded") return { ...executed, cache: "miss" };
    const knownMs = Math.min(shown.stalenessMs ?? Infinity, isFresh ? stalenessMs : Infinity);
    return withStaleness(executed, knownMs, "miss");
  }

  /** Clocks show whole ms, so a difference of 0 may be almost 1. */
  #stalenessAt(nowMs: number): number {
    return nowMs - this.#currentAtMs + 1;
  }

  /** A renewal starts early enough that a read arrives to start it, and that it ends within the bound. */
  #isRenewalDue(nowMs: number, stalenessMs: number, maxStalenessMs: number): boolean {
    if (nowMs < this.#renewingUntilMs || !this.#rate.isFrequentFor(maxStalenessMs)) return false;
    const neededMs = 1.25 * this.#renewalMs + 6 * this.#rate.gapMs;
    const leadMs = Math.min(Math.max(neededMs, maxStalenessMs / 4), maxStalenessMs / 2);
    return stalenessMs > maxStalenessMs - leadMs;
  }

  async #renew(group: ReplicaGroupClient, send: SendRead): Promise<void> {
    const beganMs = this.#time.earliestMs();
    this.#renewingUntilMs = beganMs + maxRenewalMs;
    const currentAtMs = this.#currentAtMs;
    // Without a renewal, reads ask the replicas when the bound has ended, and report the error.
    const sendRenewal: SendRead = (read) => send(read, new Deadline(internalTimeoutMs));
    await this.#ask(group, renewal, this.#state.revision, manyChanges, sendRenewal).catch(
      logErrorOf("a renewal of the cache"),
    );
    if (this.#currentAtMs === currentAtMs) return;
    this.#renewingUntilMs = Number.NEGATIVE_INFINITY;
    this.#renewalMs = Math.max(this.#time.earliestMs() - beganMs, 0.75 * this.#renewalMs);
  }

  /**
   * Sends a read, and updates the cache from the response.
   *
   * @param seenRevision a revision that the isolate has seen before the read.
   */
  async #ask(
    group: ReplicaGroupClient,
    read: StateRead,
    seenRevision: number,
    limits: Omit<ChangesRequest, "after">,
    send: SendRead,
  ): Promise<Executed> {
    const sentMs = this.#time.earliestMs();
    const sentWallMs = Date.now();
    const writes = this.#ownWrites.count;
    const state = this.#state;
    const changes = { after: state.revision, ...(state.isEmpty ? noChanges : limits) };
    const executed = await send({ ...read, changes });
    const shown = shownIn(executed);
    const isLinearizable = shown?.level !== "bounded";
    if (executed.revision < seenRevision || !state.isSameHistory(executed)) {
      this.#replace(group.known);
      if (isLinearizable) return executed;
      const { accepts: _, ...linearizable } = read;
      return send(linearizable);
    }
    // A response without changes, such as that for a missing namespace, is not cached.
    if (executed.changes === undefined || shown?.revision === undefined) return executed;
    state.compareClocks(executed.changes.wallMs, sentWallMs);
    state.advance(executed.changes, executed.servedBy);
    if (executed.changes.revision === state.revision)
      this.#nextExpiryMs = sentMs + (executed.changes.nextExpiryInMs ?? Infinity);
    // The data of a jurisdiction must not stay at an edge outside of it. An empty cache asks for no changed keys.
    if (jurisdictionOf(group.namespace) === null) state.keep(read, executed.result, shown.revision);
    // The revision of the cache now includes all writes before the first linearizable read.
    this.#knowsAllWrites ||= isLinearizable;
    this.#ownWrites.settle(state.revision, writes);
    if (shown.stalenessMs !== null)
      this.#currentAtMs = Math.max(this.#currentAtMs, sentMs - shown.stalenessMs);
    return executed;
  }

  /** Ends this cache, because the namespace was rebuilt or has lost its storage. Late responses then change nothing. */
  #replace(known: KnownGroup): void {
    this.#state.close();
    if (isolateCaches.get(known) === this)
      isolateCaches.set(known, new ReadCache(known, { knowsAllWrites: false }));
  }
}

const noChanges = { maxKeys: 0, maxValues: 0 } as const;

const shownIn = ({ result }: Executed) => ("shown" in result ? result.shown : undefined);

/** Only a read without any bound can get a result whose age nothing proves. */
const shownAt = (ms: number): AchievedConsistency =>
  ms === Infinity ? { level: "any", stalenessMs: null } : { level: "bounded", stalenessMs: ms };

const withStaleness = (
  executed: Executed,
  stalenessMs: number,
  cache: "hit" | "miss",
): Executed => ({
  ...executed,
  result: { ...executed.result, shown: shownAt(stalenessMs) } as DefiniteResult,
  cache,
});
