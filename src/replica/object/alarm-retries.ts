/**
 * Sets an alarm again that the platform has refused (docs/internals/replica-rules.md, D11). A refusal can leave the instance
 * running, which then relies on an alarm that does not exist. An abort would not help: if the refusals last, each
 * restart fails reads and ends watches.
 */
import { logErrorOf } from "../../protocol/error-log.ts";
import type { Clock } from "../ports.ts";
import type { AlarmService } from "./alarm.ts";

/** Timers retry for this long after the first refusal, in ms. They keep the object in memory, and billed. */
const retryingMs = 60_000;
const minPauseMs = 1000;

/** The Unix time of the first refusal since the last accepted alarm, by object id. A restart must not prolong the retries. */
const isolateRefusals = new Map<string, number>();

export class AlarmRetries implements AlarmService {
  readonly #objectId: string;
  readonly #service: AlarmService;
  readonly #clock: Clock;
  /** The newest alarm, until the platform has accepted it. */
  #wanted: { readonly wallMs: number; isRefused: boolean } | null = null;
  #timer: ReturnType<typeof setTimeout> | null = null;
  #onEnd = (): void => {};

  constructor(objectId: string, service: AlarmService, clock: Clock) {
    this.#objectId = objectId;
    this.#service = service;
    this.#clock = clock;
  }

  /** True from a refusal, also of an earlier instance, until an alarm is accepted or the time for retries is over. */
  get isRetrying(): boolean {
    return (this.#refusedForMs ?? Infinity) < retryingMs;
  }

  /** Rejects if the first attempt is refused. */
  async setAlarm(wallMs: number): Promise<void> {
    const wanted = { wallMs, isRefused: false };
    this.#wanted = wanted;
    try {
      await this.#service.setAlarm(wallMs);
      isolateRefusals.delete(this.#objectId);
      if (this.#wanted === wanted) this.#end();
    } catch (error) {
      wanted.isRefused = true;
      if (this.#wanted === wanted && this.#timer === null) this.#retryLater();
      throw error;
    }
  }

  deleteAlarm(): Promise<void> {
    this.#end();
    return this.#service.deleteAlarm();
  }

  /** Sets a refused alarm again, unless a timer will. To be called at each request. */
  retry(): void {
    if (this.#wanted?.isRefused !== true || this.#timer !== null) return;
    // An alarm for the present can fire late or not at all (cloudflare/workerd#6866).
    const wallMs = Math.max(this.#wanted.wallMs, this.#clock.wallMs() + 1);
    this.setAlarm(wallMs).catch(logErrorOf("setting the alarm"));
  }

  /** Resolves when the newest alarm is accepted, or its timers have ended. For one caller at a time. */
  untilEnded(): Promise<void> | undefined {
    const hasEnded = this.#timer === null && this.#wanted?.isRefused !== false;
    return hasEnded ? undefined : new Promise((resolve) => (this.#onEnd = resolve));
  }

  get #refusedForMs(): number | null {
    const sinceMs = isolateRefusals.get(this.#objectId);
    // The clock may have been set back.
    return sinceMs === undefined ? null : Math.abs(this.#clock.wallMs() - sinceMs);
  }

  /** The first retry follows at once. Each later one doubles the time since the first refusal. */
  #retryLater(): void {
    const elapsedMs = this.#refusedForMs;
    if (elapsedMs === null) isolateRefusals.set(this.#objectId, this.#clock.wallMs());
    if (!this.isRetrying) return this.#onEnd();
    const retry = (): void => {
      this.#timer = null;
      this.retry();
    };
    const pauseMs = elapsedMs === null ? 0 : Math.max(minPauseMs, elapsedMs);
    this.#timer = setTimeout(retry, Math.min(pauseMs, retryingMs - (elapsedMs ?? 0)));
  }

  #end(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#wanted = this.#timer = null;
    this.#onEnd();
  }
}
