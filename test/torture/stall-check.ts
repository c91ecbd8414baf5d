import { pause } from "./pause.ts";

/** A healthy majority must acknowledge a write within this time. */
const maxStallMs = 15_000;

/**
 * After this time without an acknowledged write, no new fault begins. Faults would otherwise follow each other so
 * closely that the cluster is never healthy for `maxStallMs`.
 */
const suspicionMs = 3000;

/** Healthy time is counted in windows that are long enough for an election and a write. */
const windowMs = 1000;
const probesPerWindow = 10;

/** The wait for a write ends after this time even if the machine was too slow for a verdict. */
const maxWaitMs = 2 * maxStallMs;

/** The state of a cluster, for the stall check. `down` is a process that a fault has taken away. */
export interface ClusterHealth {
  /** False if the machine is too slow at present for the timers of the replicas. */
  isResponsive(down: string | null): Promise<boolean>;
  hasMajorityWithout(down: string): Promise<boolean>;
  /** The state of the replicas, for the report of a stall. */
  describe(): Promise<string>;
}

/**
 * Checks that a healthy majority acknowledges writes. Time counts against the cluster only while no fault could
 * excuse it and the machine is responsive, so neither an unlucky series of faults nor a slow machine fails a run.
 */
export class StallCheck {
  readonly #health: ClusterHealth;
  readonly #log: (line: string) => void;
  #lastWriteMs = performance.now();
  /** The latest start of a write that was acknowledged. */
  #lastCallMs = -Infinity;
  /** The healthy time since the last write or fault. */
  #stalledMs = 0;
  /** Changes with each write and fault, which both void the current window. */
  #events = 0;
  #faults = 0;
  #down: string | null = null;
  /** The longest time that has counted against the cluster. */
  longestStallMs = 0;
  /** Describes the stall once it has lasted `maxStallMs`. */
  violation: string | null = null;

  constructor(health: ClusterHealth, log: (line: string) => void) {
    this.#health = health;
    this.#log = log;
  }

  /** True while new faults must wait for the next write. */
  get isSuspicious(): boolean {
    return performance.now() - this.#lastWriteMs >= suspicionMs;
  }

  /** Records a write that was just acknowledged, and took `ms`. */
  noteWrite(ms: number): void {
    this.#lastWriteMs = performance.now();
    this.#lastCallMs = Math.max(this.#lastCallMs, this.#lastWriteMs - ms);
    this.#restart();
  }

  /** Runs a fault that may stop all writes. */
  async excuse<Result>(fault: () => Promise<Result>): Promise<Result> {
    this.#faults++;
    this.#restart();
    try {
      return await fault();
    } finally {
      this.#faults--;
      this.#restart();
    }
  }

  /**
   * Waits until a write that begins from now on is acknowledged, or the check has failed.
   *
   * @param down a process that is unavailable meanwhile. The wait ends if the others have no majority.
   */
  async waitForWrite(down: string | null = null): Promise<void> {
    const startMs = performance.now();
    this.#down = down;
    while (this.#lastCallMs < startMs && this.violation === null) {
      if (performance.now() - startMs >= maxWaitMs) break;
      if (down !== null && !(await this.#health.hasMajorityWithout(down))) break;
      await pause(windowMs / probesPerWindow);
    }
    this.#down = null;
  }

  /** Watches the cluster until `isOver`, or until the check has failed. */
  async run(isOver: () => boolean): Promise<void> {
    while (!isOver() && this.violation === null) {
      if (!(await this.#isWindowStalled())) continue;
      this.#stalledMs += windowMs;
      this.longestStallMs = Math.max(this.longestStallMs, this.#stalledMs);
      const stalledMs = this.#stalledMs;
      if (stalledMs < suspicionMs) continue;
      const stall = `a healthy majority has acknowledged no write for ${stalledMs / 1000} s: ${await this.#health.describe()}`;
      if (stalledMs >= maxStallMs) this.violation = stall;
      else this.#log(stall);
    }
  }

  /** True if a whole window passes without a write, a fault or a slow probe. */
  async #isWindowStalled(): Promise<boolean> {
    const events = this.#events;
    for (let probe = 0; probe < probesPerWindow; probe++) {
      await pause(windowMs / probesPerWindow);
      if (this.#events !== events || this.#faults > 0) return false;
      if (!(await this.#health.isResponsive(this.#down))) return false;
    }
    return this.#events === events;
  }

  #restart(): void {
    this.#events++;
    this.#stalledMs = 0;
  }
}
