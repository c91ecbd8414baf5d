/** What a rate limiter does while the store is unavailable. */
import { type CallOptions, QuorumKVError } from "../../client/index.ts";
import { toSeconds } from "../common/expiry.ts";

export interface OutageOptions {
  /**
   * The longest wait for the store: seconds, or a text with a unit, like `200ms`. Default: 1 s with `failOpen`,
   * and otherwise the `timeout` of the client.
   */
  readonly timeout?: number | string | undefined;
  /**
   * Allows a request if the store is unavailable or does not respond within `timeout`. Other errors, such as a
   * missing permission, are still thrown.
   */
  readonly failOpen?: boolean | undefined;
  /** Receives each error that `failOpen` hides. By default, the first of an outage is printed with `console.warn`. */
  readonly onError?: ((error: QuorumKVError) => void) | undefined;
}

/** In seconds. */
const defaultTimeout = 1;

/** Also a request that the Worker may not send, at its limit of subrequests. */
export const isOutage = (error: unknown): error is QuorumKVError =>
  error instanceof QuorumKVError &&
  (error.retryable || error.status >= 500 || error.code === "connection_failed");

/** Returns the options for the next call of the client, with the time that is left. */
export type TimeLeft = () => CallOptions;

export class OutagePolicy {
  readonly failsOpen: boolean;
  /** In seconds; undefined for the timeout of the client. */
  readonly timeout: number | undefined;
  readonly #onError: OutageOptions["onError"];
  #isPassing = false;

  constructor({ timeout, failOpen = false, onError }: OutageOptions) {
    if (typeof failOpen !== "boolean") {
      throw new TypeError(`failOpen must be true or false, not ${JSON.stringify(failOpen)}`);
    }
    if (timeout !== undefined && !(toSeconds(timeout) > 0)) {
      throw new RangeError(
        `timeout must be above 0, in seconds or with a unit like "200ms", not "${timeout}"`,
      );
    }
    if (onError !== undefined && typeof onError !== "function") {
      throw new TypeError(`onError must be a function, not ${JSON.stringify(onError)}`);
    }
    const given = timeout ?? (failOpen ? defaultTimeout : undefined);
    this.failsOpen = failOpen;
    this.timeout = given === undefined ? undefined : toSeconds(given);
    this.#onError = onError;
  }

  /** True if the last request was allowed without the store. */
  get isPassing(): boolean {
    return this.#isPassing;
  }

  /** Starts the timeout of an operation. */
  start(): TimeLeft {
    const { timeout } = this;
    if (timeout === undefined) return () => ({});
    const endMs = Date.now() + timeout * 1000;
    return () => ({ timeout: Math.max(1, endMs - Date.now()) / 1000 });
  }

  /** @param allowed the result if the limiter fails open. */
  async run<Result>(
    operate: (timeLeft: TimeLeft) => Promise<Result>,
    allowed: Result,
  ): Promise<Result> {
    try {
      const result = await operate(this.start());
      this.#isPassing = false;
      return result;
    } catch (error) {
      if (!this.failsOpen || !isOutage(error)) throw error;
      this.#report(error);
      this.#isPassing = true;
      return allowed;
    }
  }

  #report(error: QuorumKVError): void {
    if (this.#onError !== undefined) this.#onError(error);
    else if (!this.#isPassing) {
      console.warn(`quorumkv: the rate limiter allows all requests: ${error.message}`);
    }
  }
}
