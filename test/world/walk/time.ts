/** Durations in ms, and the clock of a walk. */

export const second = 1000;
export const minute = 60 * second;
export const hour = 60 * minute;
export const day = 24 * hour;

/** The walk begins at this Unix time, since `at` and `expires` refuse times near 1970. */
export const startMs = 1_800_000_000_000;

/** Formats a time as the seconds since the start of the walk. */
export const clock = (atMs: number): string => ((atMs - startMs) / 1000).toFixed(3);

/** After a fault has begun or ended, the store has this long until requests must succeed again. */
export const adaptationMs = 15 * second;

/**
 * The `timeout` that must be enough for a request. From a new isolate it needs several calls in turn, and each can meet
 * a cold start, or a delay that is too short to move the leader. The store allows at most 5 s.
 */
export const sufficientMs = (coldStartMs: number): number =>
  Math.min(3 * second + 3 * coldStartMs, 5 * second);

/** After the last fault has ended, a group has this long to finish all work without a request. */
export const healingMs = 15 * minute;
