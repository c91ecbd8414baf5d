import type { Random } from "../../src/raft/random.ts";
import type { ScheduledEvent, Scheduler } from "../simulation/scheduler.ts";
import type { Disk } from "./disk.ts";

/** Maximum delay of an alarm in normal operation, in ms. */
const lateMs = 5;

/** Maximum delay of an alarm that the platform retries after a crash or an outage, in ms. */
const retryMs = 2000;

/** The alarm of an object. Its time is stored on the disk, and it rings at least once. */
export class Alarm {
  readonly #agenda: Scheduler;
  readonly #random: Random;
  readonly #disk: Disk;
  readonly #onDue: () => void;
  #timer: ScheduledEvent | null = null;
  /** True from the time of the alarm until its handler has run. */
  #isDue = false;
  #isRinging = false;

  /** @param onDue starts the object if necessary, and then calls `ring`. */
  constructor(agenda: Scheduler, random: Random, disk: Disk, onDue: () => void) {
    this.#agenda = agenda;
    this.#random = random;
    this.#disk = disk;
    this.#onDue = onDue;
  }

  /** Null while the handler runs, as on the platform. */
  get atMs(): number | null {
    return this.#isRinging ? null : this.#disk.alarmMs;
  }

  set(atMs: number | null): void {
    this.#disk.setAlarm(atMs);
    this.#schedule(0);
  }

  /** Schedules the stored alarm again, after a crash or an outage. */
  recover(): void {
    const { alarmMs } = this.#disk;
    const isMissed = alarmMs !== null && alarmMs <= this.#agenda.nowMs;
    this.#schedule(isMissed ? this.#random.between(0, retryMs) : 0);
  }

  /** Runs the handler, unless another event has changed the alarm while the object started. */
  ring<T>(handler: () => T): T | undefined {
    if (!this.#isDue) return undefined;
    this.#isDue = false;
    this.#isRinging = true;
    try {
      return handler();
    } finally {
      if (this.#isRinging) this.#disk.consumeAlarm();
      this.#isRinging = false;
    }
  }

  #schedule(delayMs: number): void {
    if (this.#timer !== null) this.#timer.isCancelled = true;
    this.#isDue = false;
    this.#isRinging = false;
    const { alarmMs } = this.#disk;
    if (alarmMs === null) return;
    const waitMs = Math.max(alarmMs - this.#agenda.nowMs, 0) + delayMs;
    this.#timer = this.#agenda.after(waitMs + this.#random.between(1, lateMs), () => {
      this.#isDue = true;
      this.#onDue();
    });
  }
}
