/** Chooses the jobs that a consumer claims: the oldest ones, or random ones while other consumers compete for them. */
import { connectionOf } from "../../client/quorumkv.ts";
import { nextRoundSize } from "../../client/rounds.ts";
import { pause } from "../../client/time.ts";
import { maxSteps, toBatches } from "../batches.ts";
import type { Track } from "../steps.ts";
import type { DueJobs } from "./due-jobs.ts";
import { isSuspect, type ListedJob, minListed } from "./layout.ts";
import type { Patience } from "./patience.ts";
import { type Claim, jobTimeout, type Transitions } from "./transitions.ts";

/** A claim has three operations for each job. */
const maxBatch = Math.floor(maxSteps / 3);

/**
 * The parallel claims of one pick are a _round_. It should take at most `extraMs` longer than a single claim, because other
 * clients wait that long too. It should have at most `characters` of job data, and `growth` times the jobs of the previous round.
 */
const round = { extraMs: 200, characters: 4_000_000, growth: 4 } as const;

/** A consumer that is alone claims further jobs from one list for this long. */
const maxListAgeMs = 5000;

/** The number of listed jobs: the usual one, and with rivals that for each wanted job, up to the store's limit. */
const listed = { min: minListed, perJob: 24, max: 1000 } as const;

/** A drain that has lost its jobs leaves newer ones to the other consumers for this long. */
const yieldMs = 1000;

export interface PickOptions {
  readonly track: Track;
  /** Returns the most jobs to claim. It can grow during a list. */
  readonly wanted: () => number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Receives each claim as soon as it has succeeded, also if another request of the pick then hangs or fails. */
  readonly onClaim?: (claim: Claim) => void;
  /** Aborts the write of the claim too, which can cost its jobs an attempt. */
  readonly commitSignal?: AbortSignal | undefined;
  /** Limits the claim of a consumer instead. */
  readonly patience?: Patience;
  /** Returns true while the consumer runs jobs, beside which no suspect may begin. */
  readonly isBusy?: () => boolean;
  /** True for a drain, which ends when other consumers keep up with the queue. */
  readonly yields?: boolean;
  /** Receives each list, for a listener. */
  readonly dueJobs?: DueJobs | undefined;
}

export interface Picked {
  readonly claims: readonly Claim[];
  /** The jobs that had no attempt left, and have become dead letters. */
  readonly dead: readonly { readonly job: ListedJob; readonly error: unknown }[];
  /** True if the next job must run alone, and has waited so long that no other job may pass it. */
  readonly mustWait?: boolean;
}

export class Picker<Data> {
  readonly #jobs: Transitions<Data>;
  /** The store's time at which the next job of the last list becomes due. */
  nextDueMs = Infinity;
  /** The lost claims since this consumer was last alone. */
  #conflicts = 0;
  /** The jobs that the last claim has left to others, if it had no conflict. */
  #untouched: readonly ListedJob[] = [];
  /** The time, by `performance.now`, until which `#untouched` can replace a list. */
  #reuseUntilMs = -Infinity;
  /** The most jobs of the next pick, if there are no rivals. */
  #roundSize = maxBatch;
  /** The duration of the last single claim, or of a faster round since then. */
  #claimMs = 0;
  #hasListed = false;
  /** The receipt of the suspect for which the consumer lets its jobs run out. */
  #awaited: string | undefined;

  constructor(jobs: Transitions<Data>) {
    this.#jobs = jobs;
  }

  /** A single conflict can come from a `cancel`, and must not disturb the order. */
  get #hasRivals(): boolean {
    return this.#conflicts > 1;
  }

  /**
   * Returns null if no job is due. If it yields, it also does so when others have taken all jobs that were due, and then
   * the newer ones too. The drains that requests start would otherwise never end under steady traffic.
   */
  async pick(options: PickOptions): Promise<Picked | null> {
    // A claim has its receipt as a condition, so an outdated list can only cause a conflict.
    if (
      performance.now() < this.#reuseUntilMs &&
      this.#untouched.length >= this.#countFor(options)
    ) {
      // The machine may have been suspended since the list.
      await this.#jobs.refreshClock(() => ({ signal: options.signal }));
      const picked = await this.#takeSome(this.#untouched, options, true);
      if (picked) return picked;
    }
    const idsOf = (jobs: readonly ListedJob[]): Set<string> => new Set(jobs.map(({ id }) => id));
    for (let seen: ReadonlySet<string> | undefined, hasYielded = false; ;) {
      const { due, isAll } = await this.list(options);
      const left = due.filter(({ id }) => !isAll || (seen?.has(id) ?? true));
      if (left.length > 0) {
        const picked = await this.#takeSome(left, options);
        if (picked) return picked;
        seen = isAll && options.yields ? idsOf(left) : undefined;
      } else {
        if (due.length === 0 || hasYielded) return null;
        [seen, hasYielded] = [idsOf(due), true];
        await pause(yieldMs, options.signal);
      }
    }
  }

  /** Rivals would lose whole rounds to each other, so each sends one claim at a time. */
  #countFor({ wanted }: PickOptions): number {
    return Math.min(wanted(), this.#hasRivals ? maxBatch : this.#roundSize);
  }

  async #takeSome(
    due: readonly ListedJob[],
    options: PickOptions,
    isReused = false,
  ): Promise<Picked | null> {
    this.#untouched = [];
    const count = this.#countFor(options);
    let start = due.findIndex(({ text }) => text === this.#awaited);
    if (start < 0)
      start = this.#hasRivals ? count * Math.floor((Math.random() * due.length) / count) : 0;
    const chosen = due.slice(start, start + count);
    const suspect = chosen.findIndex((job) => this.#runsAlone(job));
    if (suspect === 0 && options.isBusy?.()) {
      this.#awaited = chosen[0]!.text;
      return { claims: [], dead: [], mustWait: true };
    }
    if (suspect >= 0) chosen.length = Math.max(1, suspect);
    const picked = await this.#take(chosen, options);
    const taken = picked.claims.length + picked.dead.length;
    if (taken === chosen.length) this.#untouched = due.toSpliced(start, chosen.length);
    // A job of an older list is more likely to be cancelled, so its loss is no sign of a rival.
    else if (!isReused) this.#conflicts++;
    return taken > 0 ? picked : null;
  }

  /** A job that may crash its consumer would otherwise use up the attempts of its whole batch. */
  #runsAlone(job: ListedJob): boolean {
    return isSuspect(job) && job.attempts <= this.#jobs.settings.retriesMs.length;
  }

  /** Returns the oldest jobs that are due. A busy consumer skips a suspect until that has been due for one timeout. */
  async list({
    wanted,
    isBusy,
    timeoutMs,
    signal,
    onClaim,
    dueJobs,
    patience,
  }: PickOptions): Promise<{ due: ListedJob[]; isAll: boolean }> {
    const { kv, keys, clock } = this.#jobs;
    const wide = Math.min(listed.max, this.#hasRivals ? wanted() * listed.perJob : this.#roundSize);
    const range = { prefix: keys.due, limit: Math.max(listed.min, wide), values: true } as const;
    dueJobs?.beginList();
    // The first list of a drain outlasts a stop, so that an unavailable store does not look like an empty queue.
    const outlasting = this.#hasListed || dueJobs ? undefined : patience?.signal();
    const read = { consistency: "linearizable", signal: outlasting ?? signal } as const;
    const page = await kv.list({ ...range, ...read });
    this.#hasListed = true;
    signal?.throwIfAborted();
    const first = keys.jobsIn(page.keys);
    dueJobs?.endList(first, page.list_complete);
    if (first.length > 0) await this.#jobs.refreshClock(() => ({ signal }));
    const nowMs = clock.earliestMs;
    const allDue = first.filter(({ dueMs }) => dueMs <= nowMs);
    const isAll = page.list_complete || allDue.length < first.length;
    const canWait = (job: ListedJob): boolean =>
      this.#runsAlone(job) && nowMs < job.dueMs + timeoutMs;
    // A page full of suspects hides the other jobs, so skipping them gains nothing.
    const skips = isBusy?.() && (isAll || !allDue.every(canWait));
    const due = skips ? allDue.filter((job) => !canWait(job)) : allDue;
    if (skips) dueJobs?.skip(allDue.filter(canWait));
    const isAlone =
      this.#untouched.length > 0 && this.#untouched.every(({ text }, i) => due[i]?.text === text);
    if (isAlone || due.length === 0) this.#conflicts = 0;
    this.#untouched = [];
    // The turn of a suspect depends on the moment of the list.
    const canReuse = isAlone && onClaim !== undefined && !allDue.some(isSuspect);
    this.#reuseUntilMs = canReuse ? performance.now() + maxListAgeMs : -Infinity;
    this.nextDueMs = first.find(({ dueMs }) => dueMs > nowMs)?.dueMs ?? Infinity;
    return { due, isAll };
  }

  async #take(chosen: readonly ListedJob[], options: PickOptions): Promise<Picked> {
    const [jobs, { timeoutMs, signal, track }] = [this.#jobs, options];
    const { name, retriesMs } = jobs.settings;
    const spent = chosen.filter(({ attempts }) => attempts > retriesMs.length).slice(0, maxBatch);
    if (spent.length === 0) return { claims: await this.#claim(chosen, options), dead: [] };
    const bury = async (job: ListedJob): Promise<Picked["dead"]> => {
      // A job has a failure here if its consumer allowed more retries than this one.
      const error = job.failure
        ? new Error(job.failure.error)
        : jobTimeout(name, job.id, timeoutMs, ", or its consumer has stopped");
      return (await track(
        jobs.fail(job, () => ({ signal }), error),
        Boolean,
      ))
        ? [{ job, error }]
        : [];
    };
    return { claims: [], dead: (await Promise.all(spent.map(bury))).flat() };
  }

  /** Sends the claims of one round, and sizes the next round. Throws only after all claims have ended. */
  async #claim(
    chosen: readonly ListedJob[],
    { timeoutMs, track, commitSignal, patience, onClaim }: PickOptions,
  ): Promise<Claim[]> {
    const startMs = Date.now();
    this.#roundSize = maxBatch;
    const claiming = toBatches(chosen, 3, () => 0).map(async (batch) => {
      const claims = await this.#jobs.claim(batch, timeoutMs, track, commitSignal, patience);
      for (const claim of claims) onClaim?.(claim);
      return claims;
    });
    await Promise.allSettled(claiming);
    const claims = (await Promise.all(claiming)).flat();
    this.#claimMs = Math.min(Date.now() - startMs, claiming.length > 1 ? this.#claimMs : Infinity);
    const characters = claims.reduce((sum, { json }) => sum + json.length, 1);
    const max = Math.min(
      maxBatch * connectionOf(this.#jobs.kv).maxParallel,
      Math.floor(claims.length * Math.min(round.growth, round.characters / characters)),
    );
    const fitting = nextRoundSize(claims.length, startMs + this.#claimMs, max, round.extraMs);
    if (fitting > maxBatch) this.#roundSize = fitting;
    return claims;
  }
}
