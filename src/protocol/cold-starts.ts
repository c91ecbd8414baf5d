/**
 * The time that timeouts allow for the cold start of an object, in ms. Cloudflare publishes no
 * figure. After a slower start a request still succeeds, but it can wake its group.
 */
export const maxColdStartMs = 1000;

/** The time that timeouts allow for the first call to an object, which creates it, in ms. Users report up to 1.3 s. */
export const maxCreationMs = 1500;

/**
 * An object stays in memory for at least this long after a call, in ms. Eviction takes about twice
 * as long.
 */
export const minInMemoryMs = 5000;

/** If a call takes this much longer than its round trip, in ms, its object probably needs a cold start. */
export const startingMs = 50;

/** The longest time that a call takes beyond its round trip without a cold start or a queue, in ms. */
export const maxDelayMs = 250;
