/** The types that all operations of the administration library share. The library knows no terminal, flags or DOM. */
import type { Connection } from "../client/connection.ts";
import type { ErrorCode } from "../client/error-codes.ts";
import { hasCode, QuorumKVError } from "../client/error.ts";
import { ignore } from "../client/time.ts";
import type { ProblemBody } from "../protocol/problem.ts";

/** Opens connections. The CLI's `Context` and the dashboard's `Store` implement it. */
export interface Connector {
  /**
   * @param namespace null for the whole store.
   * @param retryMs the time in which a failed request is retried.
   * @param onResponse receives the response to each attempt.
   */
  connect(
    namespace: string | null,
    retryMs?: number,
    onResponse?: (response: Response) => void,
  ): Connection;
}

/** Returns a store whose connections report each error that they may retry, so that a user sees why an operation stalls. */
export const reportRetries = (store: Connector, onRetry: (reason: string) => void): Connector => ({
  connect: (namespace, retryMs, onResponse) =>
    store.connect(namespace, retryMs, (response) => {
      onResponse?.(response);
      if (response.ok) return;
      const problem = response.clone().json() as Promise<ProblemBody>;
      problem.then(({ retryable, detail }) => retryable && onRetry(detail)).catch(ignore);
    }),
});

/** The last parameter of an operation. */
export interface Control<Progress = never> {
  /** Stops the operation. It then throws `Stopped`, with the reason of the signal as the cause. */
  readonly signal?: AbortSignal | undefined;
  /** The operation waits for the result. */
  readonly onProgress?: ((progress: Progress) => unknown) | undefined;
}

/** Controls an operation that can be resumed. Its progress, its result and its effect include all earlier attempts. */
export interface Resumable<Effect> extends Control<Effect> {
  /** The effect with which the previous attempt has stopped. */
  readonly earlier?: Effect | undefined;
}

/** An operation has failed or was cancelled. It has the message of its cause. */
export class Stopped<Effect> extends Error {
  override readonly name = "Stopped";
  /** The changes that have taken effect, or may have. */
  readonly effect: Effect;

  constructor(effect: Effect, cause: unknown) {
    super(cause instanceof Error ? cause.message : String(cause), { cause });
    this.effect = effect;
  }
}

/** Returns the error that has stopped an operation. */
export const causeOf = (error: unknown): unknown =>
  error instanceof Stopped ? causeOf(error.cause) : error;

/** An error that the library has found itself. Errors of the store are of the class `QuorumKVError`. */
export class AdminError extends Error {
  override readonly name = "AdminError";
  /** `changed` if the state is no longer the one that the user has confirmed. */
  readonly code: string;

  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** Returns a handler for `catch` that replaces the errors of the store with one of these codes by a result. */
export const recover =
  <const Result>(result: Result, ...codes: readonly ErrorCode[]) =>
  (error: unknown): Result => {
    if (hasCode(error, ...codes)) return result;
    throw error;
  };

/** True if a failed write may have been applied. */
export const mayBeApplied = (error: unknown): boolean =>
  !(error instanceof QuorumKVError) || error.outcome === "unknown";
