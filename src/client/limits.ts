/** The limits of sizes and counts. */

/** Limits the memory for the warnings about options, if those are made from data. */
export const maxReported = 1000;

/** The most keys that a request can read. */
export const maxKeysPerGet = 128;

/** The body of a large write has more bytes than this. */
export const largeWriteBytes = 2 ** 20;

/** The shortest and the longest TTL that the store accepts. */
export const minTtlMs = 1000;
export const maxTtlMs = 3660 * 86_400_000;
