/** The limits of sizes and counts. */

/** Limits the memory for the warnings about options, if those are made from data. */
export const maxReported = 1000;

/** The body of a large write has more bytes than this. */
export const largeWriteBytes = 2 ** 20;
