/*
 * Prepares the storage for the eviction that follows quiescence.
 *
 * When the core drops its last timer, this class does two things:
 * - It flushes the state that is only in memory, so that later instances need not replay it.
 * - If leases exist, it stores the _asleep row_. Without that row, the next instance would take the
 *   pause for an outage, and would prolong the leases of dead owners (see LeaderGap).
 *
 * Invariant: the asleep row is stored only while the group is quiescent. A row that outlived the
 * quiescence would hide an outage, and leases would expire although their owners could not renew them.
 */

import type { StateMachine } from "../kv/state-machine.ts";
import type { Raft } from "../raft/raft.ts";
import type { Storage } from "./ports.ts";

/** A replica without timers flushes after this delay, in ms, so that several writes share the flush. */
const flushDelayMs = 5000;

export interface QuiescenceWriterPorts {
  readonly raft: Raft;
  readonly machine: StateMachine;
  readonly storage: Storage;
  /** Called when the core has dropped its timers, before the flush. */
  readonly onQuiescent: () => void;
}

export class QuiescenceWriter {
  readonly #ports: QuiescenceWriterPorts;
  #flushAtMs: number | null = null;
  /** True if the core had a deadline after the last event. A quiescent core has none. */
  #wasActive = false;
  /** False once the asleep row is known to be absent, which saves a read of the storage in each step. */
  #mayHaveAsleepRow = true;

  constructor(ports: QuiescenceWriterPorts) {
    this.#ports = ports;
  }

  /** The time of the next delayed flush, by the replica's clock; null if none is planned. */
  get flushAtMs(): number | null {
    return this.#flushAtMs;
  }

  /**
   * To be called after each event of a running replica.
   *
   * @param hasHeardLeader whether the event was a message from the leader.
   */
  observe(nowMs: number, hasHeardLeader: boolean): void {
    const { raft, machine, onQuiescent } = this.#ports;
    const isActive = raft.nextDeadlineMs !== null;
    const becomesQuiescent = this.#wasActive && !isActive;
    if (becomesQuiescent) onQuiescent();
    if (!isActive && machine.hasLeases) this.#saveAsleepRow(becomesQuiescent);
    if (isActive && this.#mayHaveAsleepRow) this.#maybeDeleteAsleepRow(hasHeardLeader);
    this.#flushIfDue(nowMs, becomesQuiescent);
    this.#wasActive = isActive;
  }

  /** A leader skips the asleep row after a quiescent write, because its quiescence record already shows the same. */
  #saveAsleepRow(becomesQuiescent: boolean): void {
    const { isQuiescent, role } = this.#ports.raft;
    if (!isQuiescent || (role === "leader" && !becomesQuiescent)) return;
    this.#ports.storage.saveAsleepRow();
    this.#mayHaveAsleepRow = true;
  }

  /**
   * Deletes the asleep row once the group is known to be active. Running timers alone do not show that: a follower
   * starts its timers at each boot.
   */
  #maybeDeleteAsleepRow(hasHeardLeader: boolean): void {
    const { raft, storage } = this.#ports;
    const { role, unansweredElections } = raft;
    if (role !== "leader" && !hasHeardLeader && unansweredElections === 0) return;
    if (storage.hasAsleepRow) storage.deleteAsleepRow();
    this.#mayHaveAsleepRow = false;
  }

  /** Flushes at once when the group becomes quiescent. A group of one replica never does, so it flushes after a delay. */
  #flushIfDue(nowMs: number, becomesQuiescent: boolean): void {
    const { state } = this.#ports.storage;
    const hasWork = (): boolean =>
      state.hasLeftovers || (state.hasChanges && (becomesQuiescent || !this.#canReplay));
    if (this.#ports.raft.nextDeadlineMs !== null || !hasWork()) {
      // Otherwise each write would move the alarm twice: away, and back once its entry is applied.
      const staysPlanned = this.#flushAtMs !== null && this.#isWritingAlone;
      this.#flushAtMs = staysPlanned ? nowMs + flushDelayMs : null;
      return;
    }
    this.#flushAtMs ??= nowMs + flushDelayMs;
    if (!becomesQuiescent && nowMs < this.#flushAtMs) return;
    state.settle();
    this.#flushAtMs = state.hasLeftovers ? nowMs + flushDelayMs : null;
  }

  /** True while the only replica of a group waits for an entry to become durable. */
  get #isWritingAlone(): boolean {
    const { role, isQuiescent, nextDeadlineMs, log, appliedIndex } = this.#ports.raft;
    const isAlone = role === "leader" && !isQuiescent && nextDeadlineMs === null;
    return isAlone && log.last.index > appliedIndex;
  }

  /** True if a later instance will know that the applied entries are committed, as after quiescent writes. */
  get #canReplay(): boolean {
    const { role, isQuiescent, appliedIndex } = this.#ports.raft;
    return (
      (role === "leader" && isQuiescent) || this.#ports.storage.log.commitIndex >= appliedIndex
    );
  }
}
