import type { Random } from "../../src/raft/random.ts";
import type { ScheduledEvent, Scheduler } from "../simulation/scheduler.ts";
import type { Disk } from "./disk.ts";

/** Maximum delay of an alarm in normal operation, in ms. */
const lateMs = 5;

/** Maximum delay of an alarm that the platform retries after a crash or an outage, in ms. */
const retryMs = 2000;

/** After an exception, the platform retries an alarm this often. The pause begins at `retryMs`, and doubles. */
const maxRetries = 6;

/** The failed attempts to ring the alarm for `alarmMs`. */
interface Failures {
  readonly alarmMs: number;
  readonly count: number;
  readonly retryAtMs: number;
}

/** The alarm of an object. Its time is stored on the disk, and it rings until a handler succeeds or the retries end. */
export class Alarm {
  readonly #agenda: Scheduler;
  readonly #random: Random;
  readonly #disk: Disk;
  readonly #onDue: () => void;
  #timer: ScheduledEvent | null = null;
  /** True from the time of the alarm until its handler has run. */
  #isDue = false;
  /** Stands for the running handler; null if there is none, or if the alarm has changed since it began. */
  #ringing: object | null = null;
  #lastFailures: Failures | null = null;

  /** @param onDue starts the object if necessary, and then calls `ring`. */
  constructor(agenda: Scheduler, random: Random, disk: Disk, onDue: () => void) {
    this.#agenda = agenda;
    this.#random = random;
    this.#disk = disk;
    this.#onDue = onDue;
  }

  /** Null while the handler runs, as on the platform. */
  get atMs(): number | null {
    return this.#ringing === null ? this.#disk.alarmMs : null;
  }

  get isDue(): boolean {
    return this.#isDue;
  }

  get retryCount(): number {
    return this.#failures?.count ?? 0;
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
  async ring(handler: () => void | Promise<void>): Promise<void> {
    if (!this.#isDue) return;
    this.#isDue = false;
    const ringing = (this.#ringing = {});
    try {
      const pending = handler();
      if (pending !== undefined) await pending;
    } catch (error) {
      if (this.#ringing === ringing) this.retry();
      throw error;
    }
    if (this.#ringing !== ringing) return;
    this.#disk.consumeAlarm();
    this.#ringing = null;
  }

  /** Rings again later, because the handler or the constructor has thrown. Drops the alarm after the last retry. */
  retry(): void {
    const { alarmMs } = this.#disk;
    const { retryCount } = this;
    const retryAtMs = this.#agenda.nowMs + retryMs * 2 ** retryCount;
    if (alarmMs === null || retryCount === maxRetries) this.#disk.consumeAlarm();
    else this.#lastFailures = { alarmMs, count: retryCount + 1, retryAtMs };
    this.#schedule(0);
  }

  get #failures(): Failures | null {
    return this.#lastFailures?.alarmMs === this.#disk.alarmMs ? this.#lastFailures : null;
  }

  #schedule(delayMs: number): void {
    if (this.#timer !== null) this.#timer.isCancelled = true;
    this.#isDue = false;
    this.#ringing = null;
    const atMs = this.#failures?.retryAtMs ?? this.#disk.alarmMs;
    if (atMs === null) return;
    const waitMs = Math.max(atMs - this.#agenda.nowMs, 0) + delayMs;
    this.#timer = this.#agenda.after(waitMs + this.#random.between(1, lateMs), () => {
      this.#isDue = true;
      this.#onDue();
    });
  }
}
