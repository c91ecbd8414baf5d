/**
 * Computes the timeouts of an attempt from the two limits of its request:
 *
 * - The deadline of the call, from the option `timeout`. It covers everything.
 * - `retryMs`, which counts from the first failure. An attempt that began within it may last longer.
 *
 * The store gets a shorter timeout than the client itself waits, because the store's error knows the outcome of a write.
 * The client keeps back the _travel time_ with a margin: the time that a request and its response spend outside the store.
 */
import { isDataPath, type StoreRequest } from "../request.ts";
import {
  maxAttemptMs,
  maxStoreMs,
  minAttemptMs,
  minStoreMs,
  minTransferSpeed,
  responseMarginMs,
  silenceTimeoutMs,
  storeShare,
} from "../timeouts.ts";
import type { Endpoint } from "./endpoint.ts";

type AttemptTimes = readonly [storeMs: number | undefined, busyMs: number, responseMs: number];

/**
 * @param retryLeftMs the rest of `retryMs`.
 * @param callLeftMs the time until the deadline of the call.
 * @returns the parameter `timeout` for the store, or undefined for its default; the time that the upload and the wait for a
 *   lock may take; and the further time that the client waits for the headers of the response.
 */
export function planAttempt(
  { remote }: Endpoint,
  { path, body, waitMs = 0 }: StoreRequest,
  retryLeftMs: number,
  callLeftMs: number,
): AttemptTimes {
  const uploadMs = (body?.length ?? 0) / minTransferSpeed;
  const leftMs = Math.max(minAttemptMs, retryLeftMs);
  // The store's timeout begins after the upload. An unknown travel time counts as long, so that `storeShare` applies.
  const travelMs = remote ? 1.5 * ((remote.travelMs ?? maxStoreMs) + uploadMs) : 0;
  const shareMs = Math.max(callLeftMs * storeShare, callLeftMs - travelMs - responseMarginMs);
  // The store needs longer for a large value, which a short `retryMs` must not rule out.
  const storeMs = Math.max(minStoreMs, Math.min(leftMs + uploadMs, shareMs));
  const acceptsTimeout = isDataPath(path) && path !== "/watch";
  return [
    acceptsTimeout && storeMs < maxStoreMs ? Math.floor(storeMs) : undefined,
    waitMs + uploadMs,
    acceptsTimeout ? Math.min(maxAttemptMs, leftMs + minAttemptMs) : silenceTimeoutMs,
  ];
}

/** Updates the travel time from a response. It rises at once and falls slowly, since a new connection takes longer. */
export function recordTravel({ remote }: Endpoint, headers: Headers, elapsedMs: number): void {
  const edgeMs = /\bedge;dur=(\d+)/.exec(headers.get("Server-Timing") ?? "")?.[1];
  if (remote && edgeMs)
    remote.travelMs = Math.max(elapsedMs - Number(edgeMs), 0.9 * (remote.travelMs ?? 0));
}
