/*
 * The times that tell a new instance why its alarm was set. A row with the reason would be billed each time that the
 * group wakes or becomes quiescent; the time of the alarm costs nothing.
 *
 * One millisecond of each second is _marked_. An alarm for a slow task gets the next marked time, unless timers are
 * running. An alarm never has a marked time while timers are running. So an alarm that is not marked, or whose time is
 * unknown, may be a timer.
 *
 * One marked time of each hour is a _sweep time_ (sweep-task.ts).
 *
 * All times are Unix times in ms.
 */

export const sweepIntervalMs = 3_600_000;

/** Must divide `sweepIntervalMs`. */
const markIntervalMs = 1000;

/** Returns the first marked time that is not before `wallMs`. */
export const nextMarkedTime = (namespace: string, wallMs: number): number =>
  nextTime(namespace, wallMs, markIntervalMs);

/** The platform drops the fraction of a millisecond. */
export const isMarked = (namespace: string, wallMs: number): boolean =>
  nextMarkedTime(namespace, Math.floor(wallMs)) === Math.floor(wallMs);

/** Returns the first sweep time that is not before `wallMs`. */
export const nextSweepTime = (namespace: string, wallMs: number): number =>
  nextTime(namespace, wallMs, sweepIntervalMs);

export const isSweepTime = (namespace: string, wallMs: number): boolean =>
  nextSweepTime(namespace, wallMs) === wallMs;

function nextTime(namespace: string, wallMs: number, intervalMs: number): number {
  // The times differ between namespaces, so that their replicas do not all start at once.
  let offsetMs = 0;
  for (let i = 0; i < namespace.length; i++)
    offsetMs = ((offsetMs + namespace.codePointAt(i)!) * 1_000_003) % sweepIntervalMs;
  return Math.ceil((wallMs - offsetMs) / intervalMs) * intervalMs + offsetMs;
}
