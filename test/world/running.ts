/**
 * The worlds that have replaced the globals. A test that times out is not interrupted, so its world would go on beside
 * the world of the next test. Both would use one clock, and the first to end would leave the other with the real clock.
 */

/** Each function stops one world, and restores the globals that it has replaced. The newest is the last. */
export const runningWorlds = new Set<() => void>();

/** Stops all running worlds, and restores the globals at once. Their `run` never settles, so their tests do not continue. */
export function abandonWorlds(): void {
  for (const abandon of [...runningWorlds].toReversed()) abandon();
}
