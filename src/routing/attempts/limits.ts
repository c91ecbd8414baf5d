/** The limits that the request queue of an isolate and the lanes of a batcher share. */

/** The largest batch, so that a replica can read and execute it at once. `requestBytes` counts its bytes. */
export const maxBatch = { requests: 256, bytes: 512 * 1024 } as const;

/** No call to a replica takes longer without a queueing delay, in ms. */
export const maxBaseLatencyMs = 500;
