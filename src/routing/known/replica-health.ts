/**
 * The one record in which an isolate judges each replica of a group. The transport reports how each direct call begins and
 * ends. The only other inputs are what other replicas say, and a hedge that has overtaken a delayed call.
 *
 * | A replica is | after | until | and then |
 * |---|---|---|---|
 * | _unreachable_ | a call is silent (calls/lateness.ts), or calls have failed for `maxRestartMs` | it responds | no step waits for it |
 * | _avoided_ | it is unreachable, or another voter has overtaken it | `rememberedMs` have passed | it is asked last |
 * | _left out_ | it has missed the time for a response without a group | `rememberedMs` have passed | it is avoided, and no creation waits for it |
 * | avoided too | the platform has shed a call | `rememberedMs` have passed | it is asked last |
 * | called through a relay | it has responded through a relay, and not directly | it responds directly | calls take that relay |
 * | _sending_ | a step of a large response has arrived | `maxPauseMs` have passed | that call and later ones are neither delayed nor late |
 * | _in memory_ | a response, a write, or a sign of an active group | `minInMemoryMs` have passed | it needs no cold start |
 *
 * A wrong judgement costs time or a call, and never affects a result.
 */
import { minInMemoryMs } from "../../protocol/cold-starts.ts";

/** An isolate remembers the failure of a replica for this long, in ms. A relayed replica gets a direct call as often. */
const rememberedMs = 10_000;

/** A restart makes the calls to a replica fail for less than this time, in ms. */
export const maxRestartMs = 500;

/** Large responses excuse a call for this long, in ms. The default timeout then leaves time for another call. */
const maxSendingMs = 3500;

/** A large response that has made no progress for this long has stalled, in ms. */
const maxPauseMs = 250;

/** The call of an attempt begins within this time, in ms. */
const maxDispatchMs = 50;

/** The times of the last events at one replica. */
class Events {
  respondedMs = -Infinity;
  /** The start of the first call that has had no response, nor has any since. */
  waitingSinceMs = Infinity;
  /** The start of the first failed call since the last response, and the end of the last one. */
  failures = { firstMs: -Infinity, lastMs: -Infinity };
  /** The last progress of each large response, by the start of its call. */
  readonly progressMs = new Map<number, number>();
  unreachableMs = -Infinity;
  overtakenMs = -Infinity;
  leftOutMs = -Infinity;
  shedMs = -Infinity;
  inMemoryMs = -Infinity;
  lastStart = { calledMs: 0, respondedMs: 0 };
  warmedUpMs = -Infinity;
  relay: { readonly id: string; readonly foundMs: number; triedMs: number } | null = null;
}

const isWithin = (ms: number, atMs: number): boolean => Date.now() - atMs < ms;

export class ReplicaHealth {
  readonly #replicas = new Map<string, Events>();
  #writtenMs = -Infinity;
  #activeMs = -Infinity;

  isUnreachable(id: string): boolean {
    return isWithin(rememberedMs, this.#of(id).unreachableMs);
  }

  isAvoided(id: string): boolean {
    return this.isUnreachable(id) || isWithin(rememberedMs, this.#of(id).overtakenMs);
  }

  isLeftOut(id: string): boolean {
    return isWithin(rememberedMs, this.#of(id).leftOutMs);
  }

  isShedding(id: string): boolean {
    return isWithin(rememberedMs, this.#of(id).shedMs);
  }

  /** True if a call that began at `startMs` may only be waiting for the rest of a large response. */
  isSending(id: string, startMs: number): boolean {
    const isArriving = ([callMs, atMs]: readonly [number, number]): boolean =>
      callMs <= startMs + maxDispatchMs && isWithin(maxPauseMs, atMs);
    return isWithin(maxSendingMs, startMs) && [...this.#of(id).progressMs].some(isArriving);
  }

  /** Records that a step of a large response has arrived, for a call that began at `callMs`. */
  noteProgress(id: string, callMs: number): void {
    const { progressMs } = this.#of(id);
    for (const [each, atMs] of progressMs) if (!isWithin(maxPauseMs, atMs)) progressMs.delete(each);
    progressMs.set(callMs, Date.now());
  }

  get sheddingCount(): number {
    return [...this.#replicas.keys()].filter((id) => this.isShedding(id)).length;
  }

  /** Moves the replicas that are avoided or shedding to the end. */
  healthyFirst(ids: readonly string[]): string[] {
    const rank = (id: string): number =>
      2 * Number(this.isShedding(id)) + Number(this.isAvoided(id));
    return ids.toSorted((a, b) => rank(a) - rank(b));
  }

  isInMemory(id: string): boolean {
    const { inMemoryMs } = this.#of(id);
    return isWithin(minInMemoryMs, Math.max(inMemoryMs, this.#writtenMs, this.#activeMs));
  }

  /** The last call for which a replica may have had to start. */
  lastStartOf(id: string): Readonly<Events["lastStart"]> {
    return this.#of(id).lastStart;
  }

  /** True if a write of this isolate has just reached the replicas. */
  get hasRecentWrite(): boolean {
    return isWithin(minInMemoryMs, this.#writtenMs);
  }

  /** True if a replica has just shown that the group is awake. */
  get isActive(): boolean {
    return isWithin(minInMemoryMs, this.#activeMs);
  }

  /** True if a replica has responded to a direct call after this time. */
  hasRespondedSince(id: string, ms: number): boolean {
    return this.#of(id).respondedMs > ms;
  }

  /** The time for which a replica has owed a prompt response, in ms. A cancelled request never reports the end of its call. */
  waitingMs(id: string): number {
    const ms = Date.now() - this.#of(id).waitingSinceMs;
    return ms > 0 && ms < minInMemoryMs ? ms : 0;
  }

  /** True if a replica has been overtaken or found unreachable since this time. */
  hasFailureSince(ms: number): boolean {
    return [...this.#replicas.values()].some(
      (each) => Math.max(each.unreachableMs, each.overtakenMs) >= ms,
    );
  }

  /** Returns the replica that passes calls on to `id`; null if they are direct. */
  relayTo(id: string): string | null {
    return this.#of(id).relay?.id ?? null;
  }

  /** Returns true if the caller must now test the direct path to a relayed replica. */
  takeDirectTrial(id: string): boolean {
    const { relay } = this.#of(id);
    if (relay === null || isWithin(rememberedMs, relay.triedMs)) return false;
    relay.triedMs = Date.now();
    return true;
  }

  /** Returns true unless a call is already starting the replica. The caller must then make one. */
  takeWarmUp(id: string): boolean {
    const events = this.#of(id);
    if (isWithin(minInMemoryMs, events.warmedUpMs)) return false;
    events.warmedUpMs = Date.now();
    return true;
  }

  /** Records the start of a call to which a working replica responds at once. */
  notePromptCall(id: string): void {
    if (this.waitingMs(id) === 0) this.#of(id).waitingSinceMs = Date.now();
  }

  /** Records that a prompt call which began at `startMs` is silent, has timed out, or has failed. */
  noteFailure(id: string, startMs: number, isSilent: boolean): void {
    const events = this.#of(id);
    if (events.respondedMs > startMs || events.relay !== null) return;
    const { firstMs, lastMs } = events.failures;
    const isSeries = lastMs > events.respondedMs && startMs - lastMs < rememberedMs;
    events.failures = { firstMs: isSeries ? firstMs : startMs, lastMs: Date.now() };
    if (isSilent || !isWithin(maxRestartMs, events.failures.firstMs)) this.noteUnreachable(id);
  }

  /** Records a response to a direct call that began at `startMs`. */
  noteResponse(id: string, startMs = Date.now()): void {
    const calledMs = Math.min(startMs, Date.now() - this.waitingMs(id));
    if (!this.isInMemory(id)) this.#of(id).lastStart = { calledMs, respondedMs: Date.now() };
    const changes = { waitingSinceMs: Infinity, unreachableMs: -Infinity, relay: null };
    Object.assign(this.#of(id), changes).respondedMs = Date.now();
  }

  /** Records a response through a relay. It counts unless a direct call has succeeded since `startMs`, or another relay was faster. */
  noteRelayed(id: string, relay: string, startMs: number): void {
    const known = this.#of(id).relay;
    if (this.hasRespondedSince(id, startMs) || known?.id === relay) return;
    if (known !== null && known.foundMs > startMs) return;
    const changes = { waitingSinceMs: Infinity, unreachableMs: -Infinity };
    Object.assign(this.#of(id), changes).relay = {
      id: relay,
      foundMs: Date.now(),
      triedMs: Date.now(),
    };
  }

  /** Forgets the path on which a call has failed. A relay that another request has found meanwhile stays. */
  forgetRelay(id: string, failed: string | null): void {
    if (this.relayTo(id) === failed) this.#of(id).relay = null;
  }

  /** Apart from `noteFailure`, this is called only for what calls to another group show. */
  noteUnreachable(id: string): void {
    this.#of(id).unreachableMs = Date.now();
  }

  /** Records that another voter has overtaken a delayed replica. The replica's response does not undo that. */
  noteOvertaken(id: string): void {
    this.#of(id).overtakenMs = Date.now();
  }

  leaveOut(id: string): void {
    this.noteOvertaken(id);
    this.#of(id).leftOutMs = Date.now();
  }

  noteShed(id: string): void {
    this.#of(id).shedMs = Date.now();
  }

  noteInMemory(id: string): void {
    this.#of(id).inMemoryMs = Date.now();
  }

  noteWrite(): void {
    this.#writtenMs = Date.now();
  }

  /** Records that the group is awake. Heartbeats then keep all its replicas in memory. */
  noteActive(): void {
    this.#activeMs = Date.now();
  }

  #of(id: string): Events {
    return this.#replicas.getOrInsertComputed(id, () => new Events());
  }
}
