/** The time in which the budget regains one retry, in ms. */
const retryCostMs = 5000;

/** Each new request gives a tenth of a retry back. */
export const requestCreditMs = retryCostMs / 10;

/** A full budget allows 20 retries. */
const capacityMs = 20 * retryCostMs;

/** Limits the retries that add to the overload of a namespace: a token bucket that time and new requests refill. */
export interface RetryBudget {
  /** The Unix time at which the budget is full again, in ms. Any time in the past means that it is full. */
  fullAtMs: number;
}

/** Spends one retry. Returns false, and spends nothing, if less than one is left. */
export function trySpend(budget: RetryBudget): boolean {
  const nowMs = Date.now();
  const fullAtMs = Math.max(budget.fullAtMs, nowMs) + retryCostMs;
  if (fullAtMs - nowMs > capacityMs) return false;
  budget.fullAtMs = fullAtMs;
  return true;
}
