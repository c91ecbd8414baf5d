/**
 * The time of the store. A consumer with a fast clock would otherwise claim jobs that still run, and one with a slow
 * clock would give its jobs a timeout in the past. Both would use up attempts.
 *
 * The store shows its time as the expiry of a value. A sample lies between the start and the end of its request, so it
 * gives a lower and an upper bound. Both advance with the monotonic clock.
 */
import type { QuorumKV } from "../../client/index.ts";
import type { Limits } from "../options.ts";

interface Sample {
  readonly storeMs: number;
  /** The start and the end of the request, by `performance.now`. */
  readonly sentMs: number;
  readonly receivedMs: number;
  /** The end of the request, by `Date.now`. */
  readonly wallMs: number;
  /** True if another client has taken it. That client may use another store, so only producers rely on it. */
  readonly isBorrowed?: true;
}

const maxSampleAgeMs = 60_000;

/** If the two local clocks drift apart by more, the machine may have been suspended, which stops the monotonic one. */
const maxDriftMs = 1000;

/** A client belongs to one namespace, and so to one clock. */
const clocks = new WeakMap<QuorumKV, StoreClock>();

/** The last samples of producers, by queue and tenant, because a Worker often creates a client for each request. */
const producerSamples = new WeakMap<object, Map<string, Sample | undefined>>();

/** Limits the memory for one queue. */
const maxTenants = 10_000;

function isRecent(sample: Sample | undefined): boolean {
  if (!sample) return false;
  const ageMs = performance.now() - sample.receivedMs;
  return (
    ageMs >= 0 &&
    ageMs < maxSampleAgeMs &&
    Math.abs(Date.now() - sample.wallMs - ageMs) < maxDriftMs
  );
}

export function clockOf(client: QuorumKV): StoreClock {
  const kv = client.uncached();
  if (!clocks.has(kv)) clocks.set(kv, new StoreClock(kv));
  return clocks.get(kv)!;
}

export class StoreClock {
  readonly #kv: QuorumKV;
  #sample: Sample | undefined;
  #lastTickMs = 0;

  constructor(kv: QuorumKV) {
    this.#kv = kv;
  }

  /** Asks the store, unless a recent sample exists. The transaction leaves no value at its key, and creates no namespace. */
  async refresh(key: string, limits: Limits): Promise<void> {
    while (!isRecent(this.#sample) || this.#sample?.isBorrowed) {
      const sentMs = performance.now();
      const txn = this.#kv.txn(limits()).put(key, "", { ttl: 60 }).get(key).delete(key);
      const { results } = await txn.commit();
      const expires = results[1].entry?.expires;
      // A namespace that has never existed has no clock, and shows the time 0.
      if (expires === 60) return;
      // The retry after a lost response can lack the expiry.
      if (!expires) continue;
      const storeMs = Math.round((expires - 60) * 1000);
      this.#sample = { storeMs, sentMs, receivedMs: performance.now(), wallMs: Date.now() };
    }
  }

  /** Like `refresh`, but also accepts a recent sample of another producer for this queue and tenant. */
  async refreshAsProducer(
    queue: { readonly name: string },
    tenant: string,
    limits: Limits,
  ): Promise<void> {
    if (isRecent(this.#sample)) return;
    if (!producerSamples.has(queue)) producerSamples.set(queue, new Map());
    const samples = producerSamples.get(queue)!;
    if (isRecent(samples.get(tenant))) {
      this.#sample = { ...samples.get(tenant)!, isBorrowed: true };
      return;
    }
    await this.refresh(`${queue.name}:clock`, limits);
    if (samples.size >= maxTenants) samples.clear();
    samples.set(tenant, this.#sample);
  }

  /** The store's time is at least this. Infinity before the first sample, so that a listener takes one. */
  get earliestMs(): number {
    const sample = this.#sample;
    return sample ? sample.storeMs + performance.now() - sample.receivedMs : Infinity;
  }

  /** The store's time is at most this. The local time before the first sample. */
  get latestMs(): number {
    const sample = this.#sample;
    return sample ? sample.storeMs + performance.now() - sample.sentMs : Date.now();
  }

  /** The best estimate without a request. */
  get nowMs(): number {
    return isRecent(this.#sample) ? this.earliestMs : Date.now();
  }

  /** Returns an estimate of the store's time at a time of `performance.now`, unless the last sample refutes it. */
  correct(estimateMs: number, atMs = performance.now()): number {
    const sinceMs = performance.now() - atMs;
    const [earliestMs, latestMs] = [this.earliestMs - sinceMs, this.latestMs - sinceMs];
    const isRight = estimateMs > earliestMs - maxDriftMs && estimateMs < latestMs + maxDriftMs;
    return isRight || !this.#sample ? estimateMs : earliestMs;
  }

  /** Returns the time for a new job. It never falls, except that a corrected clock must not lengthen a delay. */
  tick(delayMs: number): number {
    const { nowMs } = this;
    this.#lastTickMs = Math.max(this.#lastTickMs, nowMs);
    return delayMs > 0
      ? Math.min(this.#lastTickMs, nowMs + maxDriftMs) + delayMs
      : this.#lastTickMs;
  }
}
