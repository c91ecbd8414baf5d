/** Runs the function of a transaction until its commit succeeds. */
import { type CallOptions, hasCode, type QuorumKV, QuorumKVError } from "../client/index.ts";
import { pause } from "../client/time.ts";
import { Attempt, type Tx } from "./attempt.ts";
import { badParameter, checkFunction, type Limits, limitsOf } from "./options.ts";

const maxAttempts = 30;

/** The attempts that may fail because a value is about to expire. Their pauses outlast the usual difference of clocks. */
const maxRefusals = 8;

/** Runs a function, and commits its writes if no key that it has read has changed. After a conflict, the function runs again. */
export async function transact<Result>(
  kv: QuorumKV,
  run: (tx: Tx) => Result | Promise<Result>,
  options: CallOptions = {},
): Promise<Result> {
  if (kv instanceof Attempt)
    throw badParameter("transactions cannot be nested: pass tx to the inner function");
  checkFunction("the second argument of transact", run);
  return runAttempts(kv, limitsOf("transact", options), run);
}

export function clientOf(store: QuorumKV | Tx): QuorumKV {
  const kv = store instanceof Attempt ? store.kv : (store as QuorumKV);
  if (typeof kv?.txn === "function") return kv;
  throw badParameter("the store must be a client, like new QuorumKV(url), or the tx of transact");
}

/** Runs a function in a new transaction, or as a part of the given one. */
export async function runAttempts<Result>(
  store: QuorumKV | Tx,
  limits: Limits,
  run: (tx: Attempt) => Result | Promise<Result>,
): Promise<Result> {
  if (store instanceof Attempt) return run(store);
  let refusals = 0;
  for (let attempt = 1; ; attempt++) {
    const tx = new Attempt(clientOf(store), limits);
    try {
      const result = await run(tx);
      if (await tx.commit()) return result;
    } catch (error) {
      tx.discard();
      // The store refuses an expiry that was kept from a value, and has passed since the read.
      const mayHaveExpired =
        tx.hasReadExpiring && hasCode(error, "bad_body") && error.outcome === "not_applied";
      if (!tx.hasConflict && !(mayHaveExpired && ++refusals < maxRefusals)) throw error;
    }
    if (attempt === maxAttempts) {
      const message = `other clients have changed a key that the transaction reads during each of ${maxAttempts} attempts: use increment for a counter`;
      throw new QuorumKVError(message, { code: "precondition_failed", retryable: true });
    }
    await pause(Math.random() * Math.min(500, 10 * attempt ** 2), limits().signal);
  }
}
