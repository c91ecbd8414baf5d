/**
 * Only for conditions that never become true: a busy machine must not fail a test. The time limits of
 * tests are longer.
 */
export const maxWaitMs = 120_000;

/** Attempts become rarer, up to this interval, so that a long wait does not occupy a CPU. */
const maxIntervalMs = 100;

/**
 * Waits until `condition` returns something other than false, null or undefined, and returns it. An
 * exception counts as "not yet". Fails at the deadline with the last exception or value as its
 * cause, so that a failing test shows what it was waiting for.
 */
export async function eventually<T>(
  what: string,
  condition: () => T | Promise<T>,
  { everyMs = 10 } = {},
): Promise<NonNullable<Exclude<T, false>>> {
  const deadlineMs = Date.now() + maxWaitMs;
  let last: unknown;
  let intervalMs = everyMs;
  do {
    try {
      const value = await condition();
      if (value !== false && value !== null && value !== undefined) {
        return value as NonNullable<Exclude<T, false>>;
      }
      last = value;
    } catch (error) {
      last = error;
    }
    await new Promise((resolve) => setTimeout(resolve, intervalMs));
    if (intervalMs < maxIntervalMs) intervalMs++;
  } while (Date.now() < deadlineMs);
  throw new Error(`after ${maxWaitMs} ms still not: ${what}`, { cause: last });
}
