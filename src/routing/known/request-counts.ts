/**
 * Counts the requests that an isolate has served, for metrics and placement.
 *
 * The many isolates of a store are short-lived and cannot be asked, so each attaches its counts as a _report_
 * to the calls that it makes to replicas anyway. There is at most one report at a time. It keeps its id and
 * content until it has arrived, so that a replica recognises a retry and does not count it twice.
 */
import { maxTimeoutMs } from "../../protocol/limits.ts";
import {
  addClients,
  addHistogram,
  type ClientCounts,
  createHistogram,
  type EdgeMetrics,
  type MutableCountsByRegion,
  type MutableHistogram,
  recordDuration,
} from "../../protocol/metrics.ts";
import type { Region } from "../../base/regions.ts";

/** The shortest time between two reports about one namespace, in ms. */
export const reportIntervalMs = 1000;

/** The time after which a report without a response is sent again, in ms: calls end sooner. */
const repeatIntervalMs = maxTimeoutMs + 1000;

/** The counts for one namespace that no replica is known to have received. */
export class UnreportedRequests {
  #requests = new Map<string, MutableHistogram>();
  #clients: MutableCountsByRegion = new Map();
  #cache = { hit: 0, miss: 0 };
  /** The report that was sent, but is not known to have arrived. */
  #report: EdgeMetrics | null = null;
  #reportedMs = Number.NEGATIVE_INFINITY;
  /** True while the call with the report has neither succeeded nor failed. */
  #isInCall = false;

  get isEmpty(): boolean {
    return this.#report === null && this.#requests.size === 0;
  }

  /** @param kind see RequestCounts in protocol/metrics.ts. */
  record(kind: string, durationMs: number): void {
    recordDuration(this.#durationsOf(kind), durationMs);
  }

  /** Adds the report of another isolate, as a batcher does. */
  add({ requests, clients = [], cache: [hits, misses] = [0, 0] }: EdgeMetrics): void {
    for (const [kind, durations] of requests) addHistogram(this.#durationsOf(kind), durations);
    addClients(this.#clients, clients);
    this.#cache.hit += hits;
    this.#cache.miss += misses;
  }

  #durationsOf(kind: string): MutableHistogram {
    const durations = this.#requests.getOrInsertComputed(kind, () => createHistogram());
    return durations;
  }

  /** Counts a successful request by the region of its client. */
  recordClient(region: Region, counts: ClientCounts): void {
    addClients(this.#clients, [[region, counts]]);
  }

  recordBoundedRead(source: "hit" | "miss"): void {
    this.#cache[source]++;
  }

  /** Returns what to attach to the next call to a replica; null if nothing is due. */
  nextReport(): EdgeMetrics | null {
    const nowMs = Date.now();
    const intervalMs = this.#isInCall ? repeatIntervalMs : reportIntervalMs;
    if (nowMs - this.#reportedMs < intervalMs) return null;
    if (this.#report === null && this.#requests.size > 0) {
      const clients = [...this.#clients];
      const { hit, miss } = this.#cache;
      this.#report = {
        id: crypto.randomUUID(),
        requests: [...this.#requests],
        ...(clients.length === 0 ? {} : { clients }),
        ...(hit + miss === 0 ? {} : { cache: [hit, miss] }),
      };
      this.#cache = { hit: 0, miss: 0 };
      this.#requests = new Map();
      this.#clients = new Map();
    }
    if (this.#report !== null) {
      this.#reportedMs = nowMs;
      this.#isInCall = true;
    }
    return this.#report;
  }

  /** To be called when the call with a report ends. A report that may not have arrived is sent again. */
  endCall(report: EdgeMetrics, { hasArrived }: { readonly hasArrived: boolean }): void {
    if (this.#report !== report) return;
    this.#isInCall = false;
    if (hasArrived) this.#report = null;
  }
}
