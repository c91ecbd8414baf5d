/**
 * A watch without `from` shows only the changes after its request has reached the store. So that `kv.watch()` shows a
 * `kv.put()` in the next line, the watch holds back the writes of its connection until it has begun.
 *
 * A hold is plain data, and each write polls it with its own timer. A client can outlive the request of a Worker that
 * started the watch, and the promises and timers of that request then never settle.
 */
import { pause } from "../time.ts";
import { holdPollMs, maxHoldMs } from "../timeouts.ts";

export interface Hold {
  /** The time until which writes wait; 0 once the hold is released. */
  endMs: number;
}

export const isActive = ({ endMs }: Hold): boolean => Date.now() < endMs;

export function holdUntil(beginning: Promise<unknown>): Hold {
  const hold = { endMs: Date.now() + maxHoldMs };
  void beginning.then(() => (hold.endMs = 0));
  return hold;
}

export async function waitForRelease(hold: Hold, signal: AbortSignal): Promise<void> {
  // Also counts the time itself, because the clock can be set back.
  for (let ms = 0; ms < maxHoldMs && isActive(hold); ms += holdPollMs)
    await pause(holdPollMs, signal);
  hold.endMs = 0;
}
