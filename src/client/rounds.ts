/**
 * Paces a call that needs many requests. It sends them in _rounds_, and each round waits for the previous one.
 *
 * A fixed number of requests would not do: they share the link and the replicas, but each has its own timeout.
 */
import { roundMs } from "./timeouts.ts";

/**
 * Returns the size of the next round: as much as would take `targetMs` at the rate of the round that has just ended.
 *
 * @param size the size of that round, in requests or bytes.
 * @param startMs the Unix time at which that round began.
 */
export const nextRoundSize = (
  size: number,
  startMs: number,
  max: number,
  targetMs = roundMs,
): number => Math.max(1, Math.min(max, Math.floor((size * targetMs) / (Date.now() - startMs))));

/** A Worker has six connections for each request, and 50 subrequests on the Free plan, also if it calls the store by URL. */
export const isInWorker = (): boolean =>
  (globalThis as { navigator?: { userAgent?: string } }).navigator?.userAgent ===
  "Cloudflare-Workers";
