/** Tells the errors of the store apart, and waits before a loop begins again after one. */
import { hasCode, QuorumKVError } from "../client/index.ts";
import { backoffMs, pause } from "../client/time.ts";

export const isRetryable = (error: unknown): error is QuorumKVError =>
  error instanceof QuorumKVError && error.retryable;

/** True if a consumer should wait and try again. A full namespace gets room when an operator deletes keys. */
export const isTransient = (error: unknown): error is QuorumKVError =>
  isRetryable(error) || hasCode(error, "storage_full");

/** True if a watch has missed changes, and must begin again with a list. */
export const needsList = (error: unknown): boolean =>
  hasCode(error, "compacted", "future_revision");

/** @throws the error, unless a later attempt can succeed. */
export function pauseAfter(error: unknown, failures: number, signal?: AbortSignal): Promise<void> {
  if (!isTransient(error) && !needsList(error)) throw error;
  return pause(backoffMs(failures, 200, 5000, (error as QuorumKVError).retryAfterMs), signal);
}
