/** The limits of sizes and counts. */

/** Limits the memory for the warnings about options, if those are made from data. */
export const maxReported = 1000;

/** Limits the memory for the shared state of one store. */
export const maxNamespaces = 10_000;

/** The most keys that a request can read. */
export const maxKeysPerGet = 128;

/** Enough for hundreds of clients that change the same key at the same time. */
export const maxUpdateAttempts = 100;

/** The attempts of an update that may fail because the old value is about to expire: clocks differ a little. */
export const maxUpdateRefusals = 5;

/** The body of a large write has more bytes than this. */
export const largeWriteBytes = 2 ** 20;
