/**
 * A waiting or running job has exactly one key `NAME:due/TIME/ATTEMPTS/ID`, whose end is its receipt. A claim moves that key
 * to the end of the timeout. That voids older receipts, and returns the job to the queue without a sweeper.
 */
import { QuorumKVError } from "../../client/error.ts";

export interface Receipt {
  readonly text: string;
  /** The time of the store at which a consumer may claim the job; 0 for a new job without a delay. */
  readonly dueMs: number;
  /** The time in the key, which orders the jobs. */
  readonly timeMs: number;
  /** The claims so far. */
  readonly attempts: number;
  readonly id: string;
}

export const formatTime = (timeMs: number): string =>
  String(Math.max(0, Math.ceil(timeMs))).padStart(15, "0");

/** @param attempts `new` for a job without a delay, whose time only orders it, because the producer's clock may be wrong. */
export const toReceipt = (timeMs: number, attempts: number | "new", id: string): Receipt =>
  parseReceipt(`${formatTime(timeMs)}/${attempts}/${id}`)!;

/** Returns null for any other text. */
export function parseReceipt(text: string): Receipt | null {
  const [, time, attempts, id] = /^(\d{15})\/(new|\d{1,9})\/([\w-]{1,64})$/.exec(text) ?? [];
  if (id === undefined) return null;
  const timeMs = Number(time);
  if (attempts === "new") return { text, timeMs, dueMs: 0, attempts: 0, id };
  return { text, timeMs, dueMs: timeMs, attempts: Number(attempts), id };
}

/** @throws QuorumKVError `bad_receipt` */
export function checkReceipt(text: string): Receipt {
  const receipt = typeof text === "string" ? parseReceipt(text) : null;
  if (receipt && receipt.attempts > 0) return receipt;
  throw new QuorumKVError("the receipt must be the text that claim has returned", {
    code: "bad_receipt",
  });
}
