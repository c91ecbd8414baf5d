/** The keys and values of a queue. They are a stored format, which docs/reference/details/queues.md describes. */
import type { ListEntry, Transaction } from "../../client/index.ts";
import { parseJson } from "../json.ts";
import { encodeId } from "../keys.ts";
import { parseReceipt, type Receipt } from "./receipt.ts";

export interface FailedAttempt {
  /** The error with its causes. */
  readonly error: string;
  /** The time, in ISO 8601. */
  readonly failedAt: string;
}

export interface DeadLetter {
  /** The data of the job. */
  readonly data: unknown;
  /** The number of attempts that the job has used. */
  readonly attempts: number;
  /** The message of the error, with its causes. */
  readonly error: string;
  /** Missing in a letter of release 0.5. */
  readonly failedAt?: string;
}

/** Keeps the text of the data, since JavaScript would round numbers such as ids above 2^53. */
export function formatLetter(json: string, fields: Omit<DeadLetter, "data">): string {
  const data = parseJson(json) === undefined ? JSON.stringify(json) : json.trim();
  return `{"data":${data},${JSON.stringify(fields).slice(1)}`;
}

const jsonToken = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]/g;

/** Returns the JSON of a letter's data exactly as it is stored; undefined if the letter is malformed. */
export function dataOfLetter(letter: string): string | undefined {
  if (parseJson(letter) === undefined) return undefined;
  let [depth, start, previous] = [0, 0, ""];
  let data: string | undefined;
  for (const { 0: token, index } of letter.matchAll(jsonToken)) {
    if (depth === 1 && token === ":") start = JSON.parse(previous) === "data" ? index + 1 : 0;
    if (depth === 1 && start > 0 && ",}".includes(token)) data = letter.slice(start, index).trim();
    depth += Number("[{".includes(token)) - Number("]}".includes(token));
    previous = token;
  }
  return data;
}

export interface ListedJob extends Receipt {
  /** Only while the job waits for a retry. */
  readonly failure?: FailedAttempt;
}

/** True if the last claim of a due job has ended without a result, so that the job may have crashed its consumer. */
export const isSuspect = ({ attempts, failure }: ListedJob): boolean => attempts > 0 && !failure;

/** A consumer looks for due jobs among at least this many. */
export const minListed = 64;

export class QueueKeys {
  /** The prefix that jobs and dead letters share. */
  readonly common: string;
  readonly due: string;
  readonly dead: string;
  readonly #data: string;

  constructor(name: string) {
    this.common = `${name}:d`;
    this.due = `${name}:due/`;
    this.dead = `${name}:dead/`;
    this.#data = `${name}:data/`;
  }

  data(id: string): string {
    return this.#data + encodeId(id);
  }

  /** The metadata of the job names its first receipt, so that its id finds a job that no consumer has claimed. */
  add(
    tx: { put(key: string, value: string, options?: Parameters<Transaction["put"]>[2]): unknown },
    { id, text: receipt }: Receipt,
    json: string,
  ): void {
    tx.put(this.data(id), json, { contentType: "application/json", metadata: { receipt } });
    tx.put(this.due + receipt, "");
  }

  jobsIn(keys: readonly ListEntry[]): ListedJob[] {
    return keys.flatMap(({ name, value }) => {
      const receipt = parseReceipt(name.slice(this.due.length));
      if (!receipt || value === "") return receipt ?? [];
      const { error, failedAt } = Object(parseJson(value)) as Partial<FailedAttempt>;
      const isFailure = typeof error === "string" && typeof failedAt === "string";
      return isFailure ? { ...receipt, failure: { error, failedAt } } : receipt;
    });
  }
}

export function firstReceiptOf(
  id: string,
  data: { readonly metadata: unknown } | null,
): Receipt | null {
  const receipt = parseReceipt(String((data?.metadata as { receipt?: unknown } | null)?.receipt));
  return receipt?.id === id ? receipt : null;
}
