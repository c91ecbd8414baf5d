/*
 * Runs the compaction of garbage and the erasure from the slow alarm, so that both finish without any
 * request, and without waking the group.
 *
 * The task is idle (only the next erasure is planned), planned (work exists, and the alarm is set for
 * it), running (slices follow each other) or waiting (a reader or a follower holds up all work, and the
 * task retries with a backoff, and whenever a snapshot export ends).
 *
 * Invariants:
 * - Each slice is a transaction of its own, and the next slice waits until it is durable.
 * - While work exists, an alarm is set, so a new instance continues the work after a crash.
 */

import type { ErasureProgress } from "../protocol/erasure.ts";
import { Erasure, type ErasurePorts } from "./erasure.ts";
import { BackoffSchedule } from "./object/backoff-schedule.ts";
import type { SlowTask } from "./object/slow-alarm.ts";
import type { MonotonicClock } from "./time/clock.ts";

/** Compaction begins this long after it has become necessary, in ms, so that a series of deletions shares it. */
const startDelayMs = 1000;

/** Compaction waits up to this much longer for an alarm that the driver needs anyway, in ms. */
const maxSharedDelayMs = 3000;

/** The pause between two slices, in ms, in which the replica handles other events. */
const pauseMs = 5;

/** While slices run, an alarm this far away continues them after a crash, in ms. */
const watchdogMs = 10_000;

/** An erasure may begin this much too early, in ms, because the clock of the alarm service can be ahead. */
const maxEarlyMs = 1000;

export interface CompactionTaskPorts extends ErasurePorts {
  readonly clock: MonotonicClock;
  /** Called when the next alarm may have changed outside of a step of the driver. */
  readonly scheduleAlarm: () => void;
}

/** The search of the stored responses after the erasure of an index. Each poll does a step. */
interface ResponseSearch {
  readonly index: number;
  readonly steps: Iterator<undefined, number>;
  untilMs?: number | undefined;
}

export class CompactionTask implements SlowTask {
  readonly erasure: Erasure;
  readonly #ports: CompactionTaskPorts;
  readonly #backoff: BackoffSchedule;
  /** The time of the next slice, by the replica's clock; null without work. */
  #plannedMs: number | null = null;
  /** The Unix time since which all work waits for a reader or a follower; null if it does not. */
  #waitingSinceMs: number | null = null;
  #isRunning = false;
  /** True if a snapshot export was open after the last event. */
  #wasExporting = false;
  #search: ResponseSearch | null = null;

  constructor(ports: CompactionTaskPorts) {
    this.#ports = ports;
    this.erasure = new Erasure(ports);
    this.#backoff = new BackoffSchedule(ports.clock);
  }

  update(): void {
    this.erasure.plan();
  }

  nextRunMs(deadlineMs: number | null): number | null {
    const { clock } = this.#ports;
    const hasExportEnded = this.#observeExports();
    if (!this.#hasWork) {
      this.#plannedMs = null;
      this.#waitingSinceMs = null;
      const { dueMs } = this.erasure;
      return dueMs === null ? null : dueMs - clock.toWallMs(0);
    }
    // A leader soon restarts a stalled transfer, so a retry after the backoff would meet the next export.
    if (hasExportEnded && this.#waitingSinceMs !== null) return (this.#plannedMs = clock.nowMs());
    const plannedMs = (this.#plannedMs ??= clock.nowMs() + startDelayMs);
    const canShare = deadlineMs !== null && deadlineMs <= plannedMs + maxSharedDelayMs;
    return canShare ? Math.max(plannedMs, deadlineMs) : plannedMs;
  }

  takeDueRun(): boolean {
    const nowMs = this.#ports.clock.nowMs();
    const isErasureDue = this.#erasureInMs <= maxEarlyMs;
    if (!isErasureDue && !this.#hasWork) return false;
    // An instance without a plan was probably started for this task.
    if ((this.#plannedMs ?? nowMs) > nowMs + maxEarlyMs / 4) return false;
    if (isErasureDue) this.erasure.beginPlanned();
    this.#plannedMs = nowMs + watchdogMs;
    return true;
  }

  run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#runSlices().catch(this.#ports.driver().abort);
  }

  /** Begins to erase what entries up to an index have deleted, if they are applied. Returns the progress. */
  erase(index: number): ErasureProgress {
    const { driver, clock, storage } = this.#ports;
    if (driver().raft.appliedIndex >= index) this.erasure.request(index);
    if (this.#hasWork && !this.#isRunning) {
      this.#plannedMs = clock.nowMs() + watchdogMs;
      this.run();
    }
    const progress = { stage: this.erasure.stageOf(index), storageBytes: storage.usedBytes };
    return progress.stage === "done" ? { ...progress, ...this.#searchResponses(index) } : progress;
  }

  /** A stored response must outlast the erasure, because it can be the only copy of a value for a retry. */
  #searchResponses(index: number): Partial<ErasureProgress> {
    // The result for a later index also holds for an earlier one, so simultaneous compactions share a search.
    if (this.#search === null || this.#search.index < index)
      this.#search = { index, steps: this.#ports.storage.state.idempotencyRecords.searchValues() };
    const untilMs = (this.#search.untilMs ??= this.#search.steps.next().value);
    if (untilMs === undefined) return { stage: "changes" };
    return untilMs > 0 ? { responsesUntilMs: untilMs } : {};
  }

  async #runSlices(): Promise<void> {
    const { driver, storage, clock, scheduleAlarm } = this.#ports;
    let hasRun = true;
    while (hasRun) {
      await storage.durable();
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
      driver().replay();
      if (driver().isStopped) return;
      driver().reads.closeIdleViews();
      hasRun = this.#runSlice();
      if (hasRun) this.#waitingSinceMs = null;
    }
    this.#isRunning = false;
    if (this.#hasWork) {
      this.#waitingSinceMs ??= this.erasure.runningSinceMs ?? clock.wallMs();
      this.#backoff.takeDueRun(this.#waitingSinceMs);
      this.#plannedMs = this.#backoff.nextRunMs(this.#waitingSinceMs);
    }
    scheduleAlarm();
  }

  /** Returns false if no work is left, or all of it has to wait. */
  #runSlice(): boolean {
    const { state } = this.#ports.storage;
    if (this.erasure.runningSinceMs !== null && this.erasure.runSlice()) return true;
    if (this.erasure.checkSome()) return true;
    return state.needsCompaction && state.compactSome();
  }

  /** Returns true if the last open snapshot export has ended since the previous call. */
  #observeExports(): boolean {
    const { isExporting } = this.#ports.storage.state.views;
    const hasEnded = this.#wasExporting && !isExporting;
    this.#wasExporting = isExporting;
    return hasEnded;
  }

  get #erasureInMs(): number {
    return (this.erasure.dueMs ?? Infinity) - this.#ports.clock.wallMs();
  }

  get #hasWork(): boolean {
    if (this.erasure.isChecking) return true;
    return this.erasure.runningSinceMs !== null || this.#ports.storage.state.needsCompaction;
  }
}
