/** The time in which the budget regains one retry, in ms. */
const retryCostMs = 5000;

/** Each new request gives a tenth of a retry back. */
const requestCreditMs = retryCostMs / 10;

/** A full budget allows 20 retries. */
const capacityMs = 20 * retryCostMs;

/** Limits the retries that add to the overload of a namespace: a token bucket that time and new requests refill. */
export class RetryBudget {
  /** The Unix time at which the budget is full again, in ms. Any time in the past means that it is full. */
  #fullAtMs = 0;

  /**
   * Spends one retry. Returns false, and spends nothing, if less than one is left.
   *
   * @param share the part of a full budget that the caller may use.
   */
  trySpend(share = 1): boolean {
    const nowMs = Date.now();
    const fullAtMs = Math.max(this.#fullAtMs, nowMs) + retryCostMs;
    if (fullAtMs - nowMs > share * capacityMs) return false;
    this.#fullAtMs = fullAtMs;
    return true;
  }

  /** Adds the credit for one new request. */
  credit(): void {
    this.#fullAtMs -= requestCreditMs;
  }
}
