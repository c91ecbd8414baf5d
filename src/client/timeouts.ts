/** The timeouts of requests, locks and watches, in ms unless a comment says otherwise. */

/** The default of the option `retryMs` for a call without a timeout. */
export const defaultRetryMs = 10_000;

/** The age up to which a sequence number is the only floor of a write. */
export const maxSequenceAgeMs = 5000;

/** A time floor is this much in the past, so that a store whose clock is a little behind accepts it. */
export const clockMarginMs = 250;

/** The smallest fraction of a call's remaining time that the store gets. It applies while the travel time is unknown. */
export const storeShare = 0.8;

/** The time that the client keeps back for the store's error, besides the travel time. */
export const responseMarginMs = 50;

/** The limits of the store's parameter `timeout`. The upper limit is its default. */
export const minStoreMs = 50;
export const maxStoreMs = 5000;

/** The time that a call must have left for a retry: the store's share of it is `minStoreMs`. */
export const minRetryMs = minStoreMs / storeShare;

/** The time that the store gets however little is left of `retryMs`, and the allowance for the network. */
export const minAttemptMs = 1000;

/** The longest wait for the response to a request that accepts `timeout`. It leaves time for a retry within `defaultRetryMs`. */
export const maxAttemptMs = 8000;

/** The wait for the response to any other request, and for each part of a body. */
export const silenceTimeoutMs = 10_000;

/** The stream of a `put` may pause this long, even if the timeout of the client is shorter. */
export const minSenderMs = 30_000;

/** The slowest transfer that is not taken for a lost connection, in bytes per ms. */
export const minTransferSpeed = 32;

/** The wait for the body of a response that is not from a store. Such a body may never end. */
export const foreignBodyMs = 500;

/** An outage that lasts longer causes a warning. Most failures end earlier. */
export const maxSilentRetryMs = 500;

/** The time for which gets leave alone after a proxy or the store has refused to read several keys. */
export const unmergedMs = 60_000;

/** The time that a round of parallel requests should take at most (rounds.ts). Other clients may have to wait as long. */
export const roundMs = 1250;

/** The longest time for which one request waits for a lock. */
export const maxLockWaitMs = 60_000;

/** The number of renewals of a lock or lease within its TTL. */
export const renewalsPerTtl = 3;

/** The fraction of its TTL after which a lock or lease without a renewal counts as lost. */
export const lossShare = 0.9;

/** The longest time for which writes wait for a watch. Behind a proxy that buffers responses, a watch never begins. */
export const maxHoldMs = 2000;

/** The interval in which a held write checks whether the watch has begun. */
export const holdPollMs = 5;

/** The store sends a watch something every 10 s, so a connection that is silent for this long is dead. */
export const maxWatchSilenceMs = 25_000;

/** The longest pause of `update` after a conflict. */
export const maxUpdatePauseMs = 2000;

/** A timer with a longer time would fire at once. */
export const maxTimerMs = 2 ** 31 - 1;

/** The waiting requests of a burst poll in turn, with this gap. So their number does not raise the CPU time, up to 5,000. */
export const pollGapMs = 0.2;
export const minPollMs = 5;
export const maxPollMs = 1000;

/** A waiting large write leaves if no other has left for this long, in ms: the open ones may have been cancelled. */
export const largeWriteProbeMs = 250;

/** `Date` is rounded down to seconds, and takes time to arrive. A clock that is further ahead is wrong, in ms. */
export const dateToleranceMs = 1250;
