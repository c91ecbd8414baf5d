/** Inspects a queue, and retries its dead letters. This needs only its name, so the CLI and the dashboard use it too. */
import type { ListEntry, ListResult, QuorumKV } from "../../client/index.ts";
import { toBatches } from "../batches.ts";
import { parseJson } from "../json.ts";
import { encodeId } from "../keys.ts";
import type { Limits } from "../options.ts";
import { type DeadLetter, type FailedAttempt, QueueKeys } from "./layout.ts";
import { formatTime, parseReceipt } from "./receipt.ts";

export interface QueueStats {
  /** The jobs that wait for a consumer. */
  readonly due: number;
  /** The jobs that run, or wait for their delay or retry. */
  readonly delayedOrRunning: number;
  readonly dead: number;
  /** The time for which the oldest job has been due; null if none is. */
  readonly oldestDueSeconds: number | null;
  /** The latest failure among the first and last 1,000 jobs, if that job still waits for its retry. */
  readonly lastFailure: (FailedAttempt & { readonly id: string; readonly attempt: number }) | null;
}

type Letter = Pick<ListEntry, "name" | "value" | "revision">;

export class QueueAdmin {
  readonly #kv: QuorumKV;
  readonly #keys: QueueKeys;
  readonly #limits: Limits;
  readonly #nowMs: number;

  /** An instance serves one call. @param nowMs the best known time of the store. */
  constructor(kv: QuorumKV, name: string, limits: Limits = () => ({}), nowMs = Date.now()) {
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
      kv.count({ prefix: keys.dead, ...limits() }),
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
        failure ? { id, attempt: attempts, ...failure } : [],
      )
      .sort((a, b) => b.failedAt.localeCompare(a.failedAt));
    const oldestDueSeconds = firstDue[0]
      ? Math.max(0, Math.round(nowMs - firstDue[0].timeMs)) / 1000
      : null;
    return { due, delayedOrRunning, dead, oldestDueSeconds, lastFailure };
  }

  /** Returns false if there is no such dead letter. */
  async retry(id: string): Promise<boolean> {
    const name = this.#keys.dead + encodeId(id);
    const letter = await this.#kv.entry(name, { consistency: "linearizable", ...this.#limits() });
    return letter !== null && (await this.#revive([{ ...letter, name }])) === 1;
  }

  /** Passes the dead letters once, and so ends even if they fail again at once. Returns their number. */
  async retryAll(): Promise<number> {
    const range = {
      prefix: this.#keys.dead,
      limit: 252,
      values: true,
      consistency: "linearizable",
    } as const;
    for (let count = 0, cursor: string | null = null; ;) {
      const page: ListResult<unknown, ListEntry> = await this.#kv.list({
        ...range,
        cursor,
        ...this.#limits(),
      });
      for (const batch of toBatches(page.keys, 3, ({ size }) => size))
        count += await this.#revive(batch);
      if (page.list_complete) return count;
      ({ cursor } = page);
    }
  }

  /** Skips a letter that has changed, that has no data, or whose job is in the queue already, as after an import. */
  async #revive(letters: readonly Letter[]): Promise<number> {
    const keys = this.#keys;
    let jobs = letters.flatMap(({ name, value, revision }) => {
      const { data } = Object(parseJson(value)) as Partial<DeadLetter>;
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
        keys.add(txn, receipt, JSON.stringify(data));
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
