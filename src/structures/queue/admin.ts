/** Inspects a queue, and retries or deletes its dead letters. This needs only its name, so the CLI and the dashboard use it too. */
import type {
  CallOptions,
  CountOptions,
  Entry,
  ListEntry,
  ListOptions,
  ListResult,
  ReadOptions,
  TransactionOutcome,
  TransactionPutOptions,
} from "../../client/index.ts";
import { parseExactJson } from "../../client/json.ts";
import { maxSteps, toBatches } from "../batches.ts";
import { parseJson } from "../json.ts";
import { decodeId, encodeId } from "../keys.ts";
import type { Limits } from "../options.ts";
import { inSteps } from "../steps.ts";
import { dataOfLetter, type FailedAttempt, minListed, QueueKeys } from "./layout.ts";
import { formatTime, parseReceipt } from "./receipt.ts";

export interface QueueStats {
  /** The jobs that wait for a consumer. */
  readonly due: number;
  /** The jobs that run, or wait for their delay or retry. */
  readonly delayedOrRunning: number;
  /** The number of dead letters. */
  readonly dead: number;
  /** The time for which the oldest job has been due; null if none is. */
  readonly oldestDueSeconds: number | null;
  /** The latest failure among the first and last 1,000 jobs, if that job still waits for its retry. */
  readonly lastFailure: (FailedAttempt & { readonly id: string; readonly attempt: number }) | null;
}

export interface QueuePeek {
  /** The time until a consumer may claim a job; 0 if one is due, and null if the queue has no job. */
  readonly dueInSeconds: number | null;
  /** Whether the queue has a dead letter. */
  readonly hasDead: boolean;
}

/** The methods of the client that `QueueAdmin` uses. */
export interface QueueClient {
  list(options: ListOptions & { readonly values: true }): Promise<ListResult<unknown, ListEntry>>;
  list(options: ListOptions): Promise<ListResult>;
  count(options: CountOptions): Promise<number>;
  entry(key: string, options: ReadOptions<"text">): Promise<Entry | null>;
  txn(options: CallOptions): QueueTransaction;
}

export interface QueueTransaction {
  check(
    condition: { key: string; revision: number } | { key: string; exists: boolean },
  ): QueueTransaction;
  put(
    key: string,
    value: string,
    options?: Pick<TransactionPutOptions, "contentType" | "metadata">,
  ): unknown;
  delete(key: string): unknown;
  commit(): Promise<TransactionOutcome>;
}

/** A dead letter for display. Null stands for a field that is missing or invalid. */
export interface ListedLetter {
  readonly id: string;
  readonly failedAt: string | null;
  readonly attempts: number | null;
  readonly error: string;
  /** For `JSON.stringify`, which restores all digits. The whole stored text if the letter has no data. */
  readonly data: unknown;
}

export interface LetterPage {
  readonly letters: readonly ListedLetter[];
  readonly cursor: string | null;
}

export function toListedLetter(encodedId: string, text: string): ListedLetter {
  const letter = Object(parseJson(text, parseExactJson)) as Record<string, unknown>;
  const { failedAt, attempts, error, data } = letter;
  return {
    id: decodeId(encodedId) ?? encodedId,
    failedAt: typeof failedAt === "string" ? failedAt : null,
    attempts: typeof attempts === "number" ? attempts : null,
    error: typeof error === "string" && data !== undefined ? error : "(malformed dead letter)",
    data: data === undefined ? text : data,
  };
}

type Letter = Pick<ListEntry, "name" | "value" | "revision">;

/** Limits a pass over the dead letters to those that a user has confirmed, and follows it. */
export interface Pass {
  /** Leaves the letters that were written after this revision. */
  readonly upTo?: number | undefined;
  /** Gets the number of letters so far after each transaction, and can throw to stop the pass. */
  readonly onProgress?: (count: number) => void;
}

export class QueueAdmin {
  readonly #kv: QueueClient;
  readonly #keys: QueueKeys;
  readonly #limits: Limits;
  readonly #nowMs: number;

  /** An instance serves one call. @param nowMs the best known time of the store. */
  constructor(kv: QueueClient, name: string, limits: Limits = () => ({}), nowMs = Date.now()) {
    this.#kv = kv;
    this.#keys = new QueueKeys(name);
    this.#limits = limits;
    this.#nowMs = nowMs;
  }

  /** Only reads, so a token for monitoring is enough. */
  async stats(): Promise<QueueStats> {
    const [kv, keys, limits, nowMs] = [this.#kv, this.#keys, this.#limits, this.#nowMs];
    const prefix = keys.due;
    const [page, dead] = await Promise.all([
      kv.list({ prefix, values: true, ...limits() }),
      this.countDead(),
    ]);
    const jobs = keys.jobsIn(page.keys);
    const firstDue = jobs.filter(({ dueMs }) => dueMs <= nowMs);
    let [due, delayedOrRunning] = [firstDue.length, jobs.length - firstDue.length];
    if (!page.list_complete) {
      const border = prefix + formatTime(nowMs + 1);
      const [before, behind, last] = await Promise.all([
        kv.count({ prefix, end: border, ...limits() }),
        kv.count({ prefix, start: border, ...limits() }),
        kv.list({ prefix, values: true, reverse: true, ...limits() }),
      ]);
      [due, delayedOrRunning] = [before, behind];
      jobs.push(...keys.jobsIn(last.keys));
    }
    const [lastFailure = null] = jobs
      .flatMap(({ id, attempts, failure }) =>
        failure ? { id, attempt: attempts, error: failure.error, failedAt: failure.failedAt } : [],
      )
      .sort((a, b) => b.failedAt.localeCompare(a.failedAt));
    const oldestDueSeconds = firstDue[0]
      ? Math.max(0, Math.round(nowMs - firstDue[0].timeMs)) / 1000
      : null;
    return { due, delayedOrRunning, dead, oldestDueSeconds, lastFailure };
  }

  /** The dead letters sort just before the jobs. So one list shows that neither exists, even while a job moves between them. */
  async peek(): Promise<QueuePeek> {
    const keys = this.#keys;
    const list = async (start: string): Promise<readonly ListEntry[]> => {
      const range = { prefix: keys.common, start, limit: minListed, values: true } as const;
      const read = { consistency: "linearizable", ...this.#limits() } as const;
      return (await this.#kv.list({ ...range, ...read })).keys;
    };
    const first = await list(keys.dead);
    const hasDead = first.some(({ name }) => name.startsWith(keys.dead));
    const page = first[0] && first[0].name < keys.due ? await list(keys.due) : first;
    const jobs = keys.jobsIn(page.filter(({ name }) => name.startsWith(keys.due)));
    const leftMs = Math.min(...jobs.map(({ dueMs }) => dueMs)) - this.#nowMs;
    const dueInSeconds = jobs.length > 0 ? Math.max(0, Math.ceil(leftMs)) / 1000 : null;
    return { dueInSeconds, hasDead };
  }

  /** Returns false if there is no such dead letter. */
  async retry(id: string): Promise<boolean> {
    const name = this.#keys.dead + encodeId(id);
    const letter = await this.#kv.entry(name, { consistency: "linearizable", ...this.#limits() });
    return letter !== null && (await this.retryLetters([{ ...letter, name }])) === 1;
  }

  /** Passes the dead letters once, and so ends even if they fail again at once. Returns their number. */
  async retryAll({ upTo = Infinity, onProgress }: Pass = {}): Promise<number> {
    const range = {
      prefix: this.#keys.dead,
      limit: 252,
      values: true,
      consistency: "linearizable",
    } as const;
    return inSteps(async (track) => {
      for (let count = 0, cursor: string | null = null; ;) {
        const page: ListResult<unknown, ListEntry> = await this.#kv.list({
          ...range,
          cursor,
          ...this.#limits(),
        });
        const letters = page.keys.filter(({ revision }) => revision <= upTo);
        for (const batch of toBatches(letters, 3, ({ size }) => size)) {
          count += await track(this.retryLetters(batch), Boolean);
          onProgress?.(count);
        }
        if (page.list_complete) return count;
        ({ cursor } = page);
      }
    });
  }

  countDead(): Promise<number> {
    return this.#kv.count({ prefix: this.#keys.dead, ...this.#limits() });
  }

  async hasDead(id: string): Promise<boolean> {
    return (await this.#kv.entry(this.#keys.dead + encodeId(id), this.#limits())) !== null;
  }

  /** Returns a page of dead letters, in the order of their ids. */
  async listDead(cursor: string | null, limit = 100): Promise<LetterPage> {
    const prefix = this.#keys.dead;
    const page = await this.#kv.list({ prefix, cursor, limit, values: true, ...this.#limits() });
    return {
      letters: page.keys.map(({ name, value }) => toListedLetter(name.slice(prefix.length), value)),
      cursor: page.list_complete ? null : page.cursor,
    };
  }

  /** Returns false if there is no such dead letter. Reads first, because a write could create the namespace. */
  async deleteDead(id: string): Promise<boolean> {
    const name = this.#keys.dead + encodeId(id);
    const letter = await this.#kv.entry(name, { consistency: "linearizable", ...this.#limits() });
    return letter !== null && (await this.deleteLetters([{ ...letter, name }])) === 1;
  }

  /** Passes the dead letters once, and returns the number that it has deleted. */
  async deleteAllDead({ upTo = Infinity, onProgress }: Pass = {}): Promise<number> {
    const range = { prefix: this.#keys.dead, limit: maxSteps };
    return inSteps(async (track) => {
      for (let count = 0, cursor: string | null = null; ;) {
        const page: ListResult = await this.#kv.list({ ...range, cursor, ...this.#limits() });
        const letters = page.keys.filter(({ revision }) => revision <= upTo);
        count += await track(this.deleteLetters(letters), Boolean);
        onProgress?.(count);
        if (page.list_complete) return count;
        ({ cursor } = page);
      }
    });
  }

  /** Skips a letter that has changed. */
  async deleteLetters(letters: readonly Omit<Letter, "value">[]): Promise<number> {
    if (letters.length === 0) return 0;
    const txn = this.#kv.txn(this.#limits());
    for (const { name, revision } of letters) txn.check({ key: name, revision }).delete(name);
    const { succeeded, failed } = await txn.commit();
    if (succeeded) return letters.length;
    return this.deleteLetters(letters.filter(({ name }) => !failed!.includes(name)));
  }

  /** Skips a letter that has changed, that has no data, or whose job is in the queue already, as after an import. */
  async retryLetters(letters: readonly Letter[]): Promise<number> {
    const keys = this.#keys;
    let jobs = letters.flatMap(({ name, value, revision }) => {
      const data = dataOfLetter(value);
      const receipt = parseReceipt(
        `${formatTime(this.#nowMs)}/new/${name.slice(keys.dead.length)}`,
      );
      return receipt && data !== undefined ? { name, revision, receipt, data } : [];
    });
    while (jobs.length > 0) {
      const txn = this.#kv.txn(this.#limits());
      for (const { name, revision, receipt, data } of jobs) {
        txn.check({ key: name, revision }).check({ key: keys.data(receipt.id), exists: false });
        txn.delete(name);
        keys.add(txn, receipt, data);
      }
      const { succeeded, failed } = await txn.commit();
      if (succeeded) break;
      jobs = jobs.filter(
        ({ name, receipt }) => !failed!.includes(name) && !failed!.includes(keys.data(receipt.id)),
      );
    }
    return jobs.length;
  }
}
