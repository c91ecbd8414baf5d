/**
 * The two clocks of a replica. Both derive from a wall clock that may be wrong, or be set at any time.
 *
 * `MonotonicClock` is for the replica's own deadlines, and never runs backwards.
 *
 * `GroupClock` decides expiry. The leader replicates it with ticks and continues from the last one, so that
 * the group's time neither goes back nor stands still under a new leader whose wall clock is behind. A wall
 * clock that differs from those of a majority is corrected.
 *
 * Expired data cannot return, and a wall clock that was set forward looks like a long pause. So one rule
 * holds: after any pause, the wall clock is _in doubt_, and counts only once a second clock has confirmed it.
 * A pause is a restart, or 10 s without an event. The second clock is that of the sender of a request, or
 * those of a majority.
 */
import type { Clock } from "../ports.ts";

/**
 * The replica's own clock. When the wall clock is set back, this one stands still for a moment and continues
 * from there, so that deadlines stay as far away as they were.
 */
export class MonotonicClock implements Clock {
  setBackAtMs = Number.NEGATIVE_INFINITY;
  readonly #wallMs: () => number;
  #offsetMs = 0;
  #lastMs = Number.NEGATIVE_INFINITY;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  nowMs(): number {
    const wallMs = this.#wallMs();
    if (wallMs + this.#offsetMs < this.#lastMs) {
      this.#offsetMs = this.#lastMs - wallMs;
      this.setBackAtMs = this.#lastMs;
    }
    this.#lastMs = wallMs + this.#offsetMs;
    return this.#lastMs;
  }

  wallMs(): number {
    return this.#wallMs();
  }

  /** Converts a time of this clock to the wall clock's. */
  toWallMs(ms: number): number {
    return ms - this.#offsetMs;
  }
}

/** A wall clock that has advanced by more than this between two readings, in ms, is in doubt. */
const maxPauseMs = 10_000;

/** The leader follows its own clock while that differs from a majority's by at most this, in ms. */
export const maxSkewMs = 1000;

/** The clocks of the other replicas, as far as this one has heard of them. */
export interface OtherClocks {
  /**
   * The lead of the clocks of a majority over this replica's, in ms; negative if they are behind,
   * null if unknown.
   */
  readonly majorityOffsetMs: number | null;
  /**
   * True if the clocks that are known differ so much that the unknown ones could still change the time of
   * the majority. One wrong clock among two does that.
   */
  readonly areContradictory: boolean;
  /** True for the only replica of a group. */
  readonly areNone: boolean;
  /** Must be called when this replica's clock was set: earlier comparisons no longer count. */
  forget(): void;
}

/** The group's clock, as this replica estimates it. */
export class GroupClock {
  readonly #clock: Clock;
  readonly #others: OtherClocks;
  /**
   * The tick that gives the latest time now, and when it was applied here by the replica's clock.
   */
  #latestTick: Reading;
  #lastReading: Reading & { readonly wallMs: number };
  /** The time from which the group's time continues while it is in doubt; null otherwise. */
  #beforePause: Reading | null = null;
  /** The lead of the last sender's clock over the wall clock, in ms; 0 if the two have agreed, null without a sender. */
  #senderLeadMs: number | null = null;

  /** @param groupMs the group's time as of the last applied tick. */
  constructor(clock: Clock, groupMs: number, others: OtherClocks) {
    this.#clock = clock;
    this.#others = others;
    this.#latestTick = { groupMs, atMs: clock.nowMs() };
    this.#lastReading = { ...this.#latestTick, wallMs: clock.wallMs() };
  }

  /**
   * To be called after each event.
   *
   * @param groupMs the group's time as of the last applied tick.
   */
  observe(groupMs: number): void {
    this.#read();
    if (groupMs <= this.#latestTick.groupMs) return;
    const atMs = this.#clock.nowMs();
    // A tick takes a while to arrive. Restarting from each one would lose that delay each time.
    if (groupMs > continued(this.#latestTick, atMs)) this.#latestTick = { groupMs, atMs };
  }

  /** The group's time, as Unix time in whole ms. */
  nowMs(): number {
    return Math.floor(this.#read());
  }

  /** True if the leader must ask the others before it proposes a time. */
  get isInDoubt(): boolean {
    this.#read();
    return this.#beforePause !== null;
  }

  /** Lets the group's time continue from its last tick until a second clock confirms the wall clock. */
  doubt(): void {
    this.#beforePause ??= this.#latestTick;
  }

  /** To be called with the time in a request of an edge or a follower. */
  compareWith(senderMs: number): void {
    this.#read();
    const leadMs = senderMs - this.#clock.wallMs();
    const agrees = Math.abs(leadMs) <= maxSkewMs;
    this.#senderLeadMs = agrees ? 0 : leadMs;
    if (agrees) return this.trust();
    const { areNone, majorityOffsetMs, areContradictory } = this.#others;
    if (!areNone && (majorityOffsetMs === null || areContradictory)) this.doubt();
  }

  /** To be called when a majority has responded, even if its responses were too slow to tell the time. */
  trust(): void {
    this.#beforePause = null;
  }

  /** The latest that the group's time may be. Clocks in doubt count here, so that somebody asks in time. */
  latestMs(): number {
    const nowMs = this.nowMs();
    if (this.#beforePause === null) return nowMs;
    return Math.max(nowMs, this.realMs, this.#clock.wallMs() + (this.#senderLeadMs ?? 0));
  }

  /** The time until `latestMs` reaches `groupMs`, in ms; negative if it has passed. */
  msUntil(groupMs: number): number {
    return groupMs - this.latestMs();
  }

  /** The lead of the group's time over real time, in ms; 0 for differences that are usual. */
  get aheadMs(): number {
    const aheadMs = this.nowMs() - this.realMs;
    return aheadMs > maxSkewMs ? aheadMs : 0;
  }

  #read(): number {
    const atMs = this.#clock.nowMs();
    const wallMs = this.#clock.wallMs();
    if (wallMs < this.#lastReading.wallMs - maxSkewMs) this.#others.forget();
    this.#detectPause(atMs);
    if (this.#beforePause !== null && this.#isConfirmedByOthers) this.#beforePause = null;
    const ownMs = this.#beforePause === null ? this.realMs : continued(this.#beforePause, atMs);
    const groupMs = Math.max(ownMs, continued(this.#latestTick, atMs));
    this.#lastReading = { groupMs, atMs, wallMs };
    return groupMs;
  }

  /**
   * True if the clocks of the others end the doubt. The only time of a peer may be that of a delayed request, from
   * which a TTL would end early. So clocks that seem to be behind do not count.
   */
  get #isConfirmedByOthers(): boolean {
    const { majorityOffsetMs, areContradictory } = this.#others;
    return majorityOffsetMs !== null && majorityOffsetMs >= -maxSkewMs && !areContradictory;
  }

  /** After a pause, the group's time continues from the last reading. */
  #detectPause(atMs: number): void {
    const { groupMs, atMs: lastMs } = this.#lastReading;
    // The only replica of a group has nobody to ask.
    if (this.#others.areNone || atMs - lastMs <= maxPauseMs) return;
    this.#latestTick = { ...this.#latestTick, atMs: this.#latestTick.atMs + atMs - lastMs };
    this.#others.forget();
    this.#senderLeadMs = null;
    this.#beforePause = { groupMs, atMs };
  }

  /** The replica's wall clock, corrected if it differs from those of a majority. */
  get realMs(): number {
    const wallMs = this.#clock.wallMs();
    const offsetMs = this.#others.majorityOffsetMs ?? 0;
    if (Math.abs(offsetMs) <= maxSkewMs) return wallMs;
    // A follower hears only its leader. If their clocks differ, that of the sender decides.
    return this.#senderLeadMs === 0 && this.#others.areContradictory ? wallMs : wallMs + offsetMs;
  }
}

/** The group's time at a moment of the replica's clock. */
interface Reading {
  readonly groupMs: number;
  readonly atMs: number;
}

const continued = ({ groupMs, atMs }: Reading, nowMs: number): number => groupMs + nowMs - atMs;
