/**
 * Bounds the cost of a replica that wakes itself in a loop by mistake. Every alarm is billed, and so is the
 * work it starts, in thousands of namespaces and without anyone noticing.
 *
 * A replica with too many alarms in a minute becomes a _throttled replica_ for an hour, in which the interval
 * between its alarms keeps doubling. The start of that hour is stored, so that an eviction does not end it. The replica
 * still serves requests, and each of them also brings its timers up to date.
 */
import type { Clock, SqlDatabase } from "../ports.ts";
import { readMeta, writeMeta } from "./meta.ts";

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

/**
 * The number of alarms allowed per heartbeat interval. A healthy leader needs one for the heartbeat and one for
 * expiries, and two for the heartbeat when half of them fire early.
 */
const maxAlarmsPerHeartbeat = 5;

/** The shortest interval between alarms of a throttled replica, in ms. */
const minThrottledIntervalMs = 1000;

export interface AlarmRateLimitPorts {
  readonly clock: Clock;
  readonly heartbeatMs: number;
  /** The interval over which alarms are counted: a minute, except in tests. */
  readonly windowMs?: number;
  /** The last `sinceMs` given to `onThrottled`; null if there is none. */
  readonly throttledSinceMs: number | null;
  /**
   * Called when the limit is exceeded. Must store `sinceMs`, a Unix time in ms, and log an error.
   */
  readonly onThrottled: (sinceMs: number, alarmCount: number) => void;
}

export class AlarmRateLimit {
  readonly #ports: AlarmRateLimitPorts;
  readonly #windowMs: number;
  readonly #maxAlarms: number;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #alarmCount = 0;
  /** The start of the last throttling, by the replica's clock; null if there was none. */
  #throttledSinceMs: number | null = null;
  /** No alarm is set for a time before this one, because the last alarm fired early. */
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(ports: AlarmRateLimitPorts) {
    const { clock, heartbeatMs, windowMs = minuteMs, throttledSinceMs } = ports;
    this.#ports = ports;
    this.#windowMs = windowMs;
    this.#maxAlarms = (maxAlarmsPerHeartbeat * windowMs) / heartbeatMs;
    // Without the stored time, an object that is evicted between alarms would start a new count with each one.
    if (throttledSinceMs !== null)
      this.#throttledSinceMs = clock.nowMs() - Math.max(0, clock.wallMs() - throttledSinceMs);
  }

  get isThrottled(): boolean {
    const nowMs = this.#ports.clock.nowMs();
    return this.#throttledSinceMs !== null && nowMs - this.#throttledSinceMs < hourMs;
  }

  /**
   * The earliest time for which an alarm may be set. Never the present: such an alarm can fire late
   * or not at all (cloudflare/workerd#6866).
   */
  get earliestAlarmMs(): number {
    const nowMs = this.#ports.clock.nowMs();
    const pauseMs = this.isThrottled
      ? Math.max(minThrottledIntervalMs, nowMs - this.#throttledSinceMs!)
      : 1;
    return Math.max(nowMs + pauseMs, this.#pausedUntilMs);
  }

  /** @param scheduledMs the time for which the alarm was set; null if unknown. */
  alarmFired(scheduledMs: number | null): void {
    const { clock, heartbeatMs, onThrottled } = this.#ports;
    const nowMs = clock.nowMs();
    // The alarm service's clock is ahead, so an alarm in the near future would fire immediately, in
    // a loop. The next alarm may fire as early as this one.
    const earlyMs = scheduledMs === null ? 0 : scheduledMs - nowMs;
    const pauseMs = Math.min(Math.max(2 * earlyMs, heartbeatMs / 4), heartbeatMs);
    if (earlyMs > 0) this.#pausedUntilMs = nowMs + pauseMs;
    if (this.isThrottled) return;
    if (nowMs - this.#windowStartMs >= this.#windowMs) {
      this.#windowStartMs = nowMs;
      this.#alarmCount = 0;
    }
    this.#alarmCount++;
    if (this.#alarmCount <= this.#maxAlarms) return;
    this.#throttledSinceMs = nowMs;
    onThrottled(clock.wallMs(), this.#alarmCount);
  }
}

/** Creates a rate limit that stores its state in the object and logs when it takes effect. */
export const createAlarmRateLimit = (
  name: string,
  sql: SqlDatabase,
  clock: Clock,
  heartbeatMs: number,
): AlarmRateLimit =>
  new AlarmRateLimit({
    clock,
    heartbeatMs,
    throttledSinceMs: readMeta(sql, "held_back"),
    onThrottled: (sinceMs, alarmCount) => {
      writeMeta(sql, "held_back", sinceMs);
      console.error(
        `replica ${name} WAKES ITSELF TOO OFTEN: ${alarmCount} alarms within a minute, which is a bug and costs money; for an hour its alarms are spaced ever farther apart, and it continues to serve requests`,
      );
    },
  });
