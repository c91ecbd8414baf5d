/** Prepaid credits. Each change is one `txn`, which never conflicts, and which is safe to retry with the same id. */
import { hasCode, type QuorumKV } from "quorumkv";

/** Credits that are set aside for one task, until its real price is known. */
export interface Hold {
  readonly account: string;
  readonly id: string;
  readonly credits: number;
}

/** The most credits that all open holds of an account can have together. */
const maxHeld = 10_000;

const keyOf = (...parts: string[]): string => parts.map(encodeURIComponent).join("/");

function checkCredits(credits: number, max = Number.MAX_SAFE_INTEGER): void {
  if (!Number.isInteger(credits) || credits < 0 || credits > max)
    throw new RangeError(`credits must be a whole number from 0 to ${max}`);
}

/** Adds the credits of a payment, unless that payment has been added before. */
export async function topUp(kv: QuorumKV, account: string, paymentId: string, credits: number) {
  checkCredits(credits);
  const payment = keyOf("payments", account, paymentId);
  await kv
    .txn()
    .check({ key: payment, exists: false })
    .put(payment, String(credits))
    .increment(keyOf("balance", account), credits)
    .commit();
}

/** Moves credits from the balance to a hold. "id used" means that the hold is settled, or has another amount. */
export async function reserve(kv: QuorumKV, { account, id, credits }: Hold) {
  checkCredits(credits);
  const hold = keyOf("holds", account, id);
  const balance = keyOf("balance", account);
  try {
    const outcome = await kv
      .txn()
      .check({ key: hold, exists: false })
      .check({ key: keyOf("settled", account, id), exists: false })
      .increment(balance, -credits, { min: 0 })
      .increment(keyOf("held", account), credits, { max: maxHeld })
      .put(hold, String(credits), { metadata: { reservedAt: Date.now() } })
      .otherwise()
      .get(hold, "text")
      .commit();
    const isHeld = outcome.succeeded || outcome.results[0].entry?.value === String(credits);
    return isHeld ? "reserved" : "id used";
  } catch (error) {
    if (!hasCode(error, "out_of_bounds")) throw error;
    return error.details.key === balance ? "no credit" : "too much held";
  }
}

/**
 * Charges `used` credits of a hold, and returns the rest to the balance. Only the first call for a hold takes effect.
 * Resolves to the amount that the first call has charged, or to null if there is no such hold.
 */
export async function settle(kv: QuorumKV, { account, id, credits }: Hold, used: number) {
  checkCredits(used, credits);
  const hold = keyOf("holds", account, id);
  const settled = keyOf("settled", account, id);
  const outcome = await kv
    .txn()
    // The caller knows the amount, so a condition replaces the read.
    .check({ key: hold, value: String(credits) })
    .delete(hold)
    .put(settled, String(used), { ttl: "24h" })
    .increment(keyOf("held", account), -credits)
    .increment(keyOf("balance", account), credits - used)
    .otherwise()
    .get<number>(settled, "json")
    .commit();
  return outcome.succeeded ? used : (outcome.results[0].entry?.value ?? null);
}

export const refund = (kv: QuorumKV, hold: Hold) => settle(kv, hold, 0);

/** Refunds the holds from before a Unix time in ms, whose requests have probably crashed. */
export async function refundAbandoned(kv: QuorumKV, before: number) {
  for await (const { name, value, metadata } of kv.entries({ prefix: "holds/" })) {
    const [, account, id] = name.split("/").map(decodeURIComponent);
    if ((metadata as { reservedAt: number }).reservedAt < before)
      await refund(kv, { account: account!, id: id!, credits: Number(value) });
  }
}
