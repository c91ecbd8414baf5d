/**
 * Computes the timeouts of an attempt from the two limits of its request:
 *
 * - The deadline of the call, from the option `timeout`. It covers everything.
 * - `retryMs`, which counts from the first failure. An attempt that began within it may last longer.
 *
 * The store gets a shorter timeout than the client itself waits, because the store's error knows the outcome of a write.
 */
import { isDataPath, type StoreRequest } from "../request.ts";
import {
  maxAttemptMs,
  maxStoreMs,
  minAttemptMs,
  minStoreMs,
  minTransferSpeed,
  silenceTimeoutMs,
  storeShare,
} from "../timeouts.ts";

export interface AttemptTimes {
  /** The parameter `timeout` for the store; undefined for its default. */
  readonly storeMs: number | undefined;
  /** The time that the upload and the wait for a lock may take. */
  readonly busyMs: number;
  /** The time that the client waits for the headers of the response, in addition to `busyMs`. */
  readonly responseMs: number;
}

/**
 * @param retryLeftMs the rest of `retryMs`.
 * @param callLeftMs the time until the deadline of the call.
 */
export function planAttempt(
  { path, body, waitMs = 0 }: StoreRequest,
  retryLeftMs: number,
  callLeftMs: number,
): AttemptTimes {
  const uploadMs =
    body instanceof ReadableStream ? maxStoreMs : (body?.length ?? 0) / minTransferSpeed;
  const leftMs = Math.max(minAttemptMs, retryLeftMs);
  // The store needs longer for a large value, which a short `retryMs` must not rule out.
  const storeMs = Math.max(minStoreMs, Math.min(leftMs + uploadMs, callLeftMs * storeShare));
  const acceptsTimeout = isDataPath(path) && path !== "/watch";
  return {
    storeMs: acceptsTimeout && storeMs < maxStoreMs ? Math.floor(storeMs) : undefined,
    busyMs: waitMs + uploadMs,
    responseMs: acceptsTimeout ? Math.min(maxAttemptMs, leftMs + minAttemptMs) : silenceTimeoutMs,
  };
}
