/** The limits that are counts. Like timeouts.ts, this file has no imports, so that bundlers inline its numbers. */

/** The most keys that a request can read. */
export const maxKeysPerGet = 128;

/** The most attempts of `update`: enough for hundreds of clients that change the same key at the same time. */
export const maxUpdateAttempts = 100;

/** The attempts of `update` that may fail because the old value is about to expire: clocks differ a little. */
export const maxUpdateRefusals = 5;

/** The connections that can be lost before a watch has begun, while nobody asks for its changes. */
export const maxWatchBeginnings = 3;
