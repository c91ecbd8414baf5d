/** Chooses the jobs that a consumer claims: the oldest ones, or random ones while other consumers compete for them. */
import { maxSteps } from "../batches.ts";
import type { DueJobs } from "./due-jobs.ts";
import type { ListedJob } from "./layout.ts";
import { type Claim, jobTimeout, type Transitions } from "./transitions.ts";

/** A claim has three operations for each job. */
const maxBatch = Math.floor(maxSteps / 3);

/** The number of listed jobs: the usual one, and with rivals that for each wanted job, up to the store's limit. */
const listed = { min: 64, perJob: 24, max: 1000 } as const;

export interface PickOptions {
  /** Returns the most jobs to claim. It can grow during a list. */
  readonly wanted: () => number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Aborts the write of the claim too, which can cost its jobs an attempt. */
  readonly commitSignal?: AbortSignal | undefined;
  /** Receives each list, for a listener. */
  readonly dueJobs?: DueJobs | undefined;
}

export interface Picked {
  readonly claims: readonly Claim[];
  /** The jobs that had no attempt left, and have become dead letters. */
  readonly dead: readonly { readonly job: ListedJob; readonly error: unknown }[];
}

export class Picker<Data> {
  readonly #jobs: Transitions<Data>;
  /** True from a conflict until the queue has no job that is due. */
  #hasRivals = false;

  constructor(jobs: Transitions<Data>) {
    this.#jobs = jobs;
  }

  /**
   * Returns null if no job is due, or if others have taken all that were. It does not compete for the jobs that have
   * arrived since, or the drains that requests start would never end under steady traffic.
   */
  async pick(options: PickOptions): Promise<Picked | null> {
    for (let seen: ReadonlySet<string> | undefined; ; this.#hasRivals = true) {
      const { due, isAll } = await this.list(options);
      const count = Math.min(options.wanted(), maxBatch);
      const left = due.filter(({ id }) => !isAll || (seen?.has(id) ?? true));
      if (left.length === 0) return null;
      const start = this.#hasRivals ? count * Math.floor((Math.random() * left.length) / count) : 0;
      const chosen = left.slice(start, start + count);
      const picked = await this.#take(chosen, options);
      const taken = picked.claims.length + picked.dead.length;
      this.#hasRivals ||= taken < chosen.length;
      if (taken > 0) return picked;
      seen = isAll ? new Set(left.map(({ id }) => id)) : undefined;
    }
  }

  /** Returns the oldest jobs that are due. */
  async list({
    wanted,
    signal,
    dueJobs,
  }: PickOptions): Promise<{ due: ListedJob[]; isAll: boolean }> {
    const { kv, keys, clock } = this.#jobs;
    const wide = this.#hasRivals ? Math.min(listed.max, wanted() * listed.perJob) : 0;
    const range = { prefix: keys.due, limit: Math.max(listed.min, wide), values: true } as const;
    dueJobs?.beginList();
    const page = await kv.list({ ...range, consistency: "linearizable", signal });
    const first = keys.jobsIn(page.keys);
    dueJobs?.endList(first, page.list_complete);
    if (first.length > 0) await this.#jobs.refreshClock(() => ({ signal }));
    const nowMs = clock.earliestMs;
    const due = first.filter(({ dueMs }) => dueMs <= nowMs);
    if (due.length === 0) this.#hasRivals = false;
    return { due, isAll: page.list_complete || due.length < first.length };
  }

  async #take(
    chosen: readonly ListedJob[],
    { timeoutMs, signal, commitSignal }: PickOptions,
  ): Promise<Picked> {
    const jobs = this.#jobs;
    const { name, retriesMs } = jobs.settings;
    const spent = chosen.filter(({ attempts }) => attempts > retriesMs.length);
    if (spent.length === 0)
      return { claims: await jobs.claim(chosen, timeoutMs, commitSignal), dead: [] };
    const bury = async (job: ListedJob): Promise<Picked["dead"]> => {
      // A job has a failure here if its consumer allowed more retries than this one.
      const error = job.failure
        ? new Error(job.failure.error)
        : jobTimeout(name, job.id, timeoutMs, ", or its consumer has stopped");
      return (await jobs.fail(job, () => ({ signal }), error)) ? [{ job, error }] : [];
    };
    return { claims: [], dead: (await Promise.all(spent.map(bury))).flat() };
  }
}
