/**
 * Keeps reads at weaker consistency levels from showing values that expired long ago.
 *
 * Values expire lazily, so a replica can hold an expired value for hours. It must not hide the value on its own: it may
 * lack a later `touch`, or have a wrong clock. Instead, a read that meets an _overdue_ value asks the leader for a
 * tick, and waits for it.
 *
 * The wait is limited, and the read shows the value after it: the level `any` must work without a majority. After a
 * wait in vain, reads do not wait for a while, so that an outage slows down few of them.
 */
import { logErrorOf } from "../../protocol/error-log.ts";
import type { Clock } from "../ports.ts";
import type { ApplyWait } from "./apply-wait.ts";
import type { ExpiryScope } from "./follower-reads.ts";

/** The keys that a read depends on, and the time for which it may wait, in ms. */
export interface ExpiryWait extends ExpiryScope {
  readonly maxWaitMs: number;
}

/** The wait of a request whose sender names no limit, in ms: enough for a cold start and a tick at usual distances. */
export const defaultWaitMs = 750;

export const allKeysExpiry: ExpiryWait = { keys: [], isWide: true, maxWaitMs: defaultWaitMs };

/** The longest wait, in ms: enough for a cold start of the leader and two round trips between any regions. */
const longestWaitMs = 1500;

/** The time after a wait in vain in which reads do not wait, in ms. */
const pauseMs = 10_000;

export interface OverdueValuesPorts {
  readonly clock: Clock;
  readonly applyWait: ApplyWait;
  /** True if the read depends on a value that is overdue. */
  readonly meetsOverdueValue: (scope: ExpiryScope) => boolean;
  /** Has the leader remove the expired keys of a read. Resolves to true once this replica has applied that. */
  readonly requestSweep: (scope: ExpiryScope) => Promise<boolean>;
}

export class OverdueValues {
  readonly #ports: OverdueValuesPorts;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(ports: OverdueValuesPorts) {
    this.#ports = ports;
  }

  /** True if a read must call `remove` first. */
  affect(scope: ExpiryScope): boolean {
    const { clock, meetsOverdueValue } = this.#ports;
    return clock.nowMs() >= this.#pausedUntilMs && meetsOverdueValue(scope);
  }

  /** Resolves when the overdue values of a read are removed, or the wait is over. */
  async remove(wait: ExpiryWait): Promise<void> {
    const { clock, applyWait, meetsOverdueValue, requestSweep } = this.#ports;
    // The leader removes nothing if the clock of this replica is ahead.
    let isSwept = false;
    requestSweep(wait)
      .then((isApplied) => {
        isSwept = isApplied;
        return applyWait.onApplied();
      })
      .catch(logErrorOf("the removal of expired values"));
    const waitMs = Math.min(wait.maxWaitMs, longestWaitMs);
    const isRemoved = await applyWait.waitFor(() => isSwept || !meetsOverdueValue(wait), waitMs);
    // A client with a short timeout must not end the waits of the others.
    if (!isRemoved && waitMs >= defaultWaitMs) this.#pausedUntilMs = clock.nowMs() + pauseMs;
  }
}
